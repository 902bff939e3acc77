//! Lost connections and consumers cancelled by the broker.

use super::super::testing::{task, task_without_id};
use super::*;
use wq_queue::task::headers::{DELIVERY_COUNT, redeliveries};

const UNACKED_WARNING: &str = "warning: done";

#[test]
fn a_running_task_survives_a_reconnect_and_its_redelivery_is_acknowledged() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    assert_eq!(
        script.disconnect(),
        ["disconnected", "warning: cut", "connect"]
    );
    script.connect();
    assert!(script.redeliver(&task).is_empty(), "it runs already");
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
}

/// Merging every redelivery would let the queue's count reach its limit, at which the queue discards the task.
#[test]
fn a_running_task_is_replaced_by_a_copy_before_lost_connections_use_up_its_deliveries() {
    for task in [task("x"), task_without_id("x")] {
        let mut script = Script::new(settings());
        script.deliver(&task);
        let mut lose_connection = |count: &str| {
            script.disconnect();
            script.connect();
            let properties = task.properties.clone();
            let counted = task.with(properties.with_header(DELIVERY_COUNT, count.to_owned()));
            let delivery = script.delivery(&counted, true);
            script.worker.handle(script.now, delivery);
            script.worker.poll()
        };

        assert!(lose_connection("9").is_none());
        let Some(WorkerAction::Publish(copy)) = lose_connection("10") else {
            panic!("no copy");
        };
        assert_eq!(redeliveries(&copy.payload, false), 1);

        assert_eq!(script.confirmed(1), ["ack 1"]);
        assert!(script.deliver(&copy.payload).is_empty(), "it runs already");
    }
}

#[test]
fn without_a_limit_on_redeliveries_a_task_is_still_copied_before_its_queue_discards_it() {
    let mut script = Script::new(Settings {
        max_redeliveries: 0,
        ..settings()
    });
    let task = task("x");
    let properties = task.properties.clone();
    let counted = task.with(properties.with_header(DELIVERY_COUNT, "10".to_owned()));

    let steps = script.redeliver(&counted);
    assert!(
        steps.iter().any(|step| step.starts_with("publish")),
        "{steps:?}"
    );
    assert_eq!(script.confirmed(1), ["ack 1"]);
}

#[test]
fn a_task_finished_while_disconnected_does_not_run_again() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    script.disconnect();
    assert_eq!(script.finish(0, 0), ["done x", UNACKED_WARNING]);
    script.connect();
    assert_eq!(script.redeliver(&task), ["skipped x", "ack 1"]);
    // Only the first redelivery is skipped.
    assert_eq!(script.redeliver(&task), ["publish 1 x to work"]);
}

/// A killed broker may forget which messages it had delivered.
#[test]
fn a_redelivery_is_recognised_without_the_redelivered_flag() {
    let mut script = Script::new(slots(3));
    let running = task("x");
    let done = task("y");
    script.deliver(&running);
    script.deliver(&done);
    script.disconnect();
    script.finish(1, 0);
    script.connect();
    assert!(script.deliver(&running).is_empty());
    assert_eq!(script.deliver(&done)[0], "skipped y");
    assert_eq!(script.deliver(&task_without_id("x")), ["start x in 1"]);
}

#[test]
fn an_acknowledgement_may_be_lost_with_its_connection() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
    script.disconnect();
    script.connect();
    assert_eq!(script.redeliver(&task), ["skipped x", "ack 1"]);
}

/// Another worker may have run the real redelivery, so an identical message may be a separate task.
#[test]
fn identical_tasks_without_ids_are_never_skipped() {
    let mut script = Script::new(slots(2));
    let equal = task_without_id("x");
    script.deliver(&equal);
    script.disconnect();
    script.finish(0, 0);
    script.connect();
    assert_eq!(script.redeliver(&equal), ["publish 1 x to work"]);
    // A redelivery is not merged with an identical running task, but waits for it to finish,
    // because the two may be the same task.
    let mut script = Script::new(slots(2));
    script.deliver(&equal);
    script.disconnect();
    script.connect();
    assert!(script.redeliver(&equal).is_empty());
    assert!(script.wait(1.0).is_empty());
    assert_eq!(script.finish(0, 0), ["done x", UNACKED_WARNING]);
    assert_eq!(script.wait(1.0), ["publish 1 x to work"]);
}

/// A killed broker has lost the redelivered flags. The long task is redelivered only after the
/// short one has finished.
#[test]
fn a_long_task_redelivered_late_without_the_flag_runs_once() {
    let mut script = Script::new(slots(2));
    let short = task("x");
    let long = task("y");
    script.deliver(&short);
    script.deliver(&long);
    script.disconnect();
    script.connect();
    script.deliver(&short);
    script.advance_clock(3600.0);
    assert_eq!(script.finish(0, 0)[0], "done x");
    assert!(script.deliver(&long).is_empty());
}

/// The broker and the worker cancel the consumer at the same time.
#[test]
fn a_late_cancel_reply_does_not_affect_the_next_consumer() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.finish(0, 1);
    assert_eq!(script.wait(0.25), ["cancel"]);
    let cancelled = script.on(Input::ConsumerCancelled("gone".to_owned()));
    assert_eq!(cancelled, ["warning: gone", "consume on new"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert_eq!(script.on(Input::Consuming), ["consuming"]);
}

#[test]
fn a_task_that_fails_while_disconnected_publishes_no_retry() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.disconnect();
    assert_eq!(script.finish(0, 1), ["failed x", "warning: failed"]);
}

