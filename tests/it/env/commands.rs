//! Builds and starts `new_task` and `worker` for tests.

use super::{Broker, Ended, Running, root, spawn};
use std::process::{Command, Stdio};

/// `new_task` or `worker`, without arguments or inherited settings.
pub fn command(name: &str) -> Command {
    let program = match name {
        "new_task" => env!("CARGO_BIN_EXE_new_task"),
        "worker" => env!("CARGO_BIN_EXE_worker"),
        other => panic!("no command {other}"),
    };
    let mut command = Command::new(program);
    for name in [
        "AMQP_URL",
        "AMQP_MANAGEMENT_URL",
        "TASK_QUEUE",
        "TASK_HISTORY",
        "NO_COLOR",
        "SSL_CERT_FILE",
        "SSL_CERT_DIR",
        "TRACEPARENT",
        "TRACESTATE",
        "BAGGAGE",
        "NOTIFY_SOCKET",
        "WATCHDOG_USEC",
        "WATCHDOG_PID",
    ] {
        command.env_remove(name);
    }
    // Symbolizing a debug build's backtrace takes 100 MB, and some tests measure memory.
    command.env("RUST_BACKTRACE", "0");
    command.current_dir(root()).stdin(Stdio::null());
    command
}

/// `new_task` or `worker` for `queue` on the broker at `url`.
pub fn on(name: &str, url: &str, queue: &str) -> Command {
    let mut command = command(name);
    command.args(["--url", url, "--queue", queue]);
    command
}

/// Runs `new_task` on `queue` to completion.
pub fn new_task(broker: &Broker, queue: &str, arguments: &[&str]) -> Ended {
    let mut command = on("new_task", &broker.url, queue);
    command.args(arguments);
    spawn(command).ended()
}

/// Starts `new_task` on `queue` with its stdin piped.
pub fn piped(broker: &Broker, queue: &str, arguments: &[&str]) -> Running {
    let mut command = on("new_task", &broker.url, queue);
    command.args(arguments).stdin(Stdio::piped());
    spawn(command)
}

/// Starts `worker` on `queue` with JSON events, and waits until it consumes. Without a command, it simulates work.
pub fn worker(broker: &Broker, queue: &str, arguments: &[&str]) -> Running {
    let mut command = on("worker", &broker.url, queue);
    command.args(["--log-format", "json"]);
    if !arguments.contains(&"--") && !arguments.contains(&"--dot") {
        command.args(["--dot", "1s"]);
    }
    command.args(arguments);
    let mut worker = spawn(command);
    worker.event("waiting");
    worker
}

/// Like [`worker`], with `words` as the command to run for each task.
pub fn worker_with(broker: &Broker, queue: &str, options: &[&str], words: &[String]) -> Running {
    let mut all = options.to_vec();
    all.push("--");
    all.extend(words.iter().map(String::as_str));
    worker(broker, queue, &all)
}

/// Starts `new_task --wait` on `queue`, with nothing on its stdin.
pub fn send_and_wait(broker: &Broker, queue: &str, arguments: &[&str]) -> Running {
    let mut all = vec!["--wait"];
    all.extend(arguments);
    let mut running = piped(broker, queue, &all);
    drop(running.stdin());
    running
}

/// `inner` as the last arguments of `wrapper`, with the environment and the directory of `inner`, and without stdin.
pub fn wrapped(wrapper: &[&str], inner: &Command) -> Command {
    let mut command = Command::new(wrapper[0]);
    command.args(&wrapper[1..]).stdin(Stdio::null());
    command.arg(inner.get_program()).args(inner.get_args());

    for (name, value) in inner.get_envs() {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
    if let Some(directory) = inner.get_current_dir() {
        command.current_dir(directory);
    }
    command
}

/// Converts a command line to owned strings.
pub fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|&word| word.to_owned()).collect()
}

/// A shell that runs a script.
pub fn sh(script: &str) -> Vec<String> {
    words(&["sh", "-c", script])
}
