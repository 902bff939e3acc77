//! Automatic prefetch when a long task follows short ones.

use super::super::testing::task;
use super::*;
use wq_queue::task::{TaskOptions, Template};

fn counts(consumers: u32) -> Input {
    Input::Counts(Counts {
        ready: 0,
        delayed: 0,
        consumers,
        includes_cancelled: false,
    })
}

/// A worker that has measured enough short tasks to raise its prefetch.
fn prefetching_worker(settings: Settings) -> Script {
    let mut script = Script::new(Settings {
        prefetch_mode: PrefetchMode::Auto,
        ..settings
    });
    // Replies to the count request that `--exit-when-empty` sends at startup.
    script.on(ready(1));
    let measured = (0..9).any(|number| {
        script.advance_clock(0.001);
        script.deliver(&task(&number.to_string()));
        script.advance_clock(0.001);
        let actions = script.finish(0, 0);
        script.on(ready(1));
        actions.contains(&"cancel".to_owned())
    });
    assert!(measured);
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    script.advance_clock(0.002);
    script.on(Input::Consuming);
    script.deliver(&task("first"));
    // Collects enough samples that one long task does not change the estimate.
    for number in 100..200 {
        script.deliver(&task(&number.to_string()));
        script.advance_clock(0.001);
        script.finish(0, 0);
    }
    // Flushes pending acknowledgements. One task is still running.
    script.wait(0.02);
    script
}

#[test]
fn tasks_behind_a_long_task_are_released_if_other_consumers_exist() {
    let mut script = prefetching_worker(settings());
    assert_eq!(script.deliver(&task("next")), [""; 0]);
    assert_eq!(script.wait(1.1), ["count"]);
    assert_eq!(script.on(counts(1)), [""; 0], "alone");
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_millis(500));
    assert_eq!(actions, ["count"]);
    assert_eq!(script.on(counts(2)), ["cancel"]);
    let copied = script.on(Input::ConsumerStopped);
    assert!(
        copied.len() == 1 && copied[0].starts_with("publish 1"),
        "{copied:?}"
    );
    let tag = script.tag;
    let confirmed = ["returned next".to_owned(), format!("ack {tag}")];
    assert_eq!(script.confirmed(1), confirmed);
}

/// A worker that cancelled its consumer to verify that the queue is empty, and then received a long
/// task that was still in flight.
fn with_late_delivery() -> Script {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = prefetching_worker(settings);
    let actions = [script.finish(0, 0), script.wait(0.1)].concat();
    assert!(actions.contains(&"count".to_owned()), "{actions:?}");
    assert_eq!(script.on(counts(1)), ["cancel"]);
    assert_eq!(script.deliver(&task("late")), ["start late in 0"]);
    script
}

#[test]
fn late_deliveries_behind_a_long_task_are_released() {
    let mut script = with_late_delivery();
    script.deliver(&task("next"));
    assert_eq!(script.on(Input::ConsumerStopped), [""; 0]);
    assert_eq!(script.wait(1.1), ["count"]);
    let copied = script.on(counts(1));
    assert!(
        copied.len() == 1 && copied[0].starts_with("publish 1"),
        "{copied:?}"
    );
    script.confirmed(1);
    assert_eq!(script.finish(0, 0)[0], "done late");
}

#[test]
fn a_lone_worker_does_not_busy_poll() {
    let mut script = with_late_delivery();
    script.on(Input::ConsumerStopped);
    script.wait(1.1);
    for _ in 0..3 {
        script.on(counts(0));
        let (waited, _) = script.wait_for_timer();
        assert_eq!(waited, Duration::from_millis(500));
    }
}

#[test]
fn a_lone_worker_keeps_tasks_for_a_minute() {
    let mut script = prefetching_worker(settings());
    script.deliver(&task("next"));
    script.wait(1.1);
    for _ in 0..58 {
        assert_eq!(script.on(counts(1)), [""; 0]);
        assert_eq!(script.wait(1.0), ["count"]);
    }
    assert_eq!(script.on(counts(1)), [""; 0]);
    assert!(script.wait(1.0).contains(&"cancel".to_owned()));
    let copied = script.on(Input::ConsumerStopped);
    assert!(copied[0].starts_with("publish 1"), "{copied:?}");
}

#[test]
fn an_urgent_task_does_not_wait_behind_a_long_one() {
    let mut script = prefetching_worker(settings());
    let urgent = Template::new(&TaskOptions {
        priority: Some(3),
        ..TaskOptions::default()
    });
    let urgent = urgent.task(b"urgent".to_vec());
    assert_eq!(script.deliver(&urgent), ["cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), [""; 0]);
    assert_eq!(script.wait(1.1), ["count"]);
    let actions = script.on(counts(1));
    assert!(actions[0].starts_with("publish 1"), "{actions:?}");
}

#[test]
fn a_worker_without_publish_permission_requeues_once_and_stops_prefetching() {
    let mut script = prefetching_worker(settings());
    script.deliver(&task("next"));
    assert_eq!(script.wait(1.1), ["count"]);
    assert_eq!(script.on(counts(2)), ["cancel"]);
    script.on(Input::ConsumerStopped);
    let tag = script.tag;
    let actions = script.refused(1, no_permission());
    assert!(actions.contains(&format!("return {tag}")), "{actions:?}");
    script.advance_clock(0.001);
    let actions = script.finish(0, 0);
    assert!(actions.contains(&"consume".to_owned()), "{actions:?}");
    script.on(Input::Consuming);
    for number in 200..250 {
        script.deliver(&task(&number.to_string()));
        script.advance_clock(0.001);
        let actions = script.finish(0, 0);
        assert!(!actions.contains(&"cancel".to_owned()), "{number}");
    }
}

#[test]
fn a_draining_worker_starts_no_task_if_the_command_cannot_run() {
    let mut script = prefetching_worker(settings());
    assert_eq!(script.deliver(&task("next")), [""; 0]);
    script.on(Input::Signal);
    let why = CannotRun::Ever(Fault::new(Kind::Config, "it cannot be run"));
    let actions = script.on(Input::NotStarted(0, why));
    assert!(
        !actions.contains(&"start next in 0".to_owned()),
        "{actions:?}"
    );
}
