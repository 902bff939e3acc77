//! What the supervisor receives and returns.

use crate::ssh::protocol::Request;
use std::fmt;
use std::time::Duration;
use strum::{EnumString, IntoStaticStr};
use work_queue::amqp::connector::RetryFor;
use work_queue::base::ExitCode;

/// The worker's options that affect when the job is over.
#[derive(Clone, Copy, Debug)]
pub struct Settings {
    pub until_done: bool,
    /// Each host has its own number of tasks to run, so none is skipped for being slow to start.
    pub has_max_tasks: bool,
    /// `--fail` depends on what each worker has given up.
    pub counts_failures: bool,
    /// How long a worker may need to close persistent commands and to end its turn under `--rate`.
    pub closing_time: Duration,
    /// How long to go on while all hosts are lost.
    pub retry_for: RetryFor,
}

/// The timeouts that apply when nothing arrives from a host.
#[derive(Clone, Copy, Debug)]
pub struct Link {
    /// How long a host may be silent before another worker takes over.
    pub silence_timeout: Duration,
    /// How long a silent host's commands keep running.
    pub lease: Duration,
    /// The host reaches the broker only through the launcher.
    pub is_tunnelled: bool,
}

/// Why a host has no worker.
#[derive(Debug)]
pub struct Failure {
    reason: String,
    /// Whether another try may succeed.
    pub may_pass: bool,
}

impl Failure {
    pub fn with_advice(mut self, advice: Option<&str>) -> Self {
        self.reason.extend(advice.map(|text| format!("; {text}")));
        self
    }

    pub fn transient(reason: String) -> Self {
        Self {
            reason,
            may_pass: true,
        }
    }

    pub fn permanent(reason: String) -> Self {
        Self {
            reason,
            may_pass: false,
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
pub struct Exit {
    pub code: ExitCode,
    pub error: Option<String>,
}

impl Exit {
    /// Whether the exit describes the job, as opposed to a problem of its host.
    pub fn is_normal(&self, reason: Reason) -> bool {
        match self.code {
            ExitCode::DONE | ExitCode::NOT_ACCEPTED | ExitCode::INTERRUPTED => true,
            // Without an error of the worker, this is the result of `--fail`.
            ExitCode::FAILURE => reason != Reason::Failed,
            _ => false,
        }
    }
}

/// Why a worker has exited, by the names in the JSON event `stopped`.
#[derive(Clone, Copy, Debug, EnumString, PartialEq, Eq)]
#[strum(serialize_all = "kebab-case")]
pub enum Reason {
    /// It has found nothing to do.
    #[strum(serialize = "empty", serialize = "idle", serialize = "done")]
    NoTasks,
    MaxTasks,
    /// A signal, or `worker stop`.
    #[strum(serialize = "signal", serialize = "interrupted")]
    Requested,
    Failed,
}

/// What a host's session reports.
#[derive(Debug)]
pub enum Event {
    Ping,
    /// The login may take this much longer than usual.
    Connecting(Duration),
    /// The host is reachable again, after it has received no renewal for this long.
    Suspended(Duration),
    /// The host's lost worker and its commands have ended, and their tasks are requeued.
    PredecessorGone,
    Started,
    Output,
    Exited(Exit, Reason),
    /// The worker has ended before it could take a task.
    NotStarted(Failure),
    /// The worker was killed by a signal or stopped by its agent, and the agent has sent all of its output.
    Terminated(Failure),
    /// The session has ended. A worker may still be running.
    Failed(Failure),
}

/// What the launcher does for a host.
#[derive(Debug, PartialEq, Eq)]
pub enum Action {
    Connect,
    Send(Request),
    Disconnect,
    /// Precedes [`Self::Disconnect`] if the worker may still be running.
    Abandon,
    /// Counts the queue's workers that could take over this host's tasks.
    CountFree,
    Announce(Change, String),
    Warn(String),
    /// A worker's own warning, which `--quiet` suppresses.
    Relay(String),
    Note(String),
}

/// What has become of a host, by the name of its JSON event.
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
