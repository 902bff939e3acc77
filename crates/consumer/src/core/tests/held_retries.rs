//! A worker knows when a restarted broker may hold back retries.

use super::super::testing::task;
use super::*;
use wq_observer::observe::HOLD_TIME;

/// A worker with `--exit-when-empty` whose retry is due in a second.
fn with_retry(idle_timeout: Option<Duration>) -> Script {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    settings.exit.idle_timeout = idle_timeout;
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script.on(ready(0));
    script.finish(0, 1);
    script.confirmed(1);
    script
}

/// Returns the actions after the reconnect.
fn outage(script: &mut Script) -> Vec<String> {
    script.disconnect();
    script.on(Input::Unreachable);
    script.advance_clock(10.0);
    script.on(Input::Connected);
    script.on(Input::Consuming)
}

fn counts(actions: &[String]) -> bool {
    actions.iter().any(|action| action.starts_with("count"))
}

fn held_for(script: &Script) -> Duration {
    Duration::from_millis(script.worker.status(script.now.instant).delays_held_ms)
}

#[test]
fn exit_when_empty_waits_for_a_retry_unless_the_broker_was_seen_to_outlast_it() {
    // The heartbeats reveal only after a minute that the broker's machine has failed.
    let mut silent = with_retry(None);
    assert_eq!(silent.wait(2.0), ["count somewhere"]);
    silent.wait(60.0);
    assert!(!counts(&outage(&mut silent)));
    assert_eq!(silent.wait(365.0), [""; 0]);
    assert_eq!(silent.wait(0.3), ["count somewhere"]);

    let mut supplied = with_retry(None);
    supplied.advance_clock(7.0);
    supplied.deliver(&task("y"));
    supplied.finish(0, 0);
    assert!(counts(&outage(&mut supplied)));
}

#[test]
fn the_idle_timeout_ends_the_wait() {
    let mut script = with_retry(Some(Duration::from_secs(30)));
    outage(&mut script);
    assert_eq!(script.wait(30.0), ["draining 0", "cancel"]);
}

#[test]
fn every_outage_is_reported_from_its_start_but_no_failover() {
    let mut script = Script::new(settings());
    script.disconnect();
    script.advance_clock(10.0);
    script.connect();
    assert_eq!(held_for(&script), Duration::ZERO);

    outage(&mut script);
    script.advance_clock(100.0);
    assert_eq!(held_for(&script), Duration::from_secs(265));
    script.disconnect();
    script.on(Input::Unreachable);
    assert_eq!(held_for(&script), HOLD_TIME);
}
