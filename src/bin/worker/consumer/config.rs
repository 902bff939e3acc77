//! The configuration of a worker that runs tasks, independent of the command line.

use super::core::Settings;
use super::host::HostLimits;
use super::monitoring::ListenAddress;
use crate::ssh::Hosted;
use crate::template::OutputTemplate;
use std::time::Duration;
use work_queue::amqp::connector::Connector;
use work_queue::queues::WorkQueue;

pub struct Config {
    pub queue: WorkQueue,
    pub connector: Connector,
    pub core: Settings,
    /// How long a worker without a command simulates work for each dot in a task's body (`--dot`).
    pub dot: Duration,
    /// Whether the user may have forgotten the command, because neither a command nor `--dot` was given.
    pub may_lack_command: bool,
    /// Whether the command gets its task on stdin although the user did not ask for that. This is the fallback for a
    /// command without a placeholder such as `{}`.
    pub defaults_to_stdin: bool,
    /// Whether the worker exits with 1 if a task has failed permanently (`--fail`).
    pub fail: bool,
    /// Whether the worker is part of a `worker run`. The run, not the worker, then prints the output of tasks and
    /// decides whether the job succeeded.
    pub is_embedded: bool,
    /// Whether this worker reports to the `worker run` that keeps the job's ledger (the record of finished inputs).
    /// False for an extra worker that was added to an existing job.
    pub has_ledger: bool,
    /// The template of `--output`.
    pub output: Option<OutputTemplate>,
    /// The settings that `worker -S` has passed to this worker when it started the worker over SSH; `None` for any
    /// other worker.
    pub hosted: Option<Hosted>,
    pub metrics: Option<ListenAddress>,
    pub host: HostLimits,
    pub records_history: bool,
}

impl Config {
    /// Returns this host's name as the user gave it to `-S`, if this worker was started over SSH.
    pub fn alias(&self) -> Option<&str> {
        self.hosted.as_ref()?.alias.as_deref()
    }
}
