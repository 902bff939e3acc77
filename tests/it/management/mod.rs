//! `worker --status --management URL`: the counts that AMQP does not report.

mod answers;
mod real;

use crate::env::{self, Broker};
use std::process::Command;

/// Builds a `worker --status` command for `queue`.
fn status(broker: &Broker, queue: &str, arguments: &[&str]) -> Command {
    let mut worker = env::on("worker", &broker.url, queue);
    worker.args(["--status"]);
    worker.args(arguments);
    worker
}

/// The prefix of every warning about the API.
const NOT_SHOWN: &str = "warning: unacknowledged tasks are not shown: cannot ";
