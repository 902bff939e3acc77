//! Stopping a worker whose tasks the broker has already forgotten.

use super::super::testing::task;
use super::*;

/// A worker with `--ack auto` that runs `x`, and holds `y` and `z`.
fn holding(exit: impl FnOnce(&mut ExitSettings)) -> Script {
    let mut settings = Settings {
        ack: Ack::Auto,
        ..settings()
    };
    exit(&mut settings.exit);
    let mut script = Script::new(settings);
    for name in ["x", "y", "z"] {
        script.deliver(&task(name));
    }
    script
}

/// The worker of `holding` after a pause, the end of `x`, and `worker stop`.
fn paused_and_stopped() -> Script {
    let mut script = holding(|_| {});
    script.on(Input::Hold(HoldCause::Paused, "p".to_owned()));
    assert_eq!(script.on(Input::ConsumerStopped), [""; 0]);
    assert_eq!(script.finish(0, 0), ["done x"]);
    assert_eq!(script.on(Input::Drain), COPIES);
    script
}

const COPIES: [&str; 2] = ["publish 1 y to work", "publish 2 z to work"];

#[test]
fn the_worker_stays_while_the_broker_confirms_its_copies() {
    let mut script = paused_and_stopped();
    assert_eq!(script.wait(9.0), [""; 0]);
    assert_eq!(script.confirmed(1), ["returned y"]);
    assert_eq!(script.wait(9.0), [""; 0]);
    assert_eq!(script.confirmed(2), ["returned z", "end signal"]);
}

#[test]
fn tasks_without_a_confirmed_copy_are_reported_as_lost() {
    let mut script = paused_and_stopped();
    assert_eq!(
        script.refused(1, no_permission()),
        ["warning: cannot return tasks to the queue"]
    );
    assert_eq!(
        script.wait(10.0),
        [
            "warning: 2 prefetched tasks lost (--ack auto)",
            "end signal"
        ]
    );
}

#[test]
fn max_tasks_returns_the_surplus_even_without_the_consuming_connection() {
    let mut script = holding(|exit| exit.max_tasks = std::num::NonZeroU64::new(1));
    script.disconnect();
    assert_eq!(script.finish(0, 0)[1..], COPIES);
    script.confirmed(1);
    assert_eq!(script.confirmed(2), ["returned z", "end max-tasks"]);
}

#[test]
fn a_task_that_the_grace_period_terminates_is_returned_too() {
    let mut script = holding(|exit| exit.grace = Some(Duration::from_secs(1)));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    assert!(script.wait(1.0).ends_with(&COPIES.map(str::to_owned)));
    assert_eq!(script.finish(0, 143), ["publish 3 x to work"]);
}
