//! Retries, dead letters, redelivery counting and refused publishes.

use super::super::messages;
use super::super::testing::{task, task_without_id};
use super::*;
use wq_queue::task::headers;

#[test]
fn a_retry_is_confirmed_before_the_original_is_acknowledged() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    let failed = script.finish(0, 1);
    assert_eq!(failed, ["failed x", "publish 1 x to delay 1s"]);
    assert_eq!(script.confirmed(1), ["retried x", "ack 1"]);
    // The second failure exhausts the retries.
    script.deliver(&messages::with_failed_attempt(&task));
    assert_eq!(script.finish(0, 1).pop().unwrap(), "publish 2 x to dead");
    assert_eq!(script.confirmed(2), ["dead x", "ack 2"]);
}

#[test]
fn an_undecided_retry_requeues_the_original() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    let fault = Fault::new(Kind::Lost, "cut");
    let actions = script.publish_outcome(1, PublishOutcome::Undecided(fault));
    assert_eq!(actions, ["warning: cut", "returned x", "return 1"]);
}

#[test]
fn a_refused_retry_becomes_a_dead_letter_that_is_reduced_to_fit() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    let warning = "warning: a failed task could not be retried (no)";
    let refused = script.refused(1, frame_too_large());
    assert_eq!(refused, [warning, "publish 2 x to dead"]);
    // The second dead letter omits the failure details.
    let refused = script.refused(2, frame_too_large());
    assert_eq!(refused, ["publish 3 x to dead"]);
    assert_eq!(script.confirmed(3), ["dead x", "ack 1"]);
}

#[test]
fn a_task_that_cannot_be_moved_is_held_without_blocking_others() {
    let mut script = Script::new(settings());
    script.deliver(&task("stuck"));
    script.finish(0, 1);
    script.refused(1, body_too_large());
    let warning = "warning: a failed task cannot be scheduled for a retry or kept as a dead letter \
        and stays in the work queue";
    // The held task fills the prefetch window, so other tasks need a new consumer.
    let refused = script.refused(2, body_too_large());
    assert_eq!(refused, [warning, "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    script.on(Input::Consuming);
    assert_eq!(script.deliver(&task("sound")), ["start sound in 0"]);
    assert_eq!(script.finish(0, 0)[0], "done sound");
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited, Duration::from_secs(60));
    assert_eq!(actions, ["start stuck in 0"]);
    // The held task is requeued before the broker's acknowledgement timeout.
    script.advance_clock(1200.0);
    script.finish(0, 1);
    script.refused(3, body_too_large());
    script.refused(4, body_too_large());
    assert_eq!(script.wait(60.0), ["returned stuck", "return 1"]);
}

/// The broker revokes the held delivery and redelivers the task.
#[test]
fn a_redelivered_held_task_does_not_run_concurrently() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(4),
        ..slots(2)
    });
    let stuck = task("stuck");
    script.deliver(&stuck);
    script.finish(0, 1);
    script.refused(1, body_too_large());
    script.refused(2, body_too_large());
    assert_eq!(script.redeliver(&stuck), ["ack 1"]);
    assert_eq!(script.redeliver(&stuck), ["ack 2"]);
    assert_eq!(script.wait_for_timer().1, ["start stuck in 0"]);
    assert_eq!(script.finish(0, 0), ["done stuck", "ack 3"]);
}

#[test]
fn the_worker_exits_if_it_may_not_publish_failed_tasks() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    assert_eq!(
        script.refused(1, no_permission()),
        ["returned x", "return 1", "draining 0", "cancel"]
    );
    let end = script.on(Input::ConsumerStopped).pop().unwrap();
    assert!(
        end.starts_with("end failed: a failed task cannot be scheduled"),
        "{end}"
    );
}

#[test]
fn a_counting_copy_starts_only_after_its_original_is_acknowledged() {
    let mut script = Script::new(slots(2));
    let task = task("x");
    assert_eq!(script.redeliver(&task), ["publish 1 x to work"]);
    let copy = messages::with_redeliveries(&task, 1);
    assert!(script.deliver(&copy).is_empty());
    assert_eq!(script.confirmed(1), ["ack 1", "start x in 0"]);
    assert_eq!(script.finish(0, 0), ["done x", "ack 2"]);
}

/// A task that crashed the worker would duplicate every task that is still being counted.
#[test]
fn redelivered_tasks_wait_until_all_redeliveries_are_counted() {
    let mut script = Script::new(slots(3));
    let first = task("x");
    let second = task("y");
    assert_eq!(script.redeliver(&first), ["publish 1 x to work"]);
    assert_eq!(script.redeliver(&second), ["publish 2 y to work"]);
    assert!(
        script
            .deliver(&messages::with_redeliveries(&second, 1))
            .is_empty()
    );
    assert_eq!(script.confirmed(2), ["ack 2"]);
    assert_eq!(script.deliver(&task("fresh")), ["start fresh in 0"]);
    assert_eq!(script.confirmed(1), ["ack 1", "start y in 1"]);
}

