//! Tasks whose command fails or kills its worker.

mod deaths;
mod missing;
mod retries;
mod signals;

use crate::env::{self, Broker, Ended, spawn};

/// Runs a worker with JSON output until the queue is empty.
fn run(broker: &Broker, queue: &str, options: &[&str], words: &[&str]) -> Ended {
    let mut all = options.to_vec();
    all.push("--exit-when-empty");
    all.push("--");
    all.extend(words);
    env::worker(broker, queue, &all).ended()
}

fn list(broker: &Broker, queue: &str) -> Vec<serde_json::Value> {
    let mut list = env::on("worker", &broker.url, queue);
    list.args(["--list-dead", "--log-format", "json"]);
    spawn(list).ended().expect(0).events("dead_letter")
}
