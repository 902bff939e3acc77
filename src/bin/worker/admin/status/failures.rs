//! The failed attempts in a status. Their retries wait behind all other tasks, so no other figure
//! shows them until the end of a long job.

use super::columns::{compact, without_middle};
use super::task_table::task_label;
use super::view::View;
use crate::observe::Count;
use crate::requests::FailedAttempt;
use std::time::Duration;
use work_queue::base::escape;

/// The number of failed attempts, and two lines for each of the latest `max_errors`. There are no
/// lines while nothing is known to have failed.
pub fn failure_lines(view: &View, max_errors: usize, width: usize) -> Vec<String> {
    let failed = view.seen.failed();
    if failed.minimum() == 0 {
        return Vec::new();
    }
    let mut lines = vec![format!("failed attempts {failed}")];
    for failure in view.seen.latest_failures().iter().take(max_errors) {
        let error = escape(failure.error.as_bytes());
        for (indent, text) in [("  ", heading(failure)), ("    ", error)] {
            let text = without_middle(&text, width.saturating_sub(indent.len()));
            lines.push(format!("{indent}{text}"));
        }
    }
    lines
}

/// The lines about failures in a log. One snapshot may have an inexact count, or a later failure in the
/// wrong place, so a line follows every change and not only a new failure.
#[derive(Default)]
pub struct FailureLog {
    /// The count, and the task and attempt of the latest failure.
    logged: Option<(Count, Option<(String, u64)>)>,
}

impl FailureLog {
    /// The number of failed attempts and the latest error, unless the previous line had the same.
    pub fn line(&mut self, failed: Count, latest: Option<&FailedAttempt>) -> Option<String> {
        let facts = Some((failed, latest.map(|it| (it.id.clone(), it.attempt))));
        if failed.minimum() == 0 || facts == self.logged {
            return None;
        }
        self.logged = facts;
        let count = format!("failed attempts {failed}");
        Some(match latest {
            Some(it) => format!("{count}; {}: {}", heading(it), escape(it.error.as_bytes())),
            None => count,
        })
    }
}

fn heading(failure: &FailedAttempt) -> String {
    let FailedAttempt { host, attempt, .. } = failure;
    let age = compact(Duration::from_millis(failure.age_ms));
    let task = task_label(&failure.body);
    escape(format!("{age} ago on {host}: {task} (#{attempt})").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_corrected_but_not_repeated() {
        let mut log = FailureLog::default();
        let mut line = |failed, task: &str| {
            let latest = FailedAttempt {
                id: task.to_owned(),
                ..FailedAttempt::default()
            };
            log.line(failed, Some(&latest)).unwrap_or_default()
        };
        assert_eq!(line(Count::Exactly(0), "a"), "");
        assert!(line(Count::AtLeast(2), "a").starts_with("failed attempts 2+; "));
        assert!(line(Count::Exactly(2), "a").starts_with("failed attempts 2; "));
        assert!(line(Count::Exactly(2), "b").starts_with("failed attempts 2; "));
        assert_eq!(line(Count::Exactly(2), "b"), "");
    }
}
