//! The events and settings that the supervisor of the `-S` hosts receives, and the actions that it returns.

use crate::protocol::AgentRequest;
use std::fmt;
use std::time::Duration;
use strum::{EnumString, IntoStaticStr};
use wq_amqp::connector::RetryFor;
use wq_base::ExitCode;

/// The worker's options that affect when the job is over.
#[derive(Clone, Copy, Debug)]
pub struct SupervisorSettings {
    pub until_done: bool,
    pub exit_when_empty: bool,
    /// Whether `--max-tasks` was given. That number applies to each host separately, so `worker -S` then waits for
    /// hosts that are still connecting, even after other workers have exited.
    pub has_max_tasks: bool,
    /// Whether the exit code must reflect tasks that failed permanently on any host (`--fail`).
    pub counts_failures: bool,
    /// Whether a dead letter on any host makes a job fail that ends by itself, even if that host's worker was lost.
    pub counts_dead_letters: bool,
    /// The extra time that a worker may need to exit after the job has finished, for shutting down its persistent
    /// commands and for finishing its wait for the rate limit (`--rate`).
    pub closing_time: Duration,
    /// How long to keep trying to reconnect while all hosts are lost.
    pub retry_for: RetryFor,
}

/// The timeouts that apply when nothing arrives from a host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Link {
    /// How long a host may be silent before another worker takes over.
    pub silence_timeout: Duration,
    /// How long a silent host's commands keep running.
    pub lease: Duration,
    /// Whether the hosts reach the broker only through the ssh tunnel.
    pub is_tunnelled: bool,
}

/// Why a host has no worker.
#[derive(Debug)]
pub(crate) struct Failure {
    reason: String,
    /// Whether the cause may be temporary, so that another attempt to start a worker on the host may succeed.
    pub may_be_temporary: bool,
}

impl Failure {
    pub(crate) fn with_advice(mut self, advice: Option<&str>) -> Self {
        if let Some(advice) = advice {
            self.reason = format!("{}; {advice}", self.reason);
        }
        self
    }

    pub(crate) fn transient(reason: String) -> Self {
        Self {
            reason,
            may_be_temporary: true,
        }
    }

    pub(crate) fn permanent(reason: String) -> Self {
        Self {
            reason,
            may_be_temporary: false,
        }
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.reason)
    }
}

impl std::error::Error for Failure {}

/// The exit code of a worker or of the job, and its error message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Exit {
    pub code: ExitCode,
    pub error: Option<String>,
}

impl Exit {
    /// Whether the worker has exited normally, so that its exit code describes the job's result. Returns `false` if the
    /// code points to a problem with the worker or its host.
    pub(crate) fn is_normal(&self, reason: Reason) -> bool {
        match self.code {
            ExitCode::DONE | ExitCode::NOT_ACCEPTED | ExitCode::INTERRUPTED => true,
            // `FAILURE` has two meanings: the worker itself has failed, or some tasks have failed. Only the second
            // is a normal exit.
            ExitCode::FAILURE => reason != Reason::Failed,
            _ => false,
        }
    }
}

/// Why a worker has exited, by the names in the JSON event `stopped`.
#[derive(Clone, Copy, Debug, EnumString, PartialEq, Eq)]
#[strum(serialize_all = "kebab-case")]
pub(crate) enum Reason {
    /// The worker has found no more tasks to run.
    #[strum(serialize = "empty", serialize = "idle", serialize = "done")]
    NoTasks,
    MaxTasks,
    /// A signal or `worker stop` has asked the worker to exit.
    #[strum(serialize = "signal", serialize = "interrupted")]
    Requested,
    Failed,
}

/// What the ssh session to a host reports.
#[derive(Debug)]
pub(crate) enum Event {
    Ping,
    /// An ssh login or an upload is starting, so the host may be silent for this much longer than the usual timeout.
    Connecting(Duration),
    /// The host is reachable again, but has suspended its commands because it heard nothing from this machine. The
    /// value is the length of that outage.
    Suspended(Duration),
    /// The host's lost worker and its commands have ended, and their tasks are requeued.
    PredecessorGone,
    Started,
    Output,
    Exited(Exit, Reason),
    /// The worker has ended before it could take a task.
    NotStarted(Failure),
    /// The worker was killed by a signal, or stopped by its host after losing contact. All of its output has arrived.
    Terminated(Failure),
    /// The ssh session has ended. The worker may still be running on the host.
    Failed(Failure),
}

/// An action that the main loop of `worker -S` must carry out for a host.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SupervisorAction {
    Connect,
    Send(AgentRequest),
    Disconnect,
    /// Gives up a host whose worker may still be running. Its tunnelled broker connections stay open until its commands
    /// must have stopped, so that no task is requeued too early. A [`Self::Disconnect`] always follows this action.
    Abandon,
    /// Counts the queue's workers that could take over this host's tasks.
    CountFree,
    Announce(Change, String),
    Warn(String),
    /// Prints a warning that came from a worker. Unlike `Warn`, it is suppressed by `--quiet`.
    Relay(String),
    Note(String),
}

/// A change in a host's state that is reported to the user. Each variant serializes to the name of its JSON event.
#[derive(Clone, Copy, Debug, IntoStaticStr, PartialEq, Eq)]
pub enum Change {
    #[strum(serialize = "host_refused")]
    Refused,
    #[strum(serialize = "host_silent")]
    Silent,
    #[strum(serialize = "host_lost")]
    Lost,
    #[strum(serialize = "host_returned")]
    Returned,
}
