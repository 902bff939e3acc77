//! The configuration of the launcher, independent of the command line.

use crate::host::Host;
use crate::supervisor::SupervisorSettings;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Endpoint, Fault, WhenInterrupted};
use wq_files::transfer::TransferSettings;
use wq_queue::queues::QueueName;

/// A function that builds the launcher's own connector, from the broker's nodes and a name for the connection.
type MakeConnector<'a> =
    Box<dyn Fn(Vec<Endpoint>, String, WhenInterrupted) -> Result<Connector, Fault> + 'a>;

pub struct LaunchConfig<'a> {
    pub hosts: Vec<Host>,
    /// The directory of `--workdir`.
    pub workdir: Option<OsString>,
    /// The names of the variables that `--env` copies to the hosts.
    pub variables: &'a [String],
    /// The options of each worker, as `--NAME` or `--NAME=VALUE`.
    pub options: Vec<OsString>,
    pub command: &'a [OsString],
    pub transfer: Option<TransferSettings>,
    pub broker: BrokerAccess<'a>,
    pub settings: SupervisorSettings,
}

/// How the launcher and its workers reach the queue.
pub struct BrokerAccess<'a> {
    /// The comma-separated URLs of the broker's nodes, with passwords.
    pub urls: String,
    pub queue: QueueName,
    pub cacert: Option<PathBuf>,
    pub connect_timeout: Duration,
    pub heartbeat: Duration,
    pub make_connector: MakeConnector<'a>,
}

/// Parses the value of `--workdir`. A path below `~` becomes relative, since a host starts in its home directory.
pub fn parse_workdir(text: &str) -> Result<OsString, &'static str> {
    match text {
        "" => Err("it must name a directory"),
        "..." => Err("temporary directories are not supported; call mktemp in the command"),
        "~" => Ok("./".into()),
        _ => Ok(text
            .strip_prefix("~/")
            .map_or_else(|| text.into(), |rest| format!("./{rest}").into())),
    }
}
