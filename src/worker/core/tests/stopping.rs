//! Signals, the grace, and what is given back.

use super::super::testing::task;
use super::*;

/// A worker with one slot that was told to stop while it runs the first of three tasks; a fourth one came
/// before the broker had cancelled its consumer.
fn told_to_stop(settings: Settings) -> Script {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings
    });
    for name in ["x", "y", "z"] {
        script.fresh(&task(name));
    }
    assert_eq!(script.on(Input::Signal), ["draining 1", "cancel"]);
    assert!(script.fresh(&task("late")).is_empty());
    assert!(script.on(Input::ConsumerStopped).is_empty());
    script
}

#[test]
fn the_first_signal_lets_short_tasks_finish() {
    let mut script = told_to_stop(settings());
    script.passes(0.1);
    assert_eq!(script.ends(0, 0), ["done x", "start y in 0", "ack 1"]);
    assert_eq!(script.ends(0, 0), ["done y", "start z in 0", "ack 2"]);
    assert_eq!(script.ends(0, 0), ["done z", "start late in 0", "ack 3"]);
    assert_eq!(script.ends(0, 0), ["done late", "ack 4", "end signal"]);
    assert!(script.on(Input::Signal).is_empty());
}

#[test]
fn after_a_long_task_a_draining_worker_starts_no_other() {
    let mut script = told_to_stop(settings());
    script.passes(0.5);
    let released = [
        "done x",
        "publish 1 y to work",
        "publish 2 z to work",
        "publish 3 late to work",
        "ack 1",
    ];
    assert_eq!(script.ends(0, 0), released);
}

#[test]
fn what_would_wait_for_long_goes_to_others_and_does_not_count_as_returned() {
    let mut script = told_to_stop(settings());
    assert_eq!(script.ends(0, 0), ["done x", "start y in 0", "ack 1"]);
    let (waited, follows) = script.waits_until_due();
    assert_eq!(waited.as_secs(), 1, "since one began");
    assert_eq!(follows, ["publish 1 z to work", "publish 2 late to work"]);
    assert_eq!(script.confirmed(1), ["returned z", "ack 3"]);
    assert_eq!(script.confirmed(2), ["returned late", "ack 4"]);
    assert_eq!(script.ends(0, 0), ["done y", "ack 2", "end signal"]);
}

#[test]
fn a_host_that_gets_busy_while_it_stops_begins_nothing_more() {
    let mut script = told_to_stop(settings());
    let follows = script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    assert_eq!(
        follows,
        [
            "publish 1 y to work",
            "publish 2 z to work",
            "publish 3 late to work"
        ]
    );
    assert_eq!(script.ends(0, 0), ["done x", "ack 1"]);
}

#[test]
fn tasks_that_came_back_before_go_to_others_like_the_rest() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    script.fresh(&task("x"));
    for name in ["y", "z"] {
        script.fresh(&messages::with_redeliveries(&task(name), 1));
    }
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    let (_, follows) = script.waits_until_due();
    assert_eq!(follows, ["publish 1 y to work", "publish 2 z to work"]);
}

/// It waited until the return of another one was counted.
#[test]
fn a_long_task_that_begins_late_is_settled_like_any_other() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(2),
        ..settings()
    });
    script.again(&task("x"));
    script.fresh(&messages::with_redeliveries(&task("long"), 1));
    script.on(Input::Signal);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.confirmed(1), ["ack 1", "start long in 0"]);
    script.waits(60.0);
    assert_eq!(script.worker.wakes_at(), None, "nothing is due");
    let failed = ["failed long", "publish 2 long to delay 1s"];
    assert_eq!(script.ends(0, 1), failed);
    let retried = ["retried long", "ack 2", "end signal"];
    assert_eq!(script.confirmed(2), retried);
}

#[test]
fn the_second_signal_ends_commands_and_the_third_kills_them() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    assert_eq!(script.on(Input::Signal), ["term"]);
    assert_eq!(script.on(Input::Signal), ["kill"]);
    assert_eq!(
        script.ends(0, 0),
        ["returned x", "return 1", "end interrupted"],
        "it was we who ended it"
    );
}

