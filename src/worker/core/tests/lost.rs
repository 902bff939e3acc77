//! Connections and consumers come and go.

use super::super::testing::{by_another_program, task};
use super::*;

const DONE_BUT: &str = "warning: done";

#[test]
fn a_running_task_goes_on_and_is_acknowledged_when_it_comes_back() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.fresh(&task);
    assert_eq!(
        script.loses_the_connection(),
        ["disconnected", "warning: cut", "connect"]
    );
    script.connects();
    assert!(script.again(&task).is_empty(), "it runs already");
    assert_eq!(script.ends(0, 0), ["done x", "ack 1"]);
}

#[test]
fn a_task_that_was_done_meanwhile_is_not_done_again() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.fresh(&task);
    script.loses_the_connection();
    assert_eq!(script.ends(0, 0), ["done x", DONE_BUT]);
    script.connects();
    assert_eq!(script.again(&task), ["skipped x", "ack 1"]);
    // That was the one redelivery.
    assert_eq!(script.again(&task), ["publish 1 x to work"]);
}

/// A broker that was killed may not know what it had delivered.
#[test]
fn a_task_that_comes_back_unmarked_is_known_all_the_same() {
    let mut script = Script::new(slots(3));
    let (running, done) = (task("x"), task("y"));
    script.fresh(&running);
    script.fresh(&done);
    script.loses_the_connection();
    script.ends(1, 0);
    script.connects();
    assert!(script.fresh(&running).is_empty());
    assert_eq!(script.fresh(&done)[0], "skipped y");
    assert_eq!(script.fresh(&by_another_program("x")), ["start x in 1"]);
}

#[test]
fn an_acknowledgement_may_be_lost_with_its_connection() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.fresh(&task);
    assert_eq!(script.ends(0, 0), ["done x", "ack 1"]);
    script.loses_the_connection();
    script.connects();
    assert_eq!(script.again(&task), ["skipped x", "ack 1"]);
}

/// Another worker may have done the one that was meant, and this is one more.
#[test]
fn equal_tasks_by_other_programs_are_never_skipped() {
    let mut script = Script::new(slots(2));
    let equal = by_another_program("x");
    script.fresh(&equal);
    script.loses_the_connection();
    script.ends(0, 0);
    script.connects();
    assert_eq!(script.again(&equal), ["publish 1 x to work"]);
    // Nor does one stand for another that runs, but it waits for its end: they may be the same.
    let mut script = Script::new(slots(2));
    script.fresh(&equal);
    script.loses_the_connection();
    script.connects();
    assert!(script.again(&equal).is_empty());
    assert!(script.waits(1.0).is_empty());
    assert_eq!(script.ends(0, 0), ["done x", DONE_BUT]);
    assert_eq!(script.waits(1.0), ["publish 1 x to work"]);
}

/// The broker was killed and has forgotten whom it had delivered them to. One comes back when the other has ended.
#[test]
fn a_long_task_that_comes_back_late_and_unmarked_runs_once() {
    let mut script = Script::new(slots(2));
    let (short, long) = (task("x"), task("y"));
    script.fresh(&short);
    script.fresh(&long);
    script.loses_the_connection();
    script.connects();
    script.fresh(&short);
    script.passes(3600.0);
    assert_eq!(script.ends(0, 0)[0], "done x");
    assert!(script.fresh(&long).is_empty());
}

/// The broker cancels the consumer while the worker does so, too.
#[test]
fn the_end_of_an_earlier_consumer_does_not_replace_the_next_one() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.ends(0, 1);
    assert_eq!(script.waits(0.25), ["cancel"]);
    let cancelled = script.on(Input::ConsumerCancelled("gone".to_owned()));
    assert_eq!(cancelled, ["warning: gone", "consume on new"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.on(Input::Consuming), ["consuming"]);
}

#[test]
fn a_failed_task_that_the_broker_delivers_again_is_not_copied() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.loses_the_connection();
    assert_eq!(script.ends(0, 1), ["failed x", "warning: failed"]);
}

#[test]
fn a_settlement_goes_on_and_acknowledges_what_comes_back() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.fresh(&task);
    script.ends(0, 1);
    script.loses_the_connection();
    script.connects();
    assert!(script.again(&task).is_empty());
    assert_eq!(script.confirmed(1), ["retried x", "ack 1"]);
}

