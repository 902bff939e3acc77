//! Uses `rabbitmqctl` for two things that AMQP cannot do: listing the queues, and deleting a stream that does not
//! start.

use crate::directory::Directory;
use crate::node::{EPMD_PORT_FILE, set_environment};
use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use std::fs;
use std::process::{Command, Stdio};
use wq_base::output::Report;

const LIST: &str = "list_queues name --quiet --timeout 30 --formatter json";

const REMEDY: &str = "rabbitmqctl has failed; run `worker broker stop`, and try again";

#[derive(Deserialize)]
struct Queue {
    name: String,
}

/// Returns the names of all queues. The broker must be running.
pub fn queue_names(report: &Report) -> Result<Vec<String>> {
    let output = control(LIST.split(' '), report)?;
    let queues: Vec<Queue> = serde_json::from_slice(&output).ok().context(REMEDY)?;
    Ok(queues.into_iter().map(|queue| queue.name).collect())
}

/// Deletes the stream queue `name`, even if RabbitMQ cannot start it. Fails for a queue of another type.
pub fn delete_stream(name: &str, report: &Report) -> Result<()> {
    // The name is passed as a list of bytes, so that it cannot inject Erlang code.
    let expression = format!(
        r#"Name = rabbit_misc:r(<<"/">>, queue, list_to_binary({:?})),
        Queues = rabbit_amqqueue:list() ++ rabbit_amqqueue:list_down(<<"/">>),
        [Stream | _] = [Queue || Queue <- Queues, amqqueue:get_name(Queue) =:= Name],
        rabbit_stream_queue = amqqueue:get_type(Stream),
        {{ok, _}} = rabbit_queue_type:delete(Stream, false, false, <<"worker">>)."#,
        name.as_bytes()
    );
    control(["eval", &expression], report).map(drop)
}

/// Runs `rabbitmqctl`, and returns its stdout.
fn control<'a>(arguments: impl IntoIterator<Item = &'a str>, report: &Report) -> Result<Vec<u8>> {
    let directory = Directory::lock(report)?;
    let installation = directory.load()?.context(REMEDY)?.installation;
    let port = fs::read_to_string(directory.path().join(EPMD_PORT_FILE)).unwrap_or_default();
    let port = port.parse().ok().context(REMEDY)?;

    let mut command = Command::new(installation.script.with_file_name("rabbitmqctl"));
    set_environment(&mut command, &directory, &installation, port)?;
    command.current_dir(directory.path());
    drop(directory);

    command.args(arguments).stdin(Stdio::null());
    let output = command.output().context("cannot run rabbitmqctl")?;
    ensure!(output.status.success(), REMEDY);
    Ok(output.stdout)
}
