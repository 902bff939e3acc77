//! Property tests for a task's round trip through retry, dead letter and replay.

mod properties;

use super::messages::{dead_letter, with_failed_attempt, with_redeliveries};
use super::settlement::AttemptReport;
use super::testing::{moment, settings};
use properties::properties;
use proptest::collection::vec;
use proptest::prelude::*;
use std::time::Duration;
use wq_queue::task::{Task, headers};
use wq_slots::{ExitStatus, Outcome};

fn task() -> impl Strategy<Value = Task> {
    (vec(any::<u8>(), 0..2000), properties()).prop_map(|(body, properties)| Task {
        body: body.into(),
        properties,
    })
}

/// Returns the sender's headers, without the headers that the worker or the broker manages.
fn own_headers(task: &Task) -> Vec<(String, String)> {
    let headers = task.properties.headers();
    let own = headers.filter(|(name, _)| !headers::is_ours(name));
    own.filter(|(name, _)| !["cc", "bcc"].contains(&name.to_ascii_lowercase().as_str()))
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

#[test]
fn fuzz_tasks_through_failure_and_replay() {
    wq_fuzz::check(
        &(task(), ".{0,200}", any::<bool>()),
        |(task, reason, redelivered)| {
            let redeliveries = headers::redeliveries(&task, redelivered);
            let report = AttemptReport {
                reason: reason.clone(),
                ..AttemptReport::of(
                    Outcome::from(ExitStatus::Exit(1)),
                    Duration::ZERO,
                    moment().wall,
                )
            };
            let dead = dead_letter(&settings(), &task, &report, moment().wall);
            let copies = [
                with_failed_attempt(&task),
                with_redeliveries(&task, redeliveries),
                headers::replayed(&dead, moment().wall),
                dead,
            ];
            for copy in &copies {
                prop_assert_eq!(&copy.body, &task.body);
                prop_assert_eq!(copy.id(), task.id());
                prop_assert_eq!(copy.properties.priority(), task.properties.priority());
                prop_assert_eq!(copy.properties.timestamp(), task.properties.timestamp());
                prop_assert_eq!(own_headers(copy), own_headers(&task));
                prop_assert!(!copy.line().chars().any(char::is_control));
            }
            let [failed, returned, replayed, dead] = &copies;
            let attempts = headers::count(&task, headers::ATTEMPTS);
            prop_assert_eq!(
                headers::count(failed, headers::ATTEMPTS),
                attempts.saturating_add(1)
            );
            prop_assert_eq!(headers::redeliveries(returned, false), redeliveries);
            prop_assert_eq!(dead.properties.header(headers::ERROR), Some(reason));
            prop_assert_eq!(replayed.properties.header(headers::ERROR), None);
            prop_assert_eq!(headers::count(replayed, headers::ATTEMPTS), 0);
            Ok(())
        },
    );
}