#[test]
fn what_does_not_end_is_killed_and_then_left() {
    let mut settings = settings();
    settings.exit.grace = Some(Duration::from_secs(3));
    let mut script = Script::new(settings);
    script.fresh(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    let steps: Vec<(u64, Vec<String>)> = (0..3)
        .map(|_| script.waits_until_due())
        .map(|(waited, follows)| (waited.as_secs(), follows))
        .collect();
    let follows = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    assert_eq!(
        steps,
        [
            (3, follows(&["warning: the grace is over", "term"])),
            (5, follows(&["kill"])),
            (2, follows(&["publish 1 x to work"])),
        ]
    );
    let returned = ["returned x", "ack 1", "end interrupted"];
    assert_eq!(
        script.confirmed(1),
        returned,
        "it does not count as returned"
    );
}

#[test]
fn a_broker_that_takes_nothing_is_not_waited_for_for_ever() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.ends(0, 1);
    script.on(Input::Signal);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let mut follows = Vec::new();
    while follows.is_empty() {
        follows = script.waits_until_due().1;
    }
    let warning = "warning: the broker does not accept retries and dead letters";
    assert_eq!(follows, [warning, "withdraw 1", "return 1", "end signal"]);
}

#[test]
fn a_retry_that_is_confirmed_while_it_stops_is_acknowledged() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    script.ends(0, 1);
    assert_eq!(script.confirmed(1), ["retried x", "ack 1", "end signal"]);
}

#[test]
fn a_task_whose_command_could_not_be_started_goes_back() {
    let mut script = Script::new(slots(2));
    script.fresh(&task("x"));
    let why = || CannotRun::ForNow("no memory".to_owned());
    script.on(Input::NotStarted(0, why()));
    let signalled = script.on(Input::Signal);
    assert_eq!(signalled, ["draining 1", "cancel", "publish 1 x to work"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.confirmed(1), ["returned x", "ack 1", "end signal"]);
}

#[test]
fn a_command_that_is_gone_ends_the_worker_and_keeps_its_task() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    let why = CannotRun::Ever(Fault::new(Kind::SetUp, "gone"));
    let gone = script.on(Input::NotStarted(0, why));
    assert_eq!(gone, ["draining 1", "cancel", "publish 1 x to work"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let returned = ["returned x", "ack 1", "end failed: gone"];
    assert_eq!(script.confirmed(1), returned, "it is not to blame");
}

fn output_lost() -> Input {
    Input::OutputLost(Fault::new(Kind::ReaderGone, "gone"))
}

#[test]
fn what_runs_is_ended_and_returned_once_nobody_hears_of_it() {
    let mut script = Script::new(slots(2));
    script.fresh(&task("x"));
    script.fresh(&task("y"));
    // At once, whether the broker answers or not.
    assert_eq!(script.on(output_lost()), ["term", "draining 2", "cancel"]);
    assert!(script.on(output_lost()).is_empty());
    script.on(Input::ConsumerStopped);
    assert_eq!(script.ends(1, 0), ["returned y", "return 2"]);
    assert_eq!(script.on(Input::Signal), ["kill"]);
    let ended = script.ends(0, 1);
    assert_eq!(ended, ["returned x", "return 1", "end failed: gone"]);

    let mut script = Script::new(settings());
    assert_eq!(script.on(output_lost()), ["draining 0", "cancel"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["end failed: gone"]);

    // Nobody else would run it.
    let mut script = Script::new(Settings {
        ack: Ack::Auto,
        ..settings()
    });
    script.fresh(&task("x"));
    assert_eq!(script.on(output_lost()), ["draining 1", "cancel"]);
    script.on(Input::ConsumerStopped);
    assert_eq!(script.ends(0, 0), ["done x", "end failed: gone"]);
}

#[test]
fn a_task_that_may_not_have_been_heard_of_is_not_acknowledged() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(10),
        ..settings()
    });
    for name in ["x", "y"] {
        script.fresh(&task(name));
    }
    assert_eq!(script.ends(0, 0), ["done x", "start y in 0"]);
    let warning = "warning: 1 finished task could not be acknowledged";
    let lost = script.on(output_lost());
    assert_eq!(lost, [warning, "term", "draining 1", "cancel"]);
    script.on(Input::ConsumerStopped);
    let ended = script.ends(0, 0);
    assert_eq!(ended, ["returned y", "return 2", "end failed: gone"]);
}

