//! Shutdown: signals, the grace period and requeueing.

use super::super::testing::task;
use super::*;

/// A worker with one slot that got a signal while running the first of three tasks. A fourth task
/// arrived before the consumer stopped.
fn draining_worker(settings: Settings) -> Script {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings
    });
    for name in ["x", "y", "z"] {
        script.deliver(&task(name));
    }
    assert_eq!(script.on(Input::Signal), ["draining 1", "cancel"]);
    assert!(script.deliver(&task("late")).is_empty());
    assert!(script.on(Input::ConsumerStopped).is_empty());
    script
}

#[test]
fn the_first_signal_lets_short_tasks_finish() {
    let mut script = draining_worker(settings());
    script.advance_clock(0.1);
    assert_eq!(script.finish(0, 0), ["done x", "start y in 0", "ack 1"]);
    assert_eq!(script.finish(0, 0), ["done y", "start z in 0", "ack 2"]);
    assert_eq!(script.finish(0, 0), ["done z", "start late in 0", "ack 3"]);
    assert_eq!(script.finish(0, 0), ["done late", "ack 4", "end signal"]);
    assert!(script.on(Input::Signal).is_empty());
}

#[test]
fn after_a_long_task_a_draining_worker_starts_no_other() {
    let mut script = draining_worker(settings());
    script.advance_clock(0.5);
    let released = [
        "done x",
        "publish 1 y to work",
        "publish 2 z to work",
        "publish 3 late to work",
        "ack 1",
    ];
    assert_eq!(script.finish(0, 0), released);
}

#[test]
fn draining_releases_tasks_behind_a_long_one_as_uncounted_copies() {
    let mut script = draining_worker(settings());
    assert_eq!(script.finish(0, 0), ["done x", "start y in 0", "ack 1"]);
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited.as_secs(), 1, "since one began");
    assert_eq!(actions, ["publish 1 z to work", "publish 2 late to work"]);
    assert_eq!(script.confirmed(1), ["returned z", "ack 3"]);
    assert_eq!(script.confirmed(2), ["returned late", "ack 4"]);
    assert_eq!(script.finish(0, 0), ["done y", "ack 2", "end signal"]);
}

#[test]
fn a_draining_worker_starts_no_task_once_the_host_is_busy() {
    let mut script = draining_worker(settings());
    let actions = script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    assert_eq!(
        actions,
        [
            "publish 1 y to work",
            "publish 2 z to work",
            "publish 3 late to work"
        ]
    );
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
}

#[test]
fn draining_also_releases_redelivered_tasks() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    script.deliver(&task("x"));
    for name in ["y", "z"] {
        script.deliver(&messages::with_redeliveries(&task(name), 1));
    }
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    let (_, actions) = script.wait_for_timer();
    assert_eq!(actions, ["publish 1 y to work", "publish 2 z to work"]);
}

/// The long task starts late because it waits for another task's redelivery to be counted.
#[test]
fn a_long_task_that_starts_while_draining_is_settled_normally() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(2),
        ..settings()
    });
    script.redeliver(&task("x"));
    script.deliver(&messages::with_redeliveries(&task("long"), 1));
    script.on(Input::Signal);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.confirmed(1), ["ack 1", "start long in 0"]);
    script.wait(60.0);
    assert_eq!(script.worker.wakes_at(), None, "nothing is due");
    let failed = ["failed long", "publish 2 long to delay 1s"];
    assert_eq!(script.finish(0, 1), failed);
    let retried = ["retried long", "ack 2", "end signal"];
    assert_eq!(script.confirmed(2), retried);
}

#[test]
fn the_second_signal_terminates_commands_and_the_third_kills_them() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    assert_eq!(script.on(Input::Signal), ["term"]);
    assert_eq!(script.on(Input::Signal), ["kill"]);
    assert_eq!(
        script.finish(0, 0),
        ["returned x", "return 1", "end interrupted"],
        "it was we who ended it"
    );
}

#[test]
fn a_command_that_ignores_signals_is_killed_and_then_abandoned() {
    let mut settings = settings();
    settings.exit.grace = Some(Duration::from_secs(3));
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    let steps: Vec<(u64, Vec<String>)> = (0..3)
        .map(|_| script.wait_for_timer())
        .map(|(waited, actions)| (waited.as_secs(), actions))
        .collect();
    let actions = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    assert_eq!(
        steps,
        [
            (
                3,
                actions(&["warning: the grace period has expired (--grace)", "term"])
            ),
            (5, actions(&["kill"])),
            (2, actions(&["publish 1 x to work"])),
        ]
    );
    let returned = ["returned x", "ack 1", "end interrupted"];
    assert_eq!(
        script.confirmed(1),
        returned,
        "it does not count as returned"
    );
}

