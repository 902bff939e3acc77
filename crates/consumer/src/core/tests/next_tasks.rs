//! The tasks that slots may start without waiting for the core.

use super::super::testing::task;
use super::*;
use std::num::NonZeroU64;

/// A worker with one slot that runs `a` and has prefetched `b`.
fn busy(settings: Settings) -> Script {
    let mut script = Script::new(settings);
    script.deliver(&task("a"));
    script.deliver(&task("b"));
    script
}

fn unlimited_prefetch() -> Settings {
    Settings {
        prefetch: Prefetch::Unlimited,
        ..settings()
    }
}

impl Script {
    fn offered(&self) -> String {
        let next = self.worker.next_tasks().map(|next| body(&next.task));
        next.collect::<Vec<_>>().join(" ")
    }
}

#[test]
fn the_next_task_starts_after_success_and_after_failure() {
    for code in [0, 1] {
        let mut script = busy(unlimited_prefetch());
        script.deliver(&task("c"));
        assert_eq!(script.offered(), "b c");
        for next in ["b", "c"] {
            let actions = script.finish(0, code);
            let start = format!("start {next} in 0");
            assert!(actions.contains(&start), "{actions:?}");
        }
        assert_eq!(script.offered(), "");
    }
}

#[test]
fn no_task_is_offered_while_a_redelivered_one_waits() {
    let mut script = busy(unlimited_prefetch());
    script.disconnect();
    script.on(Input::Connected);
    script.on(Input::Consuming);
    script.deliver(&task("c"));
    script.deliver(&messages::with_redeliveries(&task("d"), 1));
    assert_eq!(script.offered(), "");
}

#[test]
fn a_slot_that_continued_gets_no_start_action() {
    let mut script = busy(unlimited_prefetch());
    script.deliver(&task("c"));
    let continued = || Input::FinishedAndContinued(0, ExitStatus::Exit(0).into());
    assert_eq!(script.on(continued()), ["done a"]);
    assert_eq!(script.on(continued()), ["done b"]);
    assert_eq!(script.wait(0.02), ["ack 1 2"]);
    assert_eq!(script.finish(0, 0), ["done c", "ack 3"]);
}

#[test]
fn only_tasks_that_are_certain_to_start_next_are_offered() {
    // A redelivered task takes precedence.
    let mut script = busy(unlimited_prefetch());
    script.deliver(&messages::with_redeliveries(&task("c"), 1));
    assert_eq!(script.offered(), "");
    // A failed task that could not be moved takes precedence once it is due.
    let mut script = busy(unlimited_prefetch());
    script.deliver(&task("c"));
    script.finish(0, 1);
    assert_eq!(script.offered(), "c");
    script.refused(1, no_permission());
    script.refused(2, no_permission());
    assert_eq!(script.offered(), "");
    // Draining, a hold and `--max-tasks` each limit what may start.
    let mut script = busy(unlimited_prefetch());
    script.on(Input::Signal);
    assert_eq!(script.offered(), "");
    let mut script = busy(unlimited_prefetch());
    script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    assert_eq!(script.offered(), "");
    for (max_tasks, offered) in [(1, ""), (2, "b"), (3, "b c")] {
        let mut limited = unlimited_prefetch();
        limited.exit.max_tasks = NonZeroU64::new(max_tasks);
        let mut script = busy(limited);
        script.deliver(&task("c"));
        assert_eq!(script.offered(), offered);
    }
    // After a disconnect the broker requeues the prefetched task.
    let mut script = busy(unlimited_prefetch());
    script.disconnect();
    assert_eq!(script.offered(), "");
}

#[test]
fn no_task_is_offered_while_a_slot_is_free() {
    let mut script = Script::new(Settings {
        prefetch: Prefetch::Unlimited,
        ..slots(2)
    });
    script.deliver(&task("a"));
    assert_eq!(script.offered(), "");
    script.deliver(&task("b"));
    assert_eq!(script.offered(), "", "nothing waits");
    script.deliver(&task("c"));
    assert_eq!(script.offered(), "c");
}
