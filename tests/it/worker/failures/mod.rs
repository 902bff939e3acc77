//! Tasks whose command fails or kills its worker.

/// Worker crashes.
mod crashes;

/// Programs that are missing on one host, temporarily, or for a single task.
mod missing;

/// Commands that fail: retries and dead letters.
mod retries;

/// Commands terminated by a timeout or by signals to their worker.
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
    list.args(["dead", "list", "--log-format", "json"]);
    spawn(list).ended().expect(0).events("dead_letter")
}
