//! Builds the messages that a worker publishes for a task.
//!
//! A task that kills its worker, for example by exhausting memory, would be redelivered for ever.
//! Quorum queues count deliveries, but classic queues only set a flag. So a worker that receives a
//! redelivered task publishes a copy with an incremented count in a header, waits for the confirm,
//! and acknowledges the original. The copy runs when it is delivered in turn.
//!
//! The broker always holds the original, the copy or both, so the task may run twice but is never
//! lost. At the limit it is dead-lettered. A copy is a new message to a quorum queue, so the queue's
//! own delivery limit, which discards silently since RabbitMQ 4.0, is not reached either.

use super::settlement::{AttemptReport, Settlement};
use super::{BreakerMode, Disposition, Settings};
use bytes::Bytes;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::Builder;
use wq_amqp::origin::Origin;
use wq_base::milliseconds;
use wq_queue::queues::Destination;
use wq_queue::task::headers::{
    ATTEMPTS, DEFERRALS, DEFERRED_AT, ERROR, FAILED_AT, FAILURE_ID, HOST, HOST_ALIAS, LOG, Place,
    QUEUE, REDELIVERIES, STARTED_AT, STDERR, attempt, count, redeliveries, with_failure_on,
    without_deferrals, without_placement,
};
use wq_queue::task::{Task, without_body};
use wq_slots::{DeliveredTask, ExitStatus};

/// The name of the header that marks a result whose output is incomplete.
const TRUNCATED: &str = "task-truncated";

/// Builds the message that the worker must publish next for a task, and returns it with its destination. `settlement`
/// says which message that is: the task's result, its retry, its dead letter or another copy of it.
pub(super) fn next(
    settings: &Settings,
    job: &DeliveredTask,
    settlement: &Settlement,
    now: SystemTime,
) -> (Destination, Task) {
    let task = &job.task;

    // `reply` is set only once any copy of the task is confirmed, so the result is the last message.
    if let Some(to) = &settlement.reply {
        return (to.clone(), result(settings, task, settlement, now));
    }

    let dead = || Destination::Dead(settings.dead_letters.clone());
    match settlement.disposition {
        Disposition::Retry(delay) => (
            Destination::Delay(delay),
            mark_failed_here(settings, with_failed_attempt(task)),
        ),
        // The broker has refused the full dead letter, so it is sent again without the headers about the failure.
        Disposition::DeadLetter if settlement.is_reduced => (dead(), reduced_dead_letter(task)),
        Disposition::DeadLetter => {
            let letter = dead_letter(settings, task, &settlement.report, now);
            let id = unique_id(settings, task, settlement.number, now);
            (dead(), with_headers(letter, [(FAILURE_ID, id)]))
        }
        Disposition::CountRedelivery => (
            Destination::Work,
            with_redeliveries(task, redeliveries(task, job.redelivered)),
        ),
        Disposition::Release => (Destination::Work, released(task)),
        Disposition::FreeRetry => (
            Destination::Work,
            mark_failed_here(settings, uncounted_copy(task)),
        ),
        Disposition::Defer { delay } => (
            delay.map_or(Destination::Work, Destination::Delay),
            deferred(task, now),
        ),
        // This is `Requeue`. The remaining dispositions publish no copy.
        _ => (Destination::Work, with_failed_attempt(task)),
    }
}

/// Records in the `copy` of a failed task that it has failed on this host and this worker. Only the circuit breaker
/// needs that record.
fn mark_failed_here(settings: &Settings, copy: Task) -> Task {
    if settings.breaker == BreakerMode::Off {
        return copy;
    }

    let copy = without_deferrals(copy);
    let copy = with_failure_on(copy, Place::Host(&settings.host));
    with_failure_on(copy, Place::Worker(&settings.worker_id))
}

/// Builds the result message for the client that waits for `task`.
fn result(settings: &Settings, task: &Task, settlement: &Settlement, now: SystemTime) -> Task {
    let properties = match settlement.reply {
        Some(Destination::Results(_)) => {
            task.copy_body_to(task.properties.for_reply().with_persistence())
        }
        _ => task.properties.for_reply(),
    };

    let report = &settlement.report;
    let mut headers = result_headers(settings, task, settlement);
    let (body, properties) = if settlement.is_reduced {
        // The broker has refused the full result, so it is sent again without the command's output.
        headers.push((TRUNCATED, "true".to_owned()));
        (Bytes::new(), without_body(properties))
    } else if report.outcome.is_some() {
        headers.push((STDERR, report.stderr()));
        (report.stdout.clone(), properties)
    } else {
        (Bytes::new(), properties)
    };

    let properties = properties.with_id(unique_id(settings, task, settlement.number, now));
    with_headers(Task { body, properties }, headers)
}

/// Returns the headers of a result that say how `task` has ended. They do not include the command's output.
fn result_headers(
    settings: &Settings,
    task: &Task,
    settlement: &Settlement,
) -> Vec<(&'static str, String)> {
    let report = &settlement.report;
    let mut headers = vec![("task-id", task.id().into()), (HOST, settings.host.clone())];
    let label = settlement.disposition.result_label();
    headers.extend(label.map(|label| ("task-outcome", label.to_owned())));
    if settlement.disposition != Disposition::Done {
        headers.push((ERROR, report.reason.clone()));
    }
    if settings.is_simulated {
        headers.push(("task-simulated", "true".to_owned()));
    }

    if let Some(outcome) = &report.outcome {
        headers.push(("task-duration-ms", report.elapsed.as_millis().to_string()));
        headers.push((STARTED_AT, report.started.as_millis().to_string()));
        if outcome.is_truncated {
            headers.push((TRUNCATED, "true".to_owned()));
        }
        match outcome.status {
            ExitStatus::Exit(code) => headers.push(("task-exit-code", code.to_string())),
            ExitStatus::Signal(signal) => headers.push(("task-signal", signal.to_string())),
            _ => {}
        }
    }

    headers
}

