//! Pausing while the host is busy.

use super::super::testing::task;
use super::*;
use wq_queue::task::headers;

fn with_three_tasks() -> Script {
    let mut script = Script::new(Settings {
        prefetch: prefetch(3),
        ..settings()
    });
    for name in ["x", "y", "z"] {
        script.deliver(&task(name));
    }
    script
}

/// The warning, logged once, that the broker refuses copies.
const UNCOUNTED_WARNING: &str =
    "warning: cannot count redeliveries or release prefetched tasks to other workers";

fn busy() -> Input {
    Input::Hold(HoldCause::HostBusy, "busy".to_owned())
}

#[test]
fn prefetched_tasks_are_released_as_uncounted_copies() {
    let mut script = with_three_tasks();
    assert_eq!(script.on(busy()), ["paused: busy", "cancel"]);
    assert!(script.on(busy()).is_empty());
    assert_eq!(
        script.on(Input::ConsumerStopped),
        ["publish 1 y to work", "publish 2 z to work"]
    );
    // The running task continues and is acknowledged immediately.
    assert_eq!(script.finish(0, 0), ["done x", "ack 1"]);
    // Each copy is confirmed before its original is acknowledged.
    assert_eq!(script.confirmed(2), ["returned z", "ack 3"]);
    assert_eq!(script.confirmed(1), ["returned y", "ack 2"]);
    assert_eq!(
        script.on(Input::EndHold(HoldCause::HostBusy)),
        ["resumed", "consume"]
    );
    assert!(script.on(Input::EndHold(HoldCause::HostBusy)).is_empty());
}

#[test]
fn prefetched_tasks_are_nacked_if_requeue_is_free() {
    let mut script = with_three_tasks();
    script.on(Input::Opened {
        allows_prefetching: true,
        kind: QueueKind::Other,
        requeue_is_free: true,
    });
    script.on(busy());
    let actions = script.on(Input::ConsumerStopped);
    assert_eq!(
        actions,
        ["returned y", "return 2", "returned z", "return 3"]
    );
}

#[test]
fn copies_keep_the_redelivery_count() {
    let mut script = with_three_tasks();
    let mut returned = task("w");
    returned.properties = returned
        .properties
        .with_header(headers::REDELIVERIES, "2".to_owned());
    script.deliver(&returned);
    script.on(busy());
    script.worker.handle(script.now, Input::ConsumerStopped);
    let mut counts = Vec::new();
    while let Some(action) = script.worker.poll() {
        if let WorkerAction::Publish(message) = action {
            let count = message.payload.properties.header(headers::REDELIVERIES);
            counts.push((body(&message.payload), count.unwrap_or_default()));
        }
    }
    counts.sort();
    let expected = [("w", "2"), ("y", ""), ("z", "")];
    assert_eq!(
        counts,
        expected.map(|(name, count)| (name.to_owned(), count.to_owned()))
    );
}

#[test]
fn a_delivery_is_requeued_if_its_copy_cannot_be_published() {
    let mut script = with_three_tasks();
    script.on(busy());
    script.on(Input::ConsumerStopped);
    assert_eq!(
        script.refused(1, body_too_large()),
        [UNCOUNTED_WARNING, "returned y", "return 2"]
    );
    // A resource alarm blocks the second copy.
    assert_eq!(script.wait(2.0), ["withdraw 2"]);
    assert_eq!(
        script.publish_outcome(2, PublishOutcome::Withdrawn),
        ["returned z", "return 3"]
    );
}

#[test]
fn a_brief_pause_keeps_prefetched_tasks() {
    let mut script = with_three_tasks();
    script.on(busy());
    assert_eq!(script.on(Input::EndHold(HoldCause::HostBusy)), ["resumed"]);
    assert_eq!(script.on(Input::ConsumerStopped), ["consume"]);
    script.on(Input::Consuming);
    assert_eq!(script.finish(0, 0)[..2], ["done x", "start y in 0"]);
}

#[test]
fn a_worker_that_reconnects_on_a_busy_host_takes_no_task() {
    let mut script = Script::new(settings());
    script.on(busy());
    script.on(Input::ConsumerStopped);
    assert_eq!(script.disconnect()[0], "disconnected");
    assert_eq!(script.on(Input::Connected), ["consume on new"]);
    assert!(!script.worker.may_consume());
    assert_eq!(script.on(Input::ConsumerWithheld), ["consuming"]);
}

#[test]
fn a_paused_worker_is_not_idle_and_can_be_stopped() {
    let mut settings = settings();
    settings.exit.idle_timeout = Some(Duration::from_secs(1));
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    script.on(busy());
    script.on(Input::ConsumerStopped);
    assert!(script.wait(10.0).is_empty());
    assert_eq!(script.worker.wakes_at(), None);
    assert_eq!(script.on(Input::Signal), ["end signal"]);
}

/// The host becomes busy during the check for an empty queue. The late reply must neither cancel
/// the consumer again nor leave the worker waiting.
#[test]
fn a_worker_paused_during_a_count_request_resumes() {
    let mut settings = settings();
    settings.exit.exit_when_empty = true;
    let mut script = Script::new(settings);
    assert_eq!(script.on(busy()), ["paused: busy", "cancel"]);
    assert!(script.on(Input::ConsumerStopped).is_empty());
    assert!(script.on(ready(0)).is_empty(), "outdated");
    assert_eq!(
        script.on(Input::EndHold(HoldCause::HostBusy)),
        ["resumed", "consume"]
    );
    assert!(script.on(Input::Consuming).is_empty(), "asked a moment ago");
    assert_eq!(script.wait(0.1), ["count"]);
}

/// Each requeue would count as a redelivery and eventually dead-letter the task.
#[test]
fn a_worker_without_publish_permission_keeps_prefetched_tasks() {
    let mut script = with_three_tasks();
    script.on(busy());
    script.on(Input::ConsumerStopped);
    assert_eq!(script.refused(1, no_permission()), [UNCOUNTED_WARNING]);
    assert!(script.refused(2, no_permission()).is_empty());
    assert_eq!(
        script.on(Input::EndHold(HoldCause::HostBusy)),
        ["resumed", "consume"]
    );
    script.on(Input::Consuming);
    assert_eq!(script.finish(0, 0), ["done x", "start y in 0", "ack 1"]);
}
