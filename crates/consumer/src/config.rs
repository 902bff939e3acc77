//! The configuration of a worker that runs tasks, independent of the command line.

use crate::core::Settings;
use crate::host::HostLimits;
use crate::monitoring::ListenAddress;
use crate::role::Role;
use std::path::PathBuf;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Fault, Kind};
use wq_queue::queues::WorkQueue;
use wq_template::OutputTemplate;

pub struct Config {
    pub queue: WorkQueue,
    pub connector: Connector,
    pub core: Settings,
    /// How long a worker without a command simulates work for each dot in a task's body (`--dot`).
    pub dot: Duration,
    /// Whether the worker would remove tasks without running them, although the user has not asked for that with
    /// `--dot`.
    pub may_lack_command: bool,
    /// Whether the command gets its task on stdin although the user did not ask for that. This is the fallback for a
    /// command without a placeholder such as `{}`.
    pub defaults_to_stdin: bool,
    /// Whether every permanent failure gives exit code 1, not only the dead letters of a worker that ends by itself
    /// (`--fail`).
    pub fail: bool,
    pub role: Role,
    /// The template of `--output`.
    pub output: Option<OutputTemplate>,
    pub log_dir: Option<PathBuf>,
    pub metrics: Option<ListenAddress>,
    pub host: HostLimits,
    pub records_history: bool,
}

/// Returns the error for a worker that has neither a command nor `--dot`, and would remove `tasks`.
pub fn forgotten_command(tasks: &str) -> Fault {
    let text = format!(
        "no COMMAND, so {tasks} would be removed without being run; add `-- COMMAND`, or `--dot 1s` to simulate work"
    );
    Fault::new(Kind::Usage, text)
}
