//! Batching of results.

use super::super::testing::task_with_reply_to;
use super::*;

const RESULTS: [&str; 3] = [
    "publish 1  to reply",
    "publish 2  to reply",
    "publish 3  to reply",
];

/// A worker with two busy slots, prefetched tasks and one pending result. A batch is full at three
/// results: half of the six deliveries by which the prefetch exceeds the slots.
fn busy() -> Script {
    let mut script = with_tasks(&["a", "b", "c", "d", "e"]);
    assert_eq!(script.finish(0, 0), ["done a", "start c in 0"]);
    script
}

fn with_tasks(bodies: &[&str]) -> Script {
    let mut script = Script::new(Settings {
        prefetch: prefetch(8),
        ..slots(2)
    });
    for body in bodies {
        script.deliver(&task_with_reply_to(body));
    }
    script
}

#[test]
fn a_partial_batch_is_published_after_a_short_delay() {
    let mut script = busy();
    let (waited, actions) = script.wait_for_timer();
    assert_eq!((waited.as_millis(), actions), (80, vec![RESULTS[0].into()]));
    assert!(script.confirmed(1).is_empty());
    let (waited, actions) = script.wait_for_timer();
    assert_eq!((waited.as_millis(), actions), (20, vec!["ack 1".into()]));
}

#[test]
fn a_full_batch_is_published_immediately() {
    let mut script = busy();
    assert_eq!(script.finish(0, 0), ["done c", "start d in 0"]);
    let mut actions = script.finish(1, 0);
    let results = actions.split_off(2);
    assert_eq!(actions, ["done b", "start e in 1"]);
    assert_eq!(results, RESULTS);
}

/// Batching would delay the result of every short task while a long task runs in another slot.
#[test]
fn results_are_published_immediately_if_a_slot_is_free() {
    let mut script = with_tasks(&["a", "b", "c"]);
    assert_eq!(script.finish(0, 0), ["done a", "start c in 0"]);
    assert_eq!(script.finish(0, 0), ["done c", RESULTS[0], RESULTS[1]]);
    script.deliver(&task_with_reply_to("d"));
    assert_eq!(script.finish(0, 0), ["done d", RESULTS[2]]);
}

#[test]
fn a_draining_worker_does_not_batch_results() {
    let mut script = busy();
    assert_eq!(
        script.on(Input::Signal),
        ["draining 2", RESULTS[0], "cancel"],
        "the broker's answer is not waited for"
    );
    assert_eq!(script.finish(0, 0), ["done c", RESULTS[1], "start d in 0"]);
}

/// The publisher has a connection of its own.
#[test]
fn results_are_published_while_the_consumer_is_disconnected() {
    let mut script = busy();
    script.disconnect();
    let (_, actions) = script.wait_for_timer();
    assert_eq!(actions, [RESULTS[0]]);
}
