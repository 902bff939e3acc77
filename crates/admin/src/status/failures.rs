//! Shows the failed attempts in `worker status`. A task's retry waits behind all other tasks, so without these lines a
//! failure would become visible, as a dead letter, only at the end of a long job.

use super::columns::compact;
use super::task_table::task_label;
use super::view::View;
use std::time::Duration;
use wq_base::escape;
use wq_base::output::without_middle;
use wq_observer::observe::Count;
use wq_observer::requests::FailedAttempt;

/// Returns a line with the number of failed attempts, and two lines for each of the latest `max_errors` failures.
/// Returns no lines if no failure is known.
pub(crate) fn failure_lines(view: &View, max_errors: usize, width: usize) -> Vec<String> {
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

/// Produces the lines about failed attempts when `worker status --watch` writes to a pipe or a file. A line is produced
/// whenever the number of failures or the latest failure differs from the previous line. That can happen without a new
/// failure, when it corrects an inexact line.
#[derive(Default)]
pub(crate) struct FailureLog {
    /// What the previous line showed: the number of failed attempts, and the task ID and attempt number of the latest.
    logged: Option<(Count, Option<(String, u64)>)>,
}

impl FailureLog {
    /// Returns a line with the number of `failed` attempts and the `latest` error. Returns `None` if nothing has
    /// failed, or if nothing has changed since the previous line.
    pub(crate) fn line(&mut self, failed: Count, latest: Option<&FailedAttempt>) -> Option<String> {
        let facts = Some((
            failed,
            latest.map(|failure| (failure.id.clone(), failure.attempt)),
        ));
        if failed.minimum() == 0 || facts == self.logged {
            return None;
        }
        self.logged = facts;

        let count = format!("failed attempts {failed}");
        Some(match latest {
            Some(failure) => format!(
                "{count}; {}: {}",
                heading(failure),
                escape(failure.error.as_bytes())
            ),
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
