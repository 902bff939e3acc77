//! Electing a watcher, and exiting on its verdict.

use super::super::testing::task;
use super::*;
use wq_observer::requests::Distance;

/// With this ID, a worker lets half of the spread pass before it watches.
const ID: u64 = (1 << 40) + (1 << 19);

fn new_worker() -> Script {
    let mut settings = settings();
    settings.exit.until_done = Some(ID);
    Script::new(settings)
}

/// A worker that has been idle for 0.1 s, and has counted this many consumers.
fn one_of(consumers: u32) -> (Script, Vec<String>) {
    let mut script = new_worker();
    assert_eq!(script.wait(0.1), ["count"]);
    let actions = script.on(Input::Counts(Counts {
        ready: 0,
        delayed: 0,
        consumers,
        includes_cancelled: false,
    }));
    (script, actions)
}

fn idle_worker() -> Script {
    one_of(300).0
}

fn watcher() -> Script {
    let mut script = idle_worker();
    assert_eq!(script.wait(3.13), [""; 0]);
    assert_eq!(script.wait(0.03), ["watch"]);
    script
}

fn watched(by: u64) -> Input {
    Input::Watched {
        by,
        workers: 0,
        marker: None,
    }
}

fn finished(watcher: u64) -> Input {
    let dead = Some(2);
    Input::JobFinished { watcher, dead }
}

#[test]
fn a_worker_of_a_small_fleet_watches_at_once() {
    assert_eq!(one_of(1).1, ["watch"]);
    let (mut script, actions) = one_of(8);
    assert_eq!(actions, [""; 0]);
    assert_eq!(script.wait(0.15), ["watch"]);
}

#[test]
fn a_busy_worker_watches_a_job_that_has_delay_queues() {
    let mut script = new_worker();
    script.on(Input::HasDelayQueues);
    script.deliver(&task("x"));
    assert_eq!(script.wait(4.0), ["watch while busy"]);
}

#[test]
fn a_watcher_exits_on_its_own_verdict() {
    let mut script = watcher();
    assert_eq!(script.on(watched(ID)), [""; 0]);
    assert_eq!(script.on(finished(ID)), ["unwatch", "draining 0", "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["end done"]);
    assert_eq!(script.worker.dead_letters_at_end(), Some(2));
}

#[test]
fn a_watcher_yields_to_a_lower_id() {
    let mut script = watcher();
    assert_eq!(script.on(watched(ID + 1)), [""; 0]);
    assert_eq!(script.on(watched(ID - 1)), ["unwatch"]);
}

#[test]
fn a_watcher_keeps_counting_beside_a_task_unless_the_broker_has_a_limit() {
    let mut script = watcher();
    let actions = script.deliver(&task("x"));
    assert_eq!(actions, ["start x in 0", "watch while busy"]);
    assert_eq!(script.on(Input::LimitReached), ["unwatch"]);
    assert_eq!(script.wait(60.0), [""; 0]);
}

#[test]
fn a_distant_busy_worker_becomes_the_first_watcher_but_does_not_take_over() {
    for (announcement, expected) in [(None, &["watch while busy"][..]), (Some(watched(7)), &[])] {
        let mut script = idle_worker();
        script.on(Input::Distance(Distance {
            round_trip: Duration::from_millis(20),
            ..Distance::default()
        }));
        script.deliver(&task("x"));
        announcement.map(|input| script.on(input));
        assert_eq!(script.wait(60.0), expected);
    }
}

#[test]
fn a_nearby_worker_watches_beside_a_distant_watcher() {
    let distant = u64::MAX;
    let mut nearby = idle_worker();
    nearby.wait(3.0);
    nearby.on(watched(distant));
    assert_eq!(nearby.wait(0.2), ["watch"]);

    let mut far = idle_worker();
    far.on(Input::Distance(Distance {
        round_trip: Duration::from_millis(300),
        ..Distance::default()
    }));
    assert_eq!(far.wait(3.3), ["watch"]);
    assert_eq!(far.on(watched(1)), [""; 0]);
    assert_eq!(far.on(finished(1)), ["unwatch", "draining 0", "cancel"]);
}

#[test]
fn a_nearby_busy_worker_opens_no_connection_for_watching_until_it_has_a_retry() {
    let mut script = idle_worker();
    script.deliver(&task("x"));
    assert_eq!(script.wait(60.0), [""; 0]);
    script.finish(0, 1);
    script.deliver(&task("y"));
    assert!(script.confirmed(1).contains(&"watch while busy".to_owned()));
}

#[test]
fn a_worker_takes_over_only_when_the_announcements_stop() {
    let mut script = idle_worker();
    for _ in 0..3 {
        script.on(watched(ID + 1));
        assert_eq!(script.wait(4.7), [""; 0]);
    }
    assert_eq!(script.wait_for_timer().1, ["watch"]);
}

#[test]
fn a_verdict_counts_only_after_an_announcement_and_for_an_idle_worker() {
    let mut script = idle_worker();
    assert_eq!(script.on(finished(7)), [""; 0]);
    script.on(watched(7));
    script.deliver(&task("x"));
    assert_eq!(script.on(finished(7)), [""; 0]);
    script.finish(0, 0);
    script.on(watched(8));
    script.on(finished(7));
    assert_eq!(script.on(Input::ConsumerStopped), ["end done"]);
}

#[test]
fn after_a_verdict_that_does_not_count_a_worker_awaits_no_watcher() {
    let mut script = idle_worker();
    script.on(watched(7));
    assert_eq!(script.on(finished(8)), [""; 0]);
    assert_eq!(script.wait(3.2), ["watch"]);
}

#[test]
fn other_workers_ignore_a_verdict() {
    let mut script = Script::new(settings());
    script.on(watched(7));
    assert_eq!(script.on(finished(7)), [""; 0]);
    assert_eq!(script.worker.wakes_at(), None);
}

#[test]
fn a_large_fleet_is_more_patient_with_its_watcher() {
    let mut script = idle_worker();
    script.on(Input::Watched {
        by: 7,
        workers: 300,
        marker: None,
    });
    assert_eq!(script.wait(49.7), [""; 0]);
    assert_eq!(script.wait(0.1), ["watch"]);
}
