//! Differences between RabbitMQ versions in quorum queues: priorities, delivery limits and delayed
//! retry.

use crate::env::{self, Admin, Broker, Gate, Kind, Version};
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// A policy for one queue, cleared on drop.
struct Policy<'a> {
    broker: &'a Broker,
    queue: &'a str,
}

impl<'a> Policy<'a> {
    /// Sets the policy and waits until it applies. `definition` is JSON.
    fn set(broker: &'a Broker, queue: &'a str, definition: &str) -> Self {
        broker.set_policy(queue, &format!("^{queue}$"), definition);
        env::wait_for("the policy to hold", || {
            (broker.queue_info(queue, "policy") == queue).then_some(())
        });
        Self { broker, queue }
    }
}

impl Drop for Policy<'_> {
    fn drop(&mut self) {
        self.broker.clear_policy(self.queue);
    }
}

#[test]
fn priorities_of_quorum_queues() {
    let broker = env::shared();
    let version = broker.version();
    let admin = Admin::with_queue(broker, "ranks", Kind::Quorum);
    for priority in ["none", "1", "5", "9", "4", "31", "200"] {
        let stated = ["--priority", priority, priority];
        let words = if priority == "none" {
            &stated[2..]
        } else {
            &stated[..]
        };
        env::new_task(broker, &admin.queue, words).expect(0);
    }
    // The worker does not need to know the queue type.
    let options = ["--no-declare", "--dot", "0s", "--exit-when-empty"];
    let done = env::worker(broker, &admin.queue, &options).ended();
    let expected = if version < Version(4, 0, 0) {
        // Priorities are ignored, so tasks arrive in publish order.
        ["none", "1", "5", "9", "4", "31", "200"]
    } else if version < Version(4, 3, 0) {
        // Two levels: priorities above 4 are high, and are delivered at a ratio of two to one.
        ["5", "9", "none", "31", "200", "1", "4"]
    } else {
        // 32 levels: the default is 4, which outranks 1, and priorities above 31 count as 31.
        ["31", "200", "9", "5", "none", "4", "1"]
    };
    assert_eq!(done.expect(0).bodies("done"), expected, "{version}");
}

/// A quorum queue drops a task at its delivery limit, which is on by default since RabbitMQ 4.0.
/// Workers count redeliveries in copies, which the queue treats as new messages.
#[test]
fn the_queues_own_delivery_limit_discards_nothing() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "limit", Kind::Quorum);
    let _policy = Policy::set(broker, &admin.queue, r#"{"delivery-limit": 1}"#);
    admin.publish(&["poison"]);
    let script = "kill -9 $PPID; sleep 0.2";
    let options = ["--max-redeliveries", "2", "--exit-when-empty"];
    let words = [&options[..], &["--", "sh", "-c", script]].concat();
    for _ in 0..2 {
        let ended = env::worker(broker, &admin.queue, &words).ended();
        assert!(!ended.status.success(), "{ended}");
        admin.wait_for_ready(1);
    }
    let last = env::worker(broker, &admin.queue, &words).ended().expect(1);
    let error = last.events("dead_lettered")[0]["error"].to_string();
    assert!(error.contains("was returned 2 times"), "{error}");
    assert_eq!(admin.ready_in(&format!("{}.dead", admin.queue)), 1);
}

#[test]
#[ignore = "real time"]
fn a_delayed_retry_policy_delays_requeued_tasks() {
    let broker = env::shared();
    let version = broker.version();
    if version < Version(4, 3, 0) {
        env::report_skipped(version, "there is no delayed retry before 4.3");
        return;
    }
    // The longer delay is a fallback for heavily loaded machines.
    let in_time = [4, 20].map(Duration::from_secs).into_iter();
    assert!({ in_time }.any(|held| drain_ends_while_a_task_is_held_back(broker, held)));
}

/// Returns false if the delay expired before the queue could be observed without the task.
fn drain_ends_while_a_task_is_held_back(broker: &Broker, held: Duration) -> bool {
    let admin = Admin::with_queue(broker, "held-back", Kind::Quorum);
    let queue = admin.queue.as_str();
    let milliseconds = held.as_millis();
    let limits =
        format!(r#""delayed-retry-min": {milliseconds}, "delayed-retry-max": {milliseconds}"#);
    let definition = format!(r#"{{"delayed-retry-type": "all", {limits}}}"#);
    let _policy = Policy::set(broker, queue, &definition);
    admin.publish(&["x"]);
    let gate = Gate::new();
    let mut first = env::worker_with(broker, queue, &[], &gate.before("true"));
    first.event("received");

    // The second signal requeues the task. While it is delayed, `--exit-when-empty` does not see
    // it.
    let returned = Instant::now();
    first.signal(Signal::TERM);
    first.event("draining");
    first.stopped().expect(130);
    gate.open();
    let drain = ["--exit-when-empty"];
    let drain = env::worker_with(broker, queue, &drain, &gate.before("true"));
    let drained = drain.ended().expect(0).bodies("done");
    if returned.elapsed() >= held {
        return false;
    }
    assert!(drained.is_empty(), "{drained:?}");

    // After the delay the task arrives as a normal redelivery.
    let one = ["--max-tasks", "1"];
    let mut second = env::worker_with(broker, queue, &one, &gate.before("true"));
    assert_eq!(second.event("received")["redelivered"], true);
    second.event("done");
    assert!(returned.elapsed() >= held);
    second.ended().expect(0);
    admin.expect_empty(queue);
    true
}
