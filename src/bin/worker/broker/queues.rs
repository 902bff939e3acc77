//! Lists the queues of the private broker. AMQP cannot do that, so `rabbitmqctl` is asked.

use super::directory::Directory;
use super::node::{EPMD_PORT_FILE, set_environment};
use anyhow::{Context as _, Result};
use serde::Deserialize;
use std::fs;
use std::process::{Command, Stdio};
use work_queue::output::Report;

const ARGUMENTS: &str = "list_queues name --quiet --timeout 30 --formatter json";

const REMEDY: &str = "rabbitmqctl gets no list; `worker broker stop` and a new start may help";

#[derive(Deserialize)]
struct Queue {
    name: String,
}

/// The names of all queues. The broker must be running.
pub fn queue_names(report: &Report) -> Result<Vec<String>> {
    let directory = Directory::lock(report)?;
    let installation = directory.load()?.context(REMEDY)?.installation;
    let port = fs::read_to_string(directory.path().join(EPMD_PORT_FILE)).unwrap_or_default();
    let port = port.parse().ok().context(REMEDY)?;
    let mut command = Command::new(installation.script.with_file_name("rabbitmqctl"));
    set_environment(&mut command, &directory, &installation, port)?;
    command.current_dir(directory.path());
    drop(directory);
    command.args(ARGUMENTS.split(' ')).stdin(Stdio::null());
    let output = command.output().context("cannot run rabbitmqctl")?;
    let queues = serde_json::from_slice::<Vec<Queue>>(&output.stdout).ok();
    let queues = queues.filter(|_| output.status.success()).context(REMEDY)?;
    Ok(queues.into_iter().map(|queue| queue.name).collect())
}