/// A worker whose grace period has expired after a signal, while it had no task.
fn idle_beyond_the_grace_period() -> Script {
    let grace = Duration::from_secs(3);
    let mut settings = settings();
    settings.exit.grace = Some(grace);
    let mut script = Script::new(settings);
    script.on(Input::Signal);
    let mut waited = Duration::ZERO;
    while waited < grace {
        let (time, actions) = script.wait_for_timer();
        assert!(actions.is_empty(), "{actions:?}");
        waited += time;
    }
    script
}

#[test]
fn a_grace_period_that_terminates_no_command_is_no_interruption() {
    let mut script = idle_beyond_the_grace_period();
    assert_eq!(script.on(Input::ConsumerStopped), ["end signal"]);
}

#[test]
fn the_grace_period_limits_the_wait_for_a_silent_broker() {
    let mut script = idle_beyond_the_grace_period();
    let (waited, actions) = script.wait_for_timer();
    assert_eq!(waited.as_secs(), 7);
    assert_eq!(actions, ["end interrupted"], "idle commands get no KILL");
}

#[test]
fn a_second_signal_after_the_grace_period_is_an_interruption() {
    let mut script = idle_beyond_the_grace_period();
    script.on(Input::Signal);
    assert_eq!(script.on(Input::ConsumerStopped), ["end interrupted"]);
}

#[test]
fn draining_times_out_if_the_broker_confirms_nothing() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    script.on(Input::Signal);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let mut actions = Vec::new();
    while actions.is_empty() {
        actions = script.wait_for_timer().1;
    }
    let warning = "warning: the broker does not accept retries and dead letters";
    assert_eq!(actions, [warning, "withdraw 1", "return 1", "end signal"]);
}

#[test]
fn a_retry_confirmed_while_draining_is_acknowledged() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    script.finish(0, 1);
    assert_eq!(script.confirmed(1), ["retried x", "ack 1", "end signal"]);
}

