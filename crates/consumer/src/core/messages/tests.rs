use super::super::testing::{moment, settings, task, task_with_reply_to};
use super::*;
use std::collections::BTreeSet;
use std::time::{Duration, UNIX_EPOCH};
use wq_slots::Outcome;

fn failed() -> AttemptReport {
    let outcome = Outcome {
        stderr: b"oops \xff".to_vec(),
        result: b"out".to_vec(),
        ..Outcome::from(ExitStatus::Exit(3))
    };
    let now = UNIX_EPOCH + Duration::from_millis(1_000_070);
    AttemptReport::of(outcome, Duration::from_millis(70), now)
}

fn names(task: &Task) -> Vec<&str> {
    let names = task.properties.headers().map(|(name, _)| name);
    names.collect()
}

#[test]
fn a_dead_letter_records_the_failure() {
    let dead = dead_letter(&settings(), &task("x"), &failed(), moment().wall);
    assert_eq!(names(&dead).len(), 6);
    assert!(names(&fresh_copy(&task("x"))).is_empty());
    assert_eq!(dead.body, "x");
    let header = |name| dead.properties.header(name);
    assert_eq!(header(ERROR).as_deref(), Some("exit code 3"));
    assert_eq!(header(STDERR).as_deref(), Some("oops \u{fffd}"));
    assert_eq!(header(ATTEMPTS).as_deref(), Some("1"));
}

/// A broken host that probes with a task must not hide that the task kills the healthy ones.
#[test]
fn a_failure_that_uses_no_retry_keeps_the_redeliveries() {
    let job = DeliveredTask::new(with_redeliveries(&task("x"), 7), false);
    let after = |disposition| {
        let settlement = Settlement {
            disposition,
            ..Settlement::default()
        };
        let (_, copy) = next(&settings(), &job, &settlement, moment().wall);
        redeliveries(&copy, false)
    };
    assert_eq!(after(Disposition::FreeRetry), 7);
    assert_eq!(after(Disposition::Retry(Duration::from_secs(1))), 0);
}

fn result_of(disposition: Disposition, report: AttemptReport, is_reduced: bool) -> Task {
    let of = Settlement {
        disposition,
        report,
        is_reduced,
        ..Settlement::default()
    };
    result(&settings(), &task_with_reply_to("x"), &of, moment().wall)
}

#[test]
fn a_result_records_the_outcome() {
    let result = result_of(Disposition::DeadLetter, failed(), false);
    assert_eq!(result.body, "out");
    let header = |name| result.properties.header(name);
    assert_eq!(header("task-outcome").as_deref(), Some("dead-lettered"));
    assert_eq!(header("task-exit-code").as_deref(), Some("3"));
    assert_eq!(header("task-duration-ms").as_deref(), Some("70"));
    let started = header(STARTED_AT);
    assert_eq!(started.as_deref(), Some("1000000"));
    let short = result_of(Disposition::DeadLetter, failed(), true);
    assert!(short.body.is_empty());
    let marked = short.properties.header("task-truncated");
    assert_eq!(marked.as_deref(), Some("true"));
    assert_eq!(short.properties.header(STDERR), None);
}

#[test]
fn a_start_time_before_the_epoch_is_clamped() {
    let outcome = Outcome::from(ExitStatus::Exit(0));
    let report = AttemptReport::of(outcome, Duration::from_secs(9), UNIX_EPOCH);
    let result = result_of(Disposition::Done, report, false);
    let started = result.properties.header(STARTED_AT);
    assert_eq!(started.as_deref(), Some("0"));
}

/// Results can be tasks for other workers. Identical results that shared an ID would count as one
/// dead letter.
#[test]
fn results_have_unique_ids() {
    let other = Settings {
        host: "other".to_owned(),
        ..settings()
    };
    let x = task("x");
    let y = task("y");
    let now = moment().wall;
    let ids = BTreeSet::from([
        unique_id(&settings(), &x, 1, now),
        unique_id(&settings(), &x, 2, now),
        unique_id(&settings(), &y, 1, now),
        unique_id(&other, &x, 1, now),
    ]);
    assert_eq!(ids.len(), 4, "{ids:?}");
}

#[test]
fn a_released_task_keeps_its_expiration() {
    let mut task = task("x");
    task.properties = task.properties.with_expiration(7000);
    let copy = released(&task);
    assert_eq!(copy.properties, task.properties);
}
