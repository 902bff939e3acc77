//! The subcommands of `worker`, which observe, steer and clean up a queue.

/// Options, help and usage errors of the subcommands.
mod command_line;

/// `worker dead`.
mod dead;

/// Delay queues are found without the workers' options.
mod delay_index;

/// `worker purge` and `worker delete`.
mod delete;

/// Failures while a job runs.
mod failures;

/// `--history` and `worker history`.
mod history;

/// `worker logs`.
mod logs;

/// `worker status --management URL`: the counts that AMQP does not report.
mod management;

/// The index of results lasts as long as the results, and goes with their collector.
mod results_index;

/// The sequential round trips of each command, far from the broker.
mod round_trips;

/// Senders that stop in mid-list, and senders that `worker wait` feeds.
mod senders;

/// A fixture that stops a subcommand halfway.
mod stalled;

/// `worker status`.
mod status;

/// `worker pause`, `resume`, `concurrency`, `stop` and `cancel`.
mod steering;

/// `worker wait`.
mod wait;

use crate::env::{self, Admin, Ended, Kind, Running};
use serde_json::Value;

fn new_queue(what: &str) -> Admin {
    Admin::with_queue(env::shared(), what, Kind::Plain)
}

/// Starts `worker` on the test's queue, with the words of `line` as arguments.
fn start(admin: &Admin, line: &str) -> Running {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(line.split(' '));
    env::spawn(worker)
}

fn run(admin: &Admin, line: &str) -> Ended {
    start(admin, line).ended()
}

fn send(admin: &Admin, line: &str) {
    let words: Vec<&str> = line.split(' ').collect();
    env::new_task(env::shared(), &admin.queue, &words).expect(0);
}

/// Repeats `worker status` until its event meets `condition`.
fn status_when(admin: &Admin, condition: impl Fn(&Value) -> bool) -> Value {
    env::wait_until("the status", || {
        let ended = run(admin, "status --log-format json").expect(0);
        let status = ended.events("status").remove(0);
        if condition(&status) {
            Ok(status)
        } else {
            Err(status)
        }
    })
}
