//! Commands whose exit code indicates a program missing on this host.

use super::super::testing::{task, task_without_id};
use super::*;

const COMMAND_NOT_FOUND: i32 = 127;

/// The copy of a task without an ID looks like a new task, but must not stop one worker after
/// another.
#[test]
fn a_task_without_id_fails_on_its_second_delivery() {
    let mut script = Script::new(settings());
    let task = task_without_id("x");
    script.deliver(&task);
    assert_eq!(script.finish(0, COMMAND_NOT_FOUND), ["publish 1 x to work"]);
    script.confirmed(1);
    script.deliver(&task);
    let failed = script.finish(0, COMMAND_NOT_FOUND);
    assert_eq!(failed, ["failed x", "publish 2 x to delay 1s"]);
    script.confirmed(2);
    script.deliver(&messages::with_failed_attempt(&task));
    assert_eq!(
        script.finish(0, COMMAND_NOT_FOUND).pop().unwrap(),
        "publish 3 x to dead"
    );
}

/// A supervisor may restart the worker repeatedly, which would exhaust the redelivery limit.
#[test]
fn prefetched_tasks_are_released_without_counting_a_redelivery() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(5),
        ..settings()
    });
    for name in ["a", "b", "c", "d", "e"] {
        script.deliver(&task(name));
    }
    script.finish(0, COMMAND_NOT_FOUND);
    script.finish(0, COMMAND_NOT_FOUND);
    let actions = script.finish(0, COMMAND_NOT_FOUND);
    assert_eq!(actions, ["draining 0", "cancel", "publish 3 c to work"]);
    let stopped = script.on(Input::ConsumerStopped);
    assert_eq!(stopped, ["publish 4 d to work", "publish 5 e to work"]);
}

#[test]
fn a_persistent_command_that_never_loads_stops_only_a_worker_that_ends_with_its_job() {
    let outage = BreakerMode::Outage(Duration::from_secs(60));
    for (exit_when_empty, breaker, stops) in [
        (true, BreakerMode::Peers, true),
        (true, outage, false),
        (false, BreakerMode::Peers, false),
    ] {
        let mut settings = settings();
        (settings.exit.exit_when_empty, settings.breaker) = (exit_when_empty, breaker);
        let mut script = Script::new(settings);
        let task = task("x");
        for (number, seconds) in (1..).zip([0, 1, 2, 14, 15]) {
            assert!(!script.worker.is_stopping());
            script.deliver(&task);
            let outcome = Outcome {
                is_unread: true,
                unread_for: Duration::from_secs(seconds),
                ..ExitStatus::Exit(1).into()
            };
            let actions = script.on(Input::Finished(0, outcome));
            assert_eq!(actions.contains(&"failed x".to_owned()), !stops);
            script.confirmed(number);
        }
        assert_eq!(script.worker.is_stopping(), stops);
    }
}
