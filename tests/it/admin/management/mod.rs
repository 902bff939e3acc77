//! `worker status --management URL`: the counts that AMQP does not report.

/// A real broker's API.
mod real;

/// Unusual and invalid responses from a mock management API.
mod responses;

use crate::env::{self, Broker};
use std::process::Command;

/// Builds a `worker status` command for `queue`.
fn status(broker: &Broker, queue: &str, arguments: &[&str]) -> Command {
    let mut worker = env::on("worker", &broker.url, queue);
    worker.args(["status"]);
    worker.args(arguments);
    worker
}

/// The prefix of every warning about the API.
const NOT_SHOWN: &str = "warning: unacknowledged tasks are not shown: cannot ";
