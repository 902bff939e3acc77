//! The normal path from delivery to acknowledgement, and the exit conditions.

use super::super::testing::{task, task_without_id};
use super::*;

#[test]
fn a_task_is_started_finished_and_acknowledged() {
    let mut script = Script::new(settings());
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
}

#[test]
fn the_next_task_starts_when_a_slot_is_free() {
    let mut script = Script::new(Settings {
        prefetch: Prefetch::Unlimited,
        ..slots(2)
    });
    assert_eq!(script.deliver(&task("a")), ["start a in 0"]);
    assert_eq!(script.deliver(&task("b")), ["start b in 1"]);
    assert!(script.deliver(&task("c")).is_empty());
    assert_eq!(script.finish(1, 0), ["done b", "start c in 1"]);
    // Acknowledgements are batched for a short time.
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(
        (waited.as_millis(), actions),
        (20, vec!["ack 2".to_owned()])
    );
    script.finish(0, 0);
    let mut last = script.finish(1, 0);
    assert_eq!(last.pop().unwrap(), "ack 1 3");
}

#[test]
fn a_transient_spawn_error_is_retried_without_failing_the_task() {
    let mut script = Script::new(slots(2));
    let not_started = || Input::NotStarted(0, CannotRun::ForNow("too many open files".to_owned()));
    script.deliver(&task("x"));
    let warned = script.on(not_started());
    assert_eq!(warned, ["warning: cannot start a command for now"]);
    for _ in 0..20 {
        let (_, actions) = script.wait_for_timer();
        assert_eq!(actions, ["start x in 0"]);
        assert!(script.on(not_started()).is_empty(), "it is said once");
    }
    // Other tasks are not blocked.
    assert_eq!(script.deliver(&task("y")), ["start y in 1"]);
    assert_eq!(script.finish(1, 0), ["done y", "ack 2"]);
    script.wait_for_timer();
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
}

#[test]
fn the_worker_exits_when_the_queue_is_empty() {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    let counts = |ready, delayed| {
        Input::Counts(Counts {
            ready,
            delayed,
            consumers: 1,
            includes_cancelled: false,
        })
    };
    // A delivery arrives before the reply to the initial count request.
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert!(script.on(counts(0, 0)).is_empty());
    // The task fails, and the worker waits for its retry.
    script.finish(0, 1);
    script.confirmed(1);
    assert_eq!(script.actions(), [""; 0]);
    assert!(script.wait(0.5).is_empty());
    assert_eq!(script.wait(0.7), ["count somewhere"]);
    assert!(script.on(counts(0, 1)).is_empty());
    assert_eq!(script.wait(0.1), ["count somewhere"]);
    assert_eq!(script.on(counts(0, 0)), ["cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["count"]);
    assert_eq!(script.on(counts(0, 0)), ["end empty"]);
}

/// Once the retry is overdue, any task left in the delay queue belongs to another worker.
#[test]
fn waiting_for_a_retry_times_out() {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert!(script.on(ready(0)).is_empty());
    script.finish(0, 1);
    script.confirmed(1);
    assert_eq!(script.wait(6.0), ["count somewhere"]);
    let delayed = Counts {
        ready: 0,
        delayed: 1,
        consumers: 1,
        includes_cancelled: false,
    };
    assert!(script.on(Input::Counts(delayed)).is_empty());
    assert_eq!(script.wait(0.1), ["count"]);
}

#[test]
fn a_late_delivery_finishes_before_consuming_resumes() {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    assert_eq!(script.on(ready(0)), ["cancel"]);
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.finish(0, 0), ["done x", "ack 1", "count"]);
    assert_eq!(script.on(ready(1)), ["consume"]);
    script.on(Input::Consuming);
    script.deliver(&task("y"));
    assert_eq!(script.finish(0, 0), ["done y", "ack 2"]);
}

#[test]
fn a_late_delivery_does_not_leave_other_slots_idle() {
    let mut settings = slots(2);
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    assert_eq!(script.on(ready(0)), ["cancel"]);
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    script.on(Input::Consuming);
    assert_eq!(script.deliver(&task("y")), ["start y in 1"]);
}

#[test]
fn a_late_delivery_with_a_pending_dead_letter_blocks_no_other_task() {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    settings.policy.retries = 0;
    let mut script = Script::new(settings);
    assert_eq!(script.on(ready(0)), ["cancel"]);
    assert_eq!(script.deliver(&task("x")), ["start x in 0"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    // The dead letter stays unconfirmed, as if its queue were full.
    assert_eq!(
        script.finish(0, 1),
        ["failed x", "publish 1 x to dead", "consume"]
    );
    script.on(Input::Consuming);
    assert_eq!(script.deliver(&task("y")), ["start y in 0"]);
}

#[test]
fn the_worker_exits_on_max_tasks_or_idle_timeout() {
    let mut settings = slots(2);
    settings.exit.max_tasks = std::num::NonZeroU64::new(1);
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    assert!(
        script.deliver(&task("y")).is_empty(),
        "no second one begins"
    );
    assert_eq!(
        script.finish(0, 0),
        ["done x", "draining 0", "cancel", "ack 1"]
    );
    // The surplus task is released without counting a redelivery.
    let stopped = script.on(Input::ConsumerStopped);
    assert_eq!(stopped, ["publish 1 y to work"]);
    assert_eq!(
        script.confirmed(1),
        ["returned y", "ack 2", "end max-tasks"]
    );

    let mut settings = super::settings();
    settings.exit.idle_timeout = Some(Duration::from_secs(9));
    let mut script = Script::new(settings);
    script.advance_clock(8.0);
    script.deliver(&task("x"));
    script.advance_clock(60.0);
    script.finish(0, 0);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited.as_secs(), 9);
    assert_eq!(actions, ["draining 0", "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["end idle"]);
}

#[test]
fn ack_modes_auto_and_never_send_no_acknowledgements() {
    for ack in [Ack::Auto, Ack::Never] {
        let mut script = Script::new(Settings {
            ack,
            prefetch: Prefetch::Unlimited,
            ..settings()
        });
        script.deliver(&task_without_id("a"));
        script.redeliver(&task_without_id("b"));
        assert_eq!(script.finish(0, 1), ["failed a", "start b in 0"]);
        script.deliver(&task("c"));
        script.on(Input::Signal);
        let mut actions = script.on(Input::ConsumerStopped);
        actions.extend(script.wait(5.0));
        match ack {
            Ack::Auto => assert_eq!(actions, ["publish 1 c to work"]),
            _ => assert_eq!(actions, ["returned c", "return 3"]),
        }
        script.confirmed(1);
        assert_eq!(script.finish(0, 0), ["done b", "end signal"]);
    }
}
