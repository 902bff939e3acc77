//! A cluster of three nodes, one or two of which are down.

use crate::env::{self, Broker, Gate, Running};
use rustix::process::Signal;
use serde_json::Value;
use std::time::Duration;

/// Covers the time for which a lost node may hide deliveries.
const RECOVERY_DEADLINE: Duration = Duration::from_secs(200);

/// The first node has both queues, the index, and the only worker's connection.
#[test]
#[ignore = "starts a broker"]
fn a_job_on_a_quorum_queue_finishes_and_status_names_what_is_unavailable() {
    // As by default, a node in the minority keeps accepting connections.
    let cluster = Broker::cluster("cluster_partition_handling = ignore\n");
    let start = |program: &str, queue: &str, line: &str, command: &[String]| -> Running {
        let mut process = env::on(program, &cluster.url, queue);
        process.args(["--log-format", "json"]).args(line.split(' '));
        process.args(command);
        env::spawn(process)
    };
    let run = |program, queue, line| start(program, queue, line, &[]).ended().expect(0);
    let status = |queue| -> Value { run("worker", queue, "status").events("status").remove(0) };
    cluster.add_users([("observer", "observer", ["^$", ".*", "^$"])]);
    run("new_task", "classic", "--queue-type classic a");
    run(
        "new_task",
        "job",
        "--queue-type quorum --delay 10ms --each a b c d",
    );
    run("new_task", "other", "--queue-type quorum a");
    // A quorum queue's leader is on the node that declares it.
    let mut sender = env::on(
        "new_task",
        cluster.url.split(',').nth(1).unwrap(),
        "leaderless",
    );
    sender.args(["--queue-type", "quorum", "a"]);
    env::spawn(sender).ended().expect(0);
    let gate = Gate::new();
    let mut worker = start(
        "worker",
        "job",
        "-p 4 --until-done --",
        &gate.before("true"),
    );
    let other = start("worker", "other", "-- true", &[]);
    worker.event("received");
    env::wait_for("both workers to have their tasks", || {
        let is_ready = status("job")["waiting"] == 3 && status("other")["done"] == 1;
        is_ready.then_some(())
    });

    cluster.script_for_node(1, "kill");
    let waiting = start("worker", "job", "wait", &[]);
    worker.event("reconnected");
    gate.open();
    let classic = status("classic");
    assert!(classic["waiting"].is_null(), "{classic}");
    let warning = classic["warnings"][0].as_str().unwrap();
    assert!(
        warning.contains("classic") && warning.contains("down"),
        "{classic}"
    );
    env::wait_for("the other worker to fail over", || {
        let status = status("other");
        (status["workers"][0]["state"] == "active" && status["waiting"] == 0).then_some(())
    });
    let stopped = env::wait_until("`stop` to count the consumers in time", || {
        let ended = start("worker", "other", "stop", &[]).ended();
        let is_uncounted = ended.stderr.contains("cannot be counted");
        if is_uncounted { Err(ended) } else { Ok(ended) }
    });
    stopped.expect(0).says("a node of the cluster is down");
    other.ended().expect(0);

    waiting.ended_within(RECOVERY_DEADLINE).expect(0);
    // While a node is down, `status` does not wait long for a count.
    let left = env::wait_for("a count", || status("job")["waiting"].as_u64());
    assert_eq!(left, 0);
    let mut done = worker
        .ended_within(RECOVERY_DEADLINE)
        .expect(0)
        .bodies("done");
    done.sort();
    done.dedup();
    assert_eq!(done, ["a", "b", "c", "d"]);

    cluster.script_for_node(2, "kill");
    nothing_trusts_the_zeros_of(&cluster, "leaderless");
    cluster.script("stop");
}

/// The cluster has lost its majority, and the queue's leader. The last node reports the queue as empty
/// although a task is waiting.
fn nothing_trusts_the_zeros_of(cluster: &Broker, queue: &str) {
    let start = |line: &str| {
        let mut process = env::on("worker", &cluster.url, queue);
        process.args(["--log-format", "json"]).args(line.split(' '));
        env::spawn(process)
    };
    let url = cluster.url.replace("guest:guest", "observer:observer");
    let mut restricted = env::on("worker", &url, queue);
    restricted.arg("purge");
    let restricted = env::spawn(restricted);
    let waiting = ["--exit-when-empty -- true", "wait"].map(start);
    for command in ["purge", "delete"].map(start) {
        command.ended().expect(69);
    }
    restricted.ended().expect(69);
    for command in waiting {
        command.signal(Signal::KILL);
        let ended = command.ended();
        assert_eq!(ended.status.code(), None, "{ended}");
    }
}
