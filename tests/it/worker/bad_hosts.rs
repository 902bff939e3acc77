//! Good tasks on a host that fails too few of them for the circuit breaker.

use crate::env::{self, Admin, Gate, Kind, sh, worker_with};

const QUICK_RETRIES: [&str; 2] = ["--backoff", "50ms"];

#[test]
#[ignore = "slow"]
fn the_last_attempt_waits_for_a_busy_peer() {
    for kind in [Kind::Plain, Kind::Quorum] {
        let broker = env::shared();
        let admin = Admin::with_queue(broker, "last-attempt", kind);
        let queue = &admin.queue;
        let gate = Gate::new();
        let mut healthy = worker_with(broker, queue, &[], &gate.before("true"));
        admin.publish(&["long"]);
        healthy.event("received");
        let mut failing = worker_with(broker, queue, &QUICK_RETRIES, &sh("exit 1"));
        admin.publish(&["good"]);
        failing.message("leaving the last attempt to another worker");

        gate.open();
        assert_eq!(healthy.event_of("done", "good")["attempt"], 4);
        assert_eq!(failing.stopped().expect(0).events("failed").len(), 3);
    }
}

#[test]
fn a_bad_task_gets_no_extra_attempt_and_is_tried_on_both_workers() {
    let broker = env::shared();
    let admin = Admin::new(broker, "bad-task");
    let queue = &admin.queue;
    let workers = [(); 2].map(|()| worker_with(broker, queue, &QUICK_RETRIES, &sh("exit 3")));
    env::send_and_wait(broker, queue, &["bad"])
        .ended()
        .expect(3);
    let failures = workers.map(|worker| worker.stopped().events("failed").len());
    assert_eq!(failures.iter().sum::<usize>(), 4);
    assert!(!failures.contains(&0), "{failures:?}");
}

#[test]
#[ignore = "slow"]
fn a_worker_that_never_succeeded_makes_the_last_attempt_when_its_peer_has_left() {
    let broker = env::shared();
    let admin = Admin::new(broker, "left-behind");
    let queue = &admin.queue;
    let gate = Gate::new();
    let command = sh(&format!(
        "test \"$(cat)\" = quick || until test -e {}; do sleep 0.02; done",
        gate.path()
    ));
    let mut healthy = worker_with(broker, queue, &["--max-tasks", "2"], &command);
    admin.publish(&["quick", "long", "bad"]);
    healthy.event_of("received", "long");
    let options = [&QUICK_RETRIES[..], &["--exit-when-empty"]].concat();
    let mut failing = worker_with(broker, queue, &options, &sh("exit 1"));
    failing.message("leaving the last attempt to another worker");

    gate.open();
    healthy.ended().expect(0);
    assert_eq!(failing.ended().expect(1).bodies("dead_lettered"), ["bad"]);
}
