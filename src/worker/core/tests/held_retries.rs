//! A worker knows when a restarted broker may hold back its retries.

use super::super::testing::task;
use super::*;
use crate::control::held_delays::HOLD_TIME;

/// A worker whose retry is due in a second.
fn with_retry() -> Script {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script.on(ready(0));
    script.finish(0, 1);
    script.confirmed(1);
    script
}

fn outage(script: &mut Script, seconds: f64) {
    script.disconnect();
    script.advance_clock(seconds);
    script.on(Input::Connected);
    script.on(Input::Opened {
        has_unknown_arguments: false,
        requeue_is_free: false,
    });
    script.on(Input::Consuming);
}

fn held_for(script: &Script) -> Duration {
    Duration::from_millis(script.worker.status(script.now.instant).delays_held_ms)
}

#[test]
fn exit_when_empty_waits_for_a_retry_that_was_due_in_an_outage() {
    let mut script = with_retry();
    outage(&mut script, 10.0);
    assert_eq!(script.on(ready(0)), ["cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["count"]);
    assert_eq!(script.on(ready(0)), [""; 0]);
    assert_eq!(script.wait(184.0), ["count"]);
    assert_eq!(script.on(ready(0)), [""; 0]);
    assert_eq!(script.wait(1.0), ["count"]);
    assert_eq!(script.on(ready(0)), ["end empty"]);
}

#[test]
fn nothing_is_held_after_a_failover_or_once_the_broker_has_outlasted_the_retry() {
    let mut failed_over = with_retry();
    outage(&mut failed_over, 0.9);
    assert_eq!(held_for(&failed_over), Duration::ZERO);

    let mut supplied = with_retry();
    supplied.advance_clock(2.0);
    supplied.deliver(&task("y"));
    outage(&mut supplied, 10.0);
    assert_eq!(held_for(&supplied), Duration::ZERO);

    // Without a delivery, only the heartbeats prove that the broker was running.
    for (idle, expected) in [(59.0, HOLD_TIME), (62.0, Duration::ZERO)] {
        let mut script = with_retry();
        script.advance_clock(idle);
        outage(&mut script, 10.0);
        assert_eq!(held_for(&script), expected);
    }
}

#[test]
fn the_hold_is_reported_before_the_worker_has_reconnected() {
    let mut script = with_retry();
    script.disconnect();
    script.advance_clock(10.0);
    assert_eq!(held_for(&script), HOLD_TIME);
}

#[test]
fn a_second_outage_renews_the_hold_for_tasks_that_the_watcher_saw() {
    let mut script = Script::new(settings());
    script.on(Input::DelayedTasksSeen);
    outage(&mut script, 10.0);
    script.advance_clock(100.0);
    assert_eq!(held_for(&script), Duration::from_secs(85));
    outage(&mut script, 10.0);
    assert_eq!(held_for(&script), HOLD_TIME);
}