#[test]
fn a_settlement_survives_a_reconnect_and_acknowledges_the_redelivery() {
    let mut script = Script::new(settings());
    let task = task("x");
    script.deliver(&task);
    script.finish(0, 1);
    script.disconnect();
    script.connect();
    assert!(script.redeliver(&task).is_empty());
    assert_eq!(script.confirmed(1), ["retried x", "ack 1"]);
}

#[test]
fn a_disconnect_withdraws_the_settlement_of_a_task_without_id() {
    let mut script = Script::new(settings());
    script.deliver(&task_without_id("x"));
    script.finish(0, 1);
    assert_eq!(script.disconnect()[0], "withdraw 1");
    let withdrawn = script.publish_outcome(1, PublishOutcome::Withdrawn);
    assert_eq!(withdrawn, ["warning: failed"]);
    script.connect();
    assert_eq!(
        script.redeliver(&task_without_id("x")),
        ["publish 2 x to work"]
    );
}

#[test]
fn a_disconnect_discards_prefetched_tasks() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    let running = task("x");
    let waiting = task("y");
    script.deliver(&running);
    script.deliver(&waiting);
    script.disconnect();
    script.finish(0, 0);
    script.connect();
    assert_eq!(script.redeliver(&waiting), ["publish 1 y to work"]);
}

#[test]
fn an_uncounted_task_does_not_block_its_next_redelivery() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    let first = task("x");
    let second = task("y");
    script.deliver(&first);
    script.redeliver(&second);
    let fault = Fault::new(Kind::Lost, "blocked");
    script.publish_outcome(1, PublishOutcome::Undecided(fault));
    script.disconnect();
    script.connect();
    script.finish(0, 0);
    assert_eq!(script.redeliver(&second), ["publish 2 y to work"]);
}

#[test]
fn a_cancelled_consumer_leaves_running_tasks_to_be_acknowledged_on_their_channel() {
    let mut script = Script::new(Settings {
        prefetch: prefetch(2),
        ..settings()
    });
    script.deliver(&task("x"));
    script.deliver(&task("y"));
    let cancelled = script.on(Input::ConsumerCancelled("gone".to_owned()));
    assert_eq!(cancelled, ["return 2", "warning: gone", "consume on new"]);
    script.channel = 2;
    assert_eq!(script.on(Input::Consuming), ["consuming"]);
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
}

/// Since 4.3, RabbitMQ revokes a delivery whose acknowledgement times out.
#[test]
fn a_revoked_and_redelivered_task_keeps_running() {
    let original = task("x");
    let mut uncounted = original.clone();
    uncounted.properties = uncounted
        .properties
        .with_header("x-acquired-count", "1".to_owned());
    for redelivery in [&original, &uncounted] {
        let mut script = Script::new(slots(2));
        script.deliver(&original);
        script.on(Input::ConsumerCancelled("too long".to_owned()));
        script.channel = 2;
        script.tag = 6;
        script.on(Input::Consuming);
        assert_eq!(
            script.redeliver(redelivery),
            ["ack 1"],
            "of the old channel"
        );
        assert_eq!(script.finish(0, 0), ["done x", "ack 7"]);
    }
}

/// The worker misses the revocation if it cancels its own consumer at the same time.
#[test]
fn a_task_redelivered_on_the_same_channel_keeps_running() {
    let mut script = Script::new(slots(2));
    let task = task("x");
    assert_eq!(script.deliver(&task), ["start x in 0"]);
    assert_eq!(script.redeliver(&task), ["ack 1"]);
    assert_eq!(script.finish(0, 0), ["done x", "ack 2"]);
}

#[test]
fn a_permanent_connection_error_stops_the_worker() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    let fault = Fault::new(Kind::Refused, "no");
    assert!(script.on(Input::ConnectionLost(fault)).is_empty());
    let ended = script.finish(0, 0);
    let end = "end failed: no; 1 finished task could not be acknowledged and will run again";
    assert_eq!(ended, ["done x", UNACKED_WARNING, end]);
}

#[test]
fn a_failed_final_acknowledgement_makes_the_exit_an_error() {
    let mut script = Script::new(settings());
    script.deliver(&task("x"));
    script.on(Input::Signal);
    script.on(Input::ConsumerStopped);
    script
        .worker
        .handle(script.now, Input::Finished(0, ExitStatus::Exit(0).into()));
    while !matches!(script.worker.poll().unwrap(), WorkerAction::Acknowledge(_)) {}
    let end = "end failed: 1 finished task could not be acknowledged and will run again";
    assert_eq!(script.on(Input::NotAcknowledged(1))[1..], [end]);
}

/// With `--ack auto`, any task delivered to a new consumer would be lost.
#[test]
fn auto_ack_expects_no_redelivery() {
    let mut settings = settings();
    settings.ack = Ack::Auto;
    settings.exit.max_tasks = std::num::NonZeroU64::new(1);
    let mut script = Script::new(settings);
    script.deliver(&task("x"));
    script.disconnect();
    script.connect();
    script.on(Input::Hold(HoldCause::HostBusy, "busy".to_owned()));
    script.on(Input::ConsumerStopped);
    assert_eq!(script.on(Input::EndHold(HoldCause::HostBusy)), ["resumed"]);
}