#[test]
fn draining_releases_a_task_whose_command_could_not_start() {
    let mut script = Script::new(slots(2));
    script.deliver(&task("x"));
    let why = || CannotRun::ForNow("no memory".to_owned());
    script.on(Input::NotStarted(0, why()));
    let signalled = script.on(Input::Signal);
    assert_eq!(signalled, ["draining 1", "cancel", "publish 1 x to work"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.confirmed(1), ["returned x", "ack 1", "end signal"]);
}

#[test]
fn a_missing_command_stops_the_worker_and_releases_its_task() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    let why = CannotRun::Ever(Fault::new(Kind::Config, "gone"));
    let gone = script.on(Input::NotStarted(0, why));
    assert_eq!(gone, ["draining 1", "cancel", "publish 1 x to work"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let returned = ["returned x", "ack 1", "end failed: gone"];
    assert_eq!(script.confirmed(1), returned, "it is not to blame");
}

fn output_lost() -> Input {
    Input::OutputLost(Fault::new(Kind::StdoutClosed, "gone"))
}

#[test]
fn losing_stdout_terminates_and_requeues_running_tasks() {
    let mut script = Script::new(slots(2));
    script.deliver(&task("x"));
    script.deliver(&task("y"));
    // Commands are terminated without waiting for the broker's reply.
    assert_eq!(script.on(output_lost()), ["term", "draining 2", "cancel"]);
    assert!(script.on(output_lost()).is_empty());
    script.on(Input::ConsumerStopped);
    assert_eq!(script.finish(1, 0), ["returned y", "return 2"]);
    assert_eq!(script.on(Input::Signal), ["kill"]);
    let ended = script.finish(0, 1);
    assert_eq!(ended, ["returned x", "return 1", "end failed: gone"]);

    let mut script = Script::new(settings());
    assert_eq!(script.on(output_lost()), ["draining 0", "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["end failed: gone"]);

    // With `--ack auto` the task is never redelivered, so it runs to completion.
    let mut script = Script::new(Settings {
        ack: Ack::Auto,
        ..settings()
    });
    script.deliver(&task("x"));
    assert_eq!(script.on(output_lost()), ["draining 1", "cancel"]);
    script.on(Input::ConsumerStopped);
    assert_eq!(script.finish(0, 0), ["done x", "end failed: gone"]);
}

#[test]
fn a_task_whose_output_may_be_lost_is_not_acknowledged() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(10),
        ..settings()
    });
    for name in ["x", "y"] {
        script.deliver(&task(name));
    }
    assert_eq!(script.finish(0, 0), ["done x", "start y in 0"]);
    let warning = "warning: 1 finished task could not be acknowledged";
    let lost = script.on(output_lost());
    assert_eq!(lost, [warning, "term", "draining 1", "cancel"]);
    script.on(Input::ConsumerStopped);
    let ended = script.finish(0, 0);
    assert_eq!(ended, ["returned y", "return 2", "end failed: gone"]);
}

#[test]
fn a_retry_reported_before_stdout_closed_is_still_acknowledged() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    assert_eq!(script.on(output_lost()), ["draining 0", "cancel"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let confirmed = script.confirmed(1);
    assert_eq!(confirmed, ["retried x", "ack 1", "end failed: gone"]);
}

#[test]
fn a_disconnected_worker_stops_when_its_tasks_are_done() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    assert!(script.disconnect().is_empty());
    let end = script.finish(0, 0).pop().unwrap();
    assert!(end.starts_with("end failed: cut; 1 finished"), "{end}");

    let mut script = Script::new(settings());
    script.disconnect();
    assert_eq!(script.on(Input::Signal), ["end signal"]);

    let mut script = Script::new(settings());
    script.disconnect();
    let fault = Fault::new(Kind::Unreachable, "away");
    assert_eq!(script.on(Input::Failed(fault)), ["end failed: away"]);
}

#[test]
fn a_task_that_cannot_be_moved_is_not_counted_as_done() {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    // Replies to the count request sent at startup.
    script.on(ready(0));
    script.finish(0, 1);
    script.refused(1, body_too_large());
    script.on(Input::ConsumerStopped);
    let mut actions = script.on(Input::Consuming);
    while actions.is_empty() || actions == ["count"] || actions == ["cancel"] {
        actions = match actions.first().map(String::as_str) {
            None => script.wait_for_timer().1,
            Some("count") => script.on(ready(0)),
            Some(_) => script.on(Input::ConsumerStopped),
        };
    }
    assert_eq!(actions, ["returned x", "return 1", OUTCOME_NOT_ACCEPTED]);
}

/// A requeued task keeps its position, whereas a copy goes to the tail of the queue.
#[test]
fn an_interrupted_task_is_nacked_if_requeue_is_free() {
    for is_free in [false, true] {
        let mut script = Script::new(settings());
        if is_free {
            script.on(Input::Opened {
                allows_prefetching: true,
                kind: QueueKind::Other,
                requeue_is_free: true,
            });
        }
        script.deliver(&task("film"));
        assert_eq!(script.on(Input::Signal), ["draining 1", "cancel"]);
        let outcome = Outcome::from(ExitStatus::Signal(15));
        let actions = script.on(Input::Finished(0, outcome));
        let is_requeued = actions.iter().any(|action| action == "return 1");
        assert_eq!(is_requeued, is_free, "{actions:?}");
    }
}

#[test]
fn a_draining_worker_sets_no_timer_to_restart_a_held_task() {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script.finish(0, 1);
    assert_eq!(script.refused(1, body_too_large())[1], "cancel");
    assert!(script.worker.wakes_at().is_some());
    // The task stays held until the broker confirms that the consumer has stopped.
    assert_eq!(script.on(Input::Signal), ["draining 0"]);
    while script.worker.wakes_at().is_some() {
        let (due, actions) = script.wait_for_timer();
        assert!(actions.is_empty() && !due.is_zero(), "{due:?} {actions:?}");
    }
    let end = ["returned x", "return 1", "end signal"];
    assert_eq!(script.on(Input::ConsumerStopped), end);
}

#[test]
fn a_worker_that_ends_by_itself_fails_if_the_broker_does_not_accept_its_last_dead_letter() {
    let silence: fn(&mut Script) -> Vec<String> = |script| {
        let mut actions = Vec::new();
        while actions.is_empty() {
            actions = script.wait_for_timer().1;
        }
        actions
    };
    let refusal = |script: &mut Script| script.refused(1, body_too_large());
    let no_decision = |script: &mut Script| {
        let fault = Fault::new(Kind::Lost, "blocked");
        script.publish_outcome(1, PublishOutcome::Undecided(fault))
    };

    for reaction in [silence, refusal, no_decision] {
        let mut script = with_one_task_to_run();
        script.finish(0, 1);
        script.on(Input::ConsumerStopped);

        let actions = reaction(&mut script);
        assert!(actions.contains(&"return 1".to_owned()), "{actions:?}");
        assert_eq!(actions.last().unwrap(), OUTCOME_NOT_ACCEPTED);
    }
}

#[test]
fn a_worker_that_ends_by_itself_fails_if_its_last_task_fails_without_a_connection() {
    let mut script = with_one_task_to_run();
    script.disconnect();
    assert_eq!(script.finish(0, 1).last().unwrap(), OUTCOME_NOT_ACCEPTED);
}

const OUTCOME_NOT_ACCEPTED: &str = "end failed: 1 task will run again, because the broker has not accepted the retry, dead letter or result";

/// A worker with `--max-tasks 1` that is running its task, and makes a dead letter if the task fails.
fn with_one_task_to_run() -> Script {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    settings.exit.max_tasks = std::num::NonZeroU64::new(1);

    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script
}
