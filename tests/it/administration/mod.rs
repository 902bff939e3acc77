//! The subcommands that observe and clean up a queue.

mod command_line;
mod dead;
mod delete;
mod index;
mod status;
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
