//! The tasks that have failed and are no dead letters yet, because their retries wait at the end of the work queue.

use super::cause::Cause;
use super::grouping::{CauseSummary, Group, Grouping};
use crate::admin::config::Config;
use crate::admin::history_view::{awaiting_retry, latest_failures};
use wq_base::output::Report;
use wq_base::terms::{TASK, Term};
use wq_base::{counted, terms};
use wq_observer::observe::{Observer, Snapshot};
use wq_queue::task::Batches;

/// Returns why the tasks that wait for a retry have failed, the most frequent cause first. Returns `None` if the history
/// cannot be read. With `lists`, only the tasks of the job's latest list count.
pub fn retry_causes(config: &Config, lists: Option<Batches>) -> Option<Vec<CauseSummary>> {
    let failures = latest_failures(config, lists, |header, attempt| {
        let error = attempt.error.as_deref().unwrap_or_default();
        let stderr = attempt.stderr.as_deref().unwrap_or_default();
        let body = attempt.body.as_bytes();
        Group::new(
            Cause::new(error, stderr, body, &attempt.id),
            Some(header.alias.as_ref().unwrap_or(&header.host).clone()),
            body,
        )
    })?;

    let mut grouping = Grouping::default();
    for failure in failures {
        grouping.add(failure);
    }
    Some(
        grouping
            .finish()
            .into_iter()
            .map(Group::into_summary)
            .collect(),
    )
}

/// Prints a note on where to find the errors of tasks that may be waiting for a retry, beside the given number of dead
/// `letters`. Prints nothing if no task remains, or if the queue cannot be observed.
pub(super) fn note_pending_retries(config: &Config, letters: u32, report: &Report) {
    // For a plain queue, the note only explains why there is nothing to show.
    if report.is_quiet() || (letters > 0 && !terms::is_job()) {
        return;
    }

    let Some(snapshot) = try_snapshot(config) else {
        return;
    };
    if snapshot.remaining() == 0 {
        return;
    }

    let failed = snapshot.total(|worker| worker.failed);
    if failed > 0 && letters == 0 {
        let reason = format!("{} may still be retried", counted(failed, "failed attempt"));
        refer_to_status(&reason, config, report);
        return;
    }

    // A worker's failure count is lost when the worker exits, so consult the history, which outlasts the workers.
    let retrying = awaiting_retry(config, None).min(snapshot.remaining());
    if retrying > 0 {
        let hint = config.queue.name.hint("worker", "history list --failed");
        note_awaiting_retry(retrying, TASK.as_str(), &hint, report);
        return;
    }

    if letters > 0 {
        return;
    }

    let final_failure = Term(
        "a failed task becomes a dead letter",
        "an input counts as failed",
    );
    let reason = format!("{final_failure} only after its last retry");
    refer_to_status(&reason, config, report);
}

/// Observes the queue over a new connection, without retries. Returns `None` on any error.
fn try_snapshot(config: &Config) -> Option<Snapshot> {
    let connector = config.connector.without_retries();
    let mut connection = connector.connect().ok()?;
    let snapshot = Observer::new(&config.job_queues(), &connector).snapshot(&mut connection);
    let _ = connection.close();
    snapshot.ok()
}

/// Prints the `reason` why there are no dead letters yet, and where to find the errors.
fn refer_to_status(reason: &str, config: &Config, report: &Report) {
    let status = config.queue.name.hint("worker", "status");
    report.note(&format!("{reason}; `{status}` shows the latest errors"));
}

/// Prints a note that `count` tasks wait for a retry. `noun` is the word for a task, and `hint` is the command line
/// that lists the errors.
pub fn note_awaiting_retry(count: u64, noun: &str, hint: &str, report: &Report) {
    let verbs = if count == 1 {
        "has failed and waits"
    } else {
        "have failed and wait"
    };
    let tasks = counted(count, noun);

    report.note(&format!("{tasks} {verbs} for a retry; to see the errors:"));
    report.line_on_stderr(&format!("  {hint}"));
}