#[test]
fn a_settlement_that_cannot_be_told_from_another_is_withdrawn() {
    let mut script = Script::new(settings());
    script.fresh(&by_another_program("x"));
    script.ends(0, 1);
    assert_eq!(script.loses_the_connection()[0], "withdraw 1");
    let withdrawn = script.verdict(1, PublishOutcome::Withdrawn);
    assert_eq!(withdrawn, ["warning: failed"]);
    script.connects();
    assert_eq!(
        script.again(&by_another_program("x")),
        ["publish 2 x to work"]
    );
}

#[test]
fn what_has_not_begun_is_the_brokers_again() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    let (running, waiting) = (task("x"), task("y"));
    script.fresh(&running);
    script.fresh(&waiting);
    script.loses_the_connection();
    script.ends(0, 0);
    script.connects();
    assert_eq!(script.again(&waiting), ["publish 1 y to work"]);
}

#[test]
fn a_task_that_was_begun_uncounted_does_not_keep_its_redelivery_waiting() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    let (first, second) = (task("x"), task("y"));
    script.fresh(&first);
    script.again(&second);
    let fault = Fault::new(Kind::Lost, "blocked");
    script.verdict(1, PublishOutcome::Undecided(fault));
    script.loses_the_connection();
    script.connects();
    script.ends(0, 0);
    assert_eq!(script.again(&second), ["publish 2 y to work"]);
}

#[test]
fn a_cancelled_consumer_leaves_running_tasks_to_be_acknowledged_on_their_channel() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(2),
        ..settings()
    });
    script.fresh(&task("x"));
    script.fresh(&task("y"));
    let cancelled = script.on(Input::ConsumerCancelled("gone".to_owned()));
    assert_eq!(cancelled, ["return 2", "warning: gone", "consume on new"]);
    script.channel = 2;
    assert_eq!(script.on(Input::Consuming), ["consuming"]);
    assert_eq!(script.ends(0, 0), ["done x", "ack 1"]);
}

/// From RabbitMQ 4.3 the broker takes a task away that it waits for too long.
#[test]
fn a_task_that_the_broker_takes_away_and_delivers_again_goes_on() {
    let original = task("x");
    let mut uncounted = original.clone();
    uncounted.properties = uncounted
        .properties
        .with_header("x-acquired-count", "1".to_owned());
    for again in [&original, &uncounted] {
        let mut script = Script::new(slots(2));
        script.fresh(&original);
        script.on(Input::ConsumerCancelled("too long".to_owned()));
        (script.channel, script.tag) = (2, 6);
        script.on(Input::Consuming);
        assert_eq!(script.again(again), ["ack 1"], "of the old channel");
        assert_eq!(script.ends(0, 0), ["done x", "ack 7"]);
    }
}

/// As it does so, the worker cancels its consumer itself, and hears nothing of it.
#[test]
fn a_task_that_comes_back_over_the_same_channel_goes_on() {
    let mut script = Script::new(slots(2));
    let task = task("x");
    assert_eq!(script.fresh(&task), ["start x in 0"]);
    assert_eq!(script.again(&task), ["ack 1"]);
    assert_eq!(script.ends(0, 0), ["done x", "ack 2"]);
}

#[test]
fn what_no_further_try_can_change_ends_the_worker() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    let fault = Fault::new(Kind::Refused, "no");
    assert!(script.on(Input::ConnectionLost(fault)).is_empty());
    let ended = script.ends(0, 0);
    let end = "end failed: no; 1 finished task could not be acknowledged and will run again";
    assert_eq!(ended, ["done x", DONE_BUT, end]);
}

#[test]
fn a_last_acknowledgement_that_fails_is_no_clean_end() {
    let mut script = Script::new(settings());
    script.fresh(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    script
        .worker
        .handle(script.now, Input::Finished(0, ExitStatus::Exit(0).into()));
    while !matches!(script.worker.poll().unwrap(), Action::Acknowledge(_)) {}
    let end = "end failed: 1 finished task could not be acknowledged and will run again";
    assert_eq!(script.on(Input::NotAcknowledged(1))[1..], [end]);
}

/// Whatever another consumer received would be lost.
#[test]
fn without_acknowledgements_no_task_is_expected_back() {
    let mut settings = settings();
    (settings.ack, settings.exit.max_tasks) = (Ack::Auto, std::num::NonZeroU64::new(1));
    let mut script = Script::new(settings);
    script.fresh(&task("x"));
    script.loses_the_connection();
    script.connects();
    script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    script.on(Input::ConsumerStopped);
    assert_eq!(script.on(Input::Release(HoldCause::HostBusy)), ["resumed"]);
}
