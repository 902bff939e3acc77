use super::super::testing::{moment, task, task_without_id};
use super::*;
use wq_queue::task::headers;

#[test]
fn a_copy_is_the_same_task_and_a_retry_is_another() {
    let task = task("x");
    let with = |name| task.with(task.properties.clone().with_header(name, "1".to_owned()));
    assert!(is_same_task(&task, &with(headers::REDELIVERIES)));
    assert!(!is_same_task(&task, &with(headers::ATTEMPTS)));
}

const LOSS_DETECTION_TIME: Duration = Duration::from_secs(60);

fn empty_history() -> (RecentlyFinished, Instant) {
    (
        RecentlyFinished {
            loss_detection_time: LOSS_DETECTION_TIME,
            ..RecentlyFinished::default()
        },
        moment().instant,
    )
}

#[test]
fn each_entry_matches_one_redelivery() {
    let (mut finished, now) = empty_history();
    let done = task("x");
    finished.expect_redelivery(now, &done);
    assert!(!finished.remove_if_finished(now, &task("x")), "another id");
    assert!(finished.remove_if_finished(now, &done));
    assert!(!finished.remove_if_finished(now, &done));
}

#[test]
fn tasks_without_ids_never_match() {
    let (mut finished, now) = empty_history();
    let equal = task_without_id("x");
    finished.expect_redelivery(now, &equal);
    finished.acked(now, &equal);
    finished.disconnected(now);
    assert!(!finished.remove_if_finished(now, &equal));
}

#[test]
fn a_retry_or_replay_is_another_task() {
    let (mut finished, now) = empty_history();
    let done = task("x");
    finished.expect_redelivery(now, &done);
    let with = |name: &str| {
        let mut other = done.clone();
        other.properties = other.properties.with_header(name, "1".into());
        other
    };
    assert!(!finished.remove_if_finished(now, &with(headers::ATTEMPTS)));
    assert!(!finished.remove_if_finished(now, &with(headers::REPLAYS)));
    assert!(finished.remove_if_finished(now, &with("x-delivery-count")));
    finished.expect_redelivery(now, &done);
    assert!(
        finished.remove_if_finished(now, &with(headers::REDELIVERIES)),
        "a copy"
    );
}

#[test]
fn only_recent_acknowledgements_are_presumed_lost() {
    let (mut finished, now) = empty_history();
    let small = task("x");
    let large = task(&"x".repeat(10_000));
    finished.acked(now, &small);
    finished.acked(now, &large);
    assert!(
        !finished.remove_if_finished(now, &small),
        "the connection stands"
    );
    finished.disconnected(now);
    assert!(finished.remove_if_finished(now, &small));
    assert!(finished.remove_if_finished(now, &large));

    finished.acked(now, &small);
    finished.disconnected(now + LOSS_DETECTION_TIME);
    assert!(!finished.remove_if_finished(now + LOSS_DETECTION_TIME, &small));
}

#[test]
fn entries_expire_after_reconnecting() {
    let (mut finished, now) = empty_history();
    let hour = Duration::from_secs(3600);
    finished.disconnected(now);
    finished.expect_redelivery(now, &task("gone"));
    let done = task("x");
    finished.expect_redelivery(now, &done);
    let reconnected = now + hour;
    finished.connected_at = Some(reconnected);
    assert!(finished.remove_if_finished(reconnected + LOSS_DETECTION_TIME, &done));
    finished.expect_redelivery(reconnected, &done);
    assert!(
        !finished.remove_if_finished(reconnected + LOSS_DETECTION_TIME + MAX_QUEUE_TIME, &done)
    );
}

#[test]
fn memory_is_bounded() {
    let (mut finished, now) = empty_history();
    let tasks: Vec<Task> = (0..=MAX_EXPECTED).map(|n| task(&n.to_string())).collect();
    for (task, milliseconds) in tasks.iter().zip(0..) {
        finished.expect_redelivery(now + Duration::from_millis(milliseconds), task);
    }
    assert_eq!(finished.expected.len(), MAX_EXPECTED);
    assert!(!finished.remove_if_finished(now, &tasks[0]), "the oldest");
    assert!(finished.remove_if_finished(now, &tasks[1]));
}