/// Builds an ID for the message with this `number` that is unique across workers. Without such an ID, equal results
/// or dead letters would be mistaken for copies of each other.
fn unique_id(settings: &Settings, task: &Task, number: u64, now: SystemTime) -> String {
    let hash = hash((&settings.host, std::process::id(), task.id(), number));
    let mut rest = [0; 10];
    rest[2..].copy_from_slice(&hash.to_be_bytes());

    let id = Builder::from_unix_timestamp_millis(milliseconds(since_epoch(now)), &rest);
    id.into_uuid().to_string()
}

/// Builds the dead letter of `task`, with headers that describe the failure.
pub(super) fn dead_letter(
    settings: &Settings,
    task: &Task,
    report: &AttemptReport,
    now: SystemTime,
) -> Task {
    let failure = [
        (ERROR, report.reason.clone()),
        (HOST, settings.host.clone()),
        (FAILED_AT, humantime::format_rfc3339_millis(now).to_string()),
        (QUEUE, settings.queue.as_str().to_owned()),
        (STDERR, report.stderr()),
    ];
    let log = report
        .outcome
        .as_ref()
        .and_then(|outcome| outcome.log.clone());
    let alias = settings.alias.clone().map(|alias| (HOST_ALIAS, alias));
    let failure = failure
        .into_iter()
        .chain(log.map(|path| (LOG, path)))
        .chain(alias);

    with_headers(without_placement(with_failed_attempt(task)), failure)
}

/// Builds the fallback for a dead letter whose failure details make its headers too large.
fn reduced_dead_letter(task: &Task) -> Task {
    /// All headers must fit into one AMQP frame of 128 KiB, of which the frame itself takes 8 bytes.
    const MAX_HEADER_LEN: usize = (128 << 10) - 8;

    let mut letter = without_placement(fresh_copy(task));
    if letter.properties.header_len() > MAX_HEADER_LEN {
        letter.properties = Origin::remove_from(letter.properties);
    }
    letter
}

/// Builds a copy of `task` without a redelivery count.
pub(super) fn fresh_copy(task: &Task) -> Task {
    let properties = task.properties.for_republish();
    task.with(properties.without_header(REDELIVERIES))
}

/// Builds a copy of `task` that counts one more failed attempt.
pub(crate) fn with_failed_attempt(task: &Task) -> Task {
    with_headers(fresh_copy(task), [(ATTEMPTS, attempt(task).to_string())])
}

/// Builds a copy of `task` for which the current delivery counts neither as an attempt nor as a redelivery.
fn uncounted_copy(task: &Task) -> Task {
    match redeliveries(task, false) {
        0 => task.with(task.properties.for_republish()),
        // Earlier redeliveries are recorded in a header, because a quorum queue's own count restarts for a copy.
        returns => with_redeliveries(task, returns),
    }
}

/// Builds a copy of an unstarted `task` for other workers. The copy keeps the task's TTL.
pub(crate) fn released(task: &Task) -> Task {
    let copy = uncounted_copy(task);
    let properties = copy.properties.with_expiration_of(&task.properties);
    Task { properties, ..copy }
}

/// Builds the copy with which a worker defers `task`: puts it back in the queue for another worker or a later time. The
/// copy's headers record how often the task was deferred, and when that first happened.
fn deferred(task: &Task, now: SystemTime) -> Task {
    let deferrals = count(task, DEFERRALS).saturating_add(1);
    let first = match count(task, DEFERRED_AT) {
        0 => milliseconds(since_epoch(now)),
        at => at,
    };
    let headers = [(DEFERRALS, deferrals), (DEFERRED_AT, first)];
    with_headers(
        released(task),
        headers.map(|(name, value)| (name, value.to_string())),
    )
}

/// Returns the time since a worker first deferred `task` (put it back for another worker or a later time). The absolute
/// difference is used, because that worker's clock may be ahead of this host's clock.
pub(super) fn deferred_for(task: &Task, now: SystemTime) -> Duration {
    match count(task, DEFERRED_AT) {
        0 => Duration::ZERO,
        at => since_epoch(now).abs_diff(Duration::from_millis(at)),
    }
}

/// Builds a copy of `task` whose redelivery count is `returns`.
pub(crate) fn with_redeliveries(task: &Task, returns: u64) -> Task {
    with_headers(fresh_copy(task), [(REDELIVERIES, returns.to_string())])
}

fn with_headers(mut task: Task, headers: impl IntoIterator<Item = (&'static str, String)>) -> Task {
    for (name, value) in headers {
        task.properties = task.properties.with_header(name, value);
    }
    task
}

/// Returns a hash of `value` that is the same in every run of the program, which keeps simulation tests reproducible.
pub(crate) fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Returns the time since 1970, or zero for an earlier `time`. Such a time can occur on a machine without a hardware
/// clock, which boots in 1970.
fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

#[cfg(test)]
mod tests;