/// Duplicates of a poison task would multiply with each crash if one started before all were
/// counted.
#[test]
fn all_redelivered_duplicates_are_counted_before_one_starts() {
    let mut script = Script::new(slots(3));
    let task = task("x");
    assert_eq!(script.redeliver(&task), ["publish 1 x to work"]);
    assert_eq!(script.redeliver(&task), ["publish 2 x to work"]);
    let copy = messages::with_redeliveries(&task, 1);
    assert!(script.deliver(&copy).is_empty());
    assert_eq!(script.confirmed(1), ["ack 1"]);
    assert_eq!(script.confirmed(2), ["ack 2", "start x in 0"]);
    assert_eq!(script.deliver(&copy), ["ack 3"], "one of them is enough");
    assert_eq!(script.finish(0, 0), ["done x", "ack 4"]);
}

/// On a slow network, starting the original would duplicate the task at every redelivery.
#[test]
fn the_original_does_not_start_while_its_copy_is_in_flight() {
    let mut script = Script::new(slots(2));
    script.redeliver(&task("x"));
    for _ in 0..10 {
        assert_eq!(script.wait_for_timer().1, ["withdraw 1"]);
    }
    // The pending copy does not block other tasks.
    let actions = script.deliver(&task("fresh"));
    assert_eq!(actions, ["start fresh in 0", "cancel"]);
    assert_eq!(script.confirmed(1), ["ack 1"]);
}

#[test]
fn counting_is_best_effort() {
    let mut script = Script::new(settings());
    assert_eq!(script.redeliver(&task("x")), ["publish 1 x to work"]);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited.as_secs(), 2);
    let warning =
        "warning: the broker does not let this worker record how often a task was redelivered";
    assert_eq!(actions, ["withdraw 1", "cancel"]);
    script.on(Input::ConsumerStopped);
    script.on(Input::Consuming);
    let withdrawn = script.publish_outcome(1, PublishOutcome::Withdrawn);
    assert_eq!(withdrawn, [warning, "start x in 0"]);
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
    assert_eq!(script.redeliver(&task("a")), ["publish 2 a to work"]);
    let refused = script.refused(2, no_permission());
    assert_eq!(refused.last().unwrap(), "start a in 0");
    script.finish(0, 0);
    script.advance_clock(3600.0);
    assert_eq!(script.redeliver(&task("b")), ["start b in 0"]);
}

#[test]
fn an_undecided_copy_that_arrives_does_not_run_again() {
    let mut script = Script::new(slots(2));
    let task = task("x");
    let copy = messages::with_redeliveries(&task, 1);
    script.redeliver(&task);
    assert_eq!(script.wait_for_timer().1, ["withdraw 1"]);
    let undecided = || PublishOutcome::Undecided(Fault::new(Kind::Lost, "blocked"));
    let actions = script.publish_outcome(1, undecided());
    assert_eq!(actions.last().unwrap(), "start x in 0");
    // The copy arrives while the original runs.
    assert_eq!(script.deliver(&copy), ["ack 1"], "one of them is enough");
    assert_eq!(script.finish(0, 0), ["done x", "ack 2"]);
    // The copy arrives after the original has finished.
    script.advance_clock(60.0);
    let task = super::super::testing::task("y");
    let copy = messages::with_redeliveries(&task, 1);
    script.redeliver(&task);
    script.publish_outcome(2, undecided());
    script.finish(0, 0);
    assert_eq!(script.deliver(&copy), ["skipped y", "ack 4"]);
}

#[test]
fn too_many_redeliveries_dead_letter_a_task() {
    let mut script = Script::new(settings());
    let mut task = task_without_id("x");
    task.properties = task
        .properties
        .with_header(headers::REDELIVERIES, "2".to_owned());
    assert_eq!(script.redeliver(&task), ["publish 1 x to dead"]);
    assert_eq!(script.confirmed(1), ["dead x", "ack 1"]);
}

#[test]
fn slow_settlements_do_not_exhaust_the_prefetch() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(
        (waited.as_millis(), actions),
        (250, vec!["cancel".to_owned()])
    );
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    script.on(Input::Consuming);
    assert_eq!(script.deliver(&task("y")), ["start y in 0"]);
    assert_eq!(script.finish(0, 0), ["done y", "ack 2"]);
    assert_eq!(script.confirmed(1), ["retried x", "ack 1"]);
}
