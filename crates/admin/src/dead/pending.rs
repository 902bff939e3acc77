//! The failures that only the history shows, because their retries wait at the end of the work queue, and the causes of
//! final failures for a command that must not hold the dead letters.

use super::cause::Cause;
use super::grouping::{CauseSummary, Group, Grouping};
use super::overview;
use crate::config::Config;
use crate::history_view::{awaiting_retry, latest_failures};
use wq_base::group::{group_line, task_noun};
use wq_base::output::Report;
use wq_base::terms::TASK;
use wq_base::{counted, terms};
use wq_observer::observe::{Observer, Snapshot};
use wq_queue::history::Outcome;
use wq_queue::task::{Batches, line};

/// Returns why the tasks that wait for a retry have failed, the most frequent cause first. Returns `None` if the history
/// cannot be read. With `lists`, only the tasks of the job's latest list count.
pub fn retry_causes(config: &Config, lists: Option<Batches>) -> Option<Vec<CauseSummary>> {
    recorded_causes(config, lists, Outcome::Failed)
}

/// Prints why `count` inputs of a job have failed for good. `hint` is the command line that lists them. The dead letters
/// are not read, because that would hold up `worker wait`.
pub fn note_causes(config: &Config, count: u64, hint: &str, report: &Report) {
    let causes = recorded_causes(config, config.lists.clone(), Outcome::Dead).unwrap_or_default();
    let recorded: u64 = causes.iter().map(|cause| cause.count).sum();

    let mut heading = format!("{} with no retries left", count_failed(count, config));
    if recorded > count {
        heading = format!(
            "{heading}, and {} replayed or dropped since",
            recorded - count
        );
    }
    report.note(&format!("{heading}:"));
    overview::print(&causes, config, hint, report);
}

fn count_failed(count: u64, config: &Config) -> String {
    counted(count, &format!("failed {}", task_noun(config.has_groups)))
}

/// Groups the tasks whose latest attempt in the history has this `outcome`.
fn recorded_causes(
    config: &Config,
    lists: Option<Batches>,
    outcome: Outcome,
) -> Option<Vec<CauseSummary>> {
    let failures = latest_failures(config, lists, outcome, |header, attempt| {
        let error = attempt.error.as_deref().unwrap_or_default();
        let stderr = attempt.stderr.as_deref().unwrap_or_default();
        let body = attempt.body.as_bytes();
        let example = if config.has_groups {
            group_line(body)
        } else {
            line(body)
        };

        Group::new(
            Cause::new(error, stderr, body, &attempt.id),
            Some(header.alias.as_ref().unwrap_or(&header.host).clone()),
            example,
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

/// Prints the number of dead `letters`, and why other tasks wait for a retry.
pub(super) fn note_totals(config: &Config, letters: u32, report: &Report) {
    let remaining = observe_remaining(config, letters, report);

    if !terms::is_job() {
        let total = counted(letters.into(), "dead letter");
        report.note(&format!("{total} in queue `{}`", config.dead_letters));
    } else if letters > 0 || remaining.is_none() {
        // A total of 0 would seem to contradict the failures that follow it.
        let total = count_failed(letters.into(), config);
        report.note(&format!(
            "{total} in job {} with no retries left",
            config.queue.name
        ));
    }

    if let Some(snapshot) = remaining {
        note_remaining(config, &snapshot, letters, report);
    }
}

/// Like [`note_totals`], without the number of dead letters.
pub(super) fn note_pending_retries(config: &Config, letters: u32, report: &Report) {
    if let Some(snapshot) = observe_remaining(config, letters, report) {
        note_remaining(config, &snapshot, letters, report);
    }
}

/// Returns the state of the queue, if it has remaining tasks that deserve a note beside this many dead `letters`.
fn observe_remaining(config: &Config, letters: u32, report: &Report) -> Option<Snapshot> {
    // For a plain queue, the note only explains why there is nothing to show.
    if report.is_quiet() || (letters > 0 && !terms::is_job()) {
        return None;
    }
    try_snapshot(config).filter(|snapshot| snapshot.remaining() > 0)
}

/// Prints the errors of the remaining tasks that wait for a retry, or says where to find them.
fn note_remaining(config: &Config, snapshot: &Snapshot, letters: u32, report: &Report) {
    let hint = config.queue.name.hint("worker", "history list --failed");
    if terms::is_job() && note_retry_causes(config, &hint, report) {
        return;
    }

    let failed = snapshot.total(|worker| worker.failed);
    if failed > 0 && letters == 0 {
        let reason = format!("{} may still be retried", counted(failed, "failed attempt"));
        refer_to_status(&reason, config, report);
        return;
    }

    // A worker's failure count is lost when the worker exits, so consult the history, which outlasts the workers.
    let retrying = awaiting_retry(config, config.lists.clone()).min(snapshot.remaining());
    if retrying > 0 {
        note_awaiting_retry(retrying, TASK.as_str(), &hint, report);
        return;
    }

    if letters > 0 {
        return;
    }

    if terms::is_job() {
        report.note(&format!(
            "no input of job {} has failed for good so far",
            config.queue.name
        ));
    } else {
        refer_to_status(
            "a failed task becomes a dead letter only after its last retry",
            config,
            report,
        );
    }
}

/// Prints why the inputs of a job wait for a retry, and returns whether any do. `hint` is the command line that lists
/// all errors.
pub fn note_retry_causes(config: &Config, hint: &str, report: &Report) -> bool {
    let causes = retry_causes(config, config.lists.clone()).unwrap_or_default();
    if causes.is_empty() {
        return false;
    }

    let count = causes.iter().map(|cause| cause.count).sum();
    report.note(&format!(
        "{}:",
        describe_waiting(count, task_noun(config.has_groups))
    ));
    overview::print(&causes, config, hint, report);
    true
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
    report.note(&format!(
        "{}; to see the errors:",
        describe_waiting(count, noun)
    ));
    report.line_on_stderr(&format!("  {hint}"));
}

fn describe_waiting(count: u64, noun: &str) -> String {
    let verbs = if count == 1 {
        "has failed and waits"
    } else {
        "have failed and wait"
    };
    format!("{} {verbs} for a retry", counted(count, noun))
}
