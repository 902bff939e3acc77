//! Worker crashes.

use super::list;
use crate::env::{self, Admin, Broker, Gate, Kind, Proxy, spawn};

/// A poison task kills one worker after another until it reaches `--max-redeliveries`.
#[test]
fn a_task_that_kills_its_worker_becomes_a_dead_letter() {
    // With two slots, the broker delivers the counted copy before the original is acknowledged.
    for (kind, slots, bodies, waiting) in [
        (Kind::Plain, "1", &["poison", "good"][..], 2),
        (Kind::Quorum, "1", &["poison", "good"], 2),
        (Kind::Plain, "2", &["poison"], 1),
    ] {
        let broker = env::shared();
        let admin = Admin::with_queue(broker, "poison", kind);
        admin.publish(bodies);
        let script = "test $(cat) != poison || { sleep 0.1; kill -9 $PPID; sleep 0.2; }";
        let mut deaths = 0;
        let last = loop {
            let options = ["-j", slots, "--max-redeliveries", "3", "--exit-when-empty"];
            let words = [&options[..], &["--", "sh", "-c", script]].concat();
            let ended = env::worker(broker, &admin.queue, &words).ended();
            if ended.status.code().is_some() {
                break ended.expect(1);
            }
            deaths += 1;
            assert!(deaths <= 3, "it circles\n{ended}");
            // The next worker would find the queue empty until the broker notices the crash. The
            // second worker completes the good task, if there is one.
            admin.wait_for_ready(if deaths == 1 { waiting } else { 1 });
        };
        assert_eq!(deaths, 3);
        let dead = &last.events("dead_lettered")[0];
        assert!(
            dead["error"]
                .as_str()
                .unwrap()
                .contains("was returned 3 times"),
            "{dead}"
        );
        assert_eq!(list(broker, &admin.queue).len(), 1);
        assert_eq!(admin.ready(), 0);
    }
}

#[test]
fn a_single_return_is_singular_in_the_reason() {
    let broker = env::shared();
    let admin = Admin::new(broker, "once");
    env::new_task(broker, &admin.queue, &["poison"]).expect(0);

    let options = ["--max-redeliveries", "1", "--exit-when-empty"];
    let words = [&options[..], &["--", "sh", "-c", "kill -9 $PPID"]].concat();
    env::worker(broker, &admin.queue, &words).ended();
    admin.wait_for_ready(1);

    let last = env::worker(broker, &admin.queue, &words).ended().expect(1);
    let error = last.events("dead_lettered")[0]["error"].to_string();
    assert!(error.contains("was returned 1 time:"), "{error}");
}

/// Both the confirmed retry and the unacknowledged original remain queued.
#[test]
#[ignore = "slow"]
fn a_crash_between_confirm_and_ack_duplicates_the_task() {
    let broker = env::shared();
    let admin = Admin::new(broker, "between");
    admin.declare();
    let proxy = Proxy::start(&broker.url);
    let mut worker = env::on("worker", &proxy.url, &admin.queue);
    worker.args(["--log-format", "json"]);
    // With spare prefetch capacity, the worker sends no further requests on this connection.
    worker.args(["--backoff", "1h", "--backoff-max", "1h", "-p", "2"]);
    let gate = Gate::new();
    worker.arg("--").args(gate.before("false"));
    let mut worker = spawn(worker);
    admin.publish(&["x"]);
    worker.event("received");
    // Blocks the first connection, which is the consumer's, so that the ack never arrives.
    proxy.hold(0);
    gate.open();
    worker.event("retried");
    proxy.wait_for_open(2);
    worker.kill();
    admin.wait_for_ready(1);
    let delayed = format!("{}.delay.3600000", admin.queue);
    assert_eq!(admin.ready_in(&delayed), 1);
    admin.delete_queue(&delayed);
}

/// The broker requeues the unacknowledged original.
#[test]
#[ignore = "starts a broker"]
fn a_crash_before_the_retry_is_confirmed_loses_nothing() {
    let broker = Broker::private("", "");
    let queue = env::unique("before");
    let gate = Gate::new();
    let mut worker = env::worker_with(&broker, &queue, &[], &gate.before("false"));
    env::new_task(&broker, &queue, &["x"]).expect(0);
    worker.event("received");
    // The memory alarm blocks the retry.
    broker.set_memory_alarm(true);
    gate.open();
    worker.event("failed");
    worker.kill();
    broker.set_memory_alarm(false);
    let admin = Admin::new(&broker, "x");
    env::wait_for("the task to be back", || {
        (admin.ready_in(&queue) == 1).then_some(())
    });
}