#[test]
fn a_retry_that_was_heard_of_is_acknowledged_when_it_is_confirmed() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.ends(0, 1);
    assert_eq!(script.on(output_lost()), ["draining 0", "cancel"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    let confirmed = script.confirmed(1);
    assert_eq!(confirmed, ["retried x", "ack 1", "end failed: gone"]);
}

#[test]
fn a_worker_that_has_no_connection_stops_when_its_tasks_are_done() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    assert!(script.loses_the_connection().is_empty());
    let end = script.ends(0, 0).pop().unwrap();
    assert!(end.starts_with("end failed: cut; 1 finished"), "{end}");

    let mut script = Script::new(settings());
    script.loses_the_connection();
    assert_eq!(script.on(Input::Signal), ["end signal"]);

    let mut script = Script::new(settings());
    script.loses_the_connection();
    let fault = Fault::new(Kind::Unreachable, "away");
    assert_eq!(script.on(Input::Failed(fault)), ["end failed: away"]);
}

#[test]
fn a_task_that_cannot_be_moved_is_not_counted_as_done() {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    script.fresh(&task("x"));
    // The answer to what was asked before.
    script.on(ready(0));
    script.ends(0, 1);
    script.refused(1, body_too_large());
    script.on(Input::ConsumerStopped);
    let mut follows = script.on(Input::Consuming);
    while follows.is_empty() || follows == ["count"] || follows == ["cancel"] {
        follows = match follows.first().map(String::as_str) {
            None => script.waits_until_due().1,
            Some("count") => script.on(ready(0)),
            Some(_) => script.on(Input::ConsumerStopped),
        };
    }
    let end = follows.pop().unwrap();
    assert!(
        end.starts_with("end failed: 1 failed task could not be moved"),
        "{end}"
    );
    assert_eq!(follows, ["returned x", "return 1"]);
}

/// A copy would go to the end of the queue.
#[test]
fn where_returns_are_free_the_task_itself_goes_back() {
    for are_free in [false, true] {
        let mut script = Script::new(settings());
        if are_free {
            script.on(Input::Opened {
                has_unknown_arguments: false,
                requeue_is_free: true,
            });
        }
        script.fresh(&task("film"));
        assert_eq!(script.on(Input::Signal), ["draining 1", "cancel"]);
        let outcome = Outcome::from(ExitStatus::Signal(15));
        let follows = script.on(Input::Finished(0, outcome));
        let goes_back = follows.iter().any(|action| action == "return 1");
        assert_eq!(goes_back, are_free, "{follows:?}");
    }
}

#[test]
fn a_worker_that_stops_does_not_wake_for_what_it_would_begin() {
    let mut settings = settings();
    settings.policy.on_failure = OnFailure::DeadLetter;
    let mut script = Script::new(settings);
    script.fresh(&task("x"));
    script.ends(0, 1);
    assert_eq!(script.refused(1, body_too_large())[1], "cancel");
    assert!(script.worker.wakes_at().is_some());
    // The broker does not answer, and the task stays until it does.
    assert_eq!(script.on(Input::Signal), ["draining 0"]);
    while script.worker.wakes_at().is_some() {
        let (due, follows) = script.waits_until_due();
        assert!(follows.is_empty() && !due.is_zero(), "{due:?} {follows:?}");
    }
    let end = ["returned x", "return 1", "end signal"];
    assert_eq!(script.on(Input::ConsumerStopped), end);
}
