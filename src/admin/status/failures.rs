//! The failed attempts in a status. Their retries wait behind all other tasks, so no other figure
//! shows them until the end of a long job.

use super::columns::{compact, without_middle};
use super::task_table::task_label;
use super::view::View;
use crate::base::escape;
use crate::control::FailedAttempt;
use std::time::Duration;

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

/// The number of failed attempts and the latest error, on one line.
pub fn failure_log_line(view: &View) -> String {
    let count = format!("failed attempts {}", view.seen.failed());
    match view.seen.latest_failures().first() {
        Some(it) => format!("{count}; {}: {}", heading(it), escape(it.error.as_bytes())),
        None => count,
    }
}

fn heading(failure: &FailedAttempt) -> String {
    let FailedAttempt { host, attempt, .. } = failure;
    let age = compact(Duration::from_millis(failure.age_ms));
    let task = task_label(&failure.body);
    escape(format!("{age} ago on {host}: {task} (#{attempt})").as_bytes())
}
