//! The configuration of a worker that runs tasks, independent of the command line.

use super::core::Settings;
use super::host::HostLimits;
use super::monitoring::ListenAddress;
use crate::ssh::Hosted;
use std::time::Duration;
use work_queue::amqp::connector::Connector;
use work_queue::queues::WorkQueue;

pub struct Config {
    pub queue: WorkQueue,
    pub connector: Connector,
    pub core: Settings,
    /// The simulated work per dot, for a worker without a command.
    pub dot: Duration,
    /// Neither a command nor `--dot` was given, so the user may have forgotten the command.
    pub may_lack_command: bool,
    /// The command has no placeholder, and no option asks for the task on stdin.
    pub defaults_to_stdin: bool,
    /// Whether the worker exits with 1 if a task has failed permanently (`--fail`).
    pub fail: bool,
    /// The worker belongs to a `worker run`, which prints the output of tasks and decides whether the job
    /// succeeded.
    pub is_embedded: bool,
    /// The ledger of a `worker run` records this worker's outcomes. This is false for a worker that has only joined
    /// the job.
    pub has_ledger: bool,
    /// The instructions from `worker -S`, if that command has started this worker.
    pub hosted: Option<Hosted>,
    pub metrics: Option<ListenAddress>,
    pub host: HostLimits,
    pub records_history: bool,
}

impl Config {
    /// Returns the name by which `-S` refers to this host.
    pub fn alias(&self) -> Option<&str> {
        self.hosted.as_ref()?.alias.as_deref()
    }
}
