use super::super::messages;
use super::super::testing::{by_another_program, moment, task};
use super::*;

#[test]
fn a_copy_is_the_same_task_and_a_retry_is_another() {
    let task = task("x");
    let with = |name| task.with(task.properties.clone().with_header(name, "1".to_owned()));
    assert!(is_same_task(&task, &with(messages::REDELIVERIES)));
    assert!(!is_same_task(&task, &with(messages::ATTEMPTS)));
}

const UNNOTICED: Duration = Duration::from_secs(60);

fn known() -> (RecentlyFinished, Instant) {
    (
        RecentlyFinished {
            loss_detection_time: UNNOTICED,
            ..RecentlyFinished::default()
        },
        moment().instant,
    )
}

#[test]
fn each_stands_for_one_redelivery() {
    let (mut known, now) = known();
    let done = task("x");
    known.expect_redelivery(now, &done);
    assert!(!known.take(now, &task("x")), "another id");
    assert!(known.take(now, &done));
    assert!(!known.take(now, &done));
}

#[test]
fn equal_tasks_by_other_programs_are_each_done() {
    let (mut known, now) = known();
    let equal = by_another_program("x");
    known.expect_redelivery(now, &equal);
    known.acked(now, &equal);
    known.disconnected(now);
    assert!(!known.take(now, &equal));
}

#[test]
fn a_retry_or_replay_is_another_task() {
    let (mut known, now) = known();
    let done = task("x");
    known.expect_redelivery(now, &done);
    let with = |name: &str| {
        let mut other = done.clone();
        other.properties = other.properties.with_header(name, "1".into());
        other
    };
    assert!(!known.take(now, &with(messages::ATTEMPTS)));
    assert!(!known.take(now, &with(messages::REPLAYS)));
    assert!(known.take(now, &with("x-delivery-count")));
    known.expect_redelivery(now, &done);
    assert!(known.take(now, &with(messages::REDELIVERIES)), "a copy");
}

#[test]
fn late_acknowledgements_count_only_for_a_while() {
    let (mut known, now) = known();
    let (small, large) = (task("x"), task(&"x".repeat(10_000)));
    known.acked(now, &small);
    known.acked(now, &large);
    assert!(!known.take(now, &small), "the connection stands");
    known.disconnected(now);
    assert!(known.take(now, &small));
    assert!(known.take(now, &large));

    known.acked(now, &small);
    known.disconnected(now + UNNOTICED);
    assert!(!known.take(now + UNNOTICED, &small));
}

#[test]
fn all_is_forgotten_a_while_after_the_connection_is_back() {
    let (mut known, now) = known();
    let hour = Duration::from_secs(3600);
    known.disconnected(now);
    known.expect_redelivery(now, &task("gone"));
    let done = task("x");
    known.expect_redelivery(now, &done);
    let back = now + hour;
    known.connected_at = Some(back);
    assert!(known.take(back + UNNOTICED, &done));
    known.expect_redelivery(back, &done);
    assert!(!known.take(back + UNNOTICED + MAX_QUEUE_TIME, &done));
}

#[test]
fn memory_is_bounded() {
    let (mut known, now) = known();
    let tasks: Vec<Task> = (0..=MAX_EXPECTED).map(|n| task(&n.to_string())).collect();
    for (task, milliseconds) in tasks.iter().zip(0..) {
        known.expect_redelivery(now + Duration::from_millis(milliseconds), task);
    }
    assert_eq!(known.expected.len(), MAX_EXPECTED);
    assert!(!known.take(now, &tasks[0]), "the oldest");
    assert!(known.take(now, &tasks[1]));
}
