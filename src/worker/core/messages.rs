//! Builds the messages that a worker publishes for a task, and reads the headers with its history.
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
use super::{Disposition, ExitStatus, Job, Settings};
use crate::base::milliseconds;
use crate::queues::Destination;
use crate::task::{Task, without_body};
use bytes::Bytes;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::Builder;

/// How many attempts have failed.
pub const ATTEMPTS: &str = "task-attempts";
/// How often the task was redelivered since its last finished attempt.
pub const REDELIVERIES: &str = "task-redeliveries";
/// How often the task was replayed from the dead-letter queue.
pub const REPLAYS: &str = "task-replays";
/// The time of the last replay, in seconds since 1970.
pub const REPLAYED_AT: &str = "task-replayed-at";
/// Why the task failed.
pub const ERROR: &str = "task-error";
/// The end of the last attempt's stderr.
pub const STDERR: &str = "task-stderr";
/// The host of the last attempt.
pub const HOST: &str = "task-host";
/// When the task was dead-lettered.
pub const FAILED_AT: &str = "task-failed-at";
/// The start of the last attempt, in milliseconds since 1970. Only results have it.
pub const STARTED_AT: &str = "task-started-at";
/// The work queue of a dead letter.
pub const QUEUE: &str = "task-queue";

/// A quorum queue's own count of redeliveries.
pub const DELIVERY_COUNT: &str = "x-delivery-count";
/// Since RabbitMQ 4.3, this header counts all deliveries and [`DELIVERY_COUNT`] omits requeues.
const ACQUIRED_COUNT: &str = "x-acquired-count";

/// Whether a header belongs to the worker or the broker rather than to the user.
pub fn is_ours(name: &str) -> bool {
    name.starts_with("task-") || name.starts_with("x-")
}

/// A count from a header, 0 where there is none.
pub fn count(task: &Task, header: &str) -> u64 {
    let text = task.properties.header(header);
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Since when the task is in the queue as it is now, in seconds since 1970; 0 where no other task has its id.
pub fn sent_since(task: &Task) -> u64 {
    let sent = task
        .properties
        .timestamp()
        .filter(|_| !task.has_generated_id());
    let replayed = match count(task, REPLAYED_AT) {
        // By an older version, which does not say when.
        0 if count(task, REPLAYS) > 0 => u64::MAX,
        at => at,
    };
    sent.unwrap_or(0).max(replayed)
}

/// The number of the task's current attempt, from 1.
pub fn attempt(task: &Task) -> u64 {
    count(task, ATTEMPTS).saturating_add(1)
}

/// How often `task` was redelivered, including this delivery.
pub fn redeliveries(task: &Task, redelivered: bool) -> u64 {
    count(task, REDELIVERIES).saturating_add(uncounted(task, redelivered))
}

/// The redeliveries that the header [`REDELIVERIES`] does not include yet.
pub fn uncounted(task: &Task, redelivered: bool) -> u64 {
    // A quorum queue counts redeliveries itself; elsewhere the flag means at least one.
    let is_counted = task.properties.header(ACQUIRED_COUNT).is_some();
    count(task, DELIVERY_COUNT).max(u64::from(redelivered && !is_counted))
}

/// Marks a result whose output is incomplete.
const TRUNCATED: &str = "task-truncated";

/// The next message to publish for a settlement, and its destination.
pub(super) fn next(
    settings: &Settings,
    job: &Job,
    settlement: &Settlement,
    now: SystemTime,
) -> (Destination, Task) {
    let task = &job.task;
    let dead = || Destination::Dead(settings.dead_letters.clone());
    match (&settlement.reply, settlement.disposition) {
        (Some(to), _) => (to.clone(), result(settings, task, settlement, now)),
        (_, Disposition::Retry(delay)) => (Destination::Delay(delay), with_failed_attempt(task)),
        (_, Disposition::DeadLetter) if settlement.is_reduced => (dead(), fresh_copy(task)),
        (_, Disposition::DeadLetter) => {
            (dead(), dead_letter(settings, task, &settlement.report, now))
        }
        (_, Disposition::CountRedelivery) => (
            Destination::Work,
            with_redeliveries(task, redeliveries(task, job.redelivered)),
        ),
        (_, Disposition::Release) => (Destination::Work, released(task)),
        (_, Disposition::FreeRetry { delay }) => (
            delay.map_or(Destination::Work, Destination::Delay),
            fresh_copy(task),
        ),
        _ => (Destination::Work, with_failed_attempt(task)),
    }
}

/// The result for the client that waits for it.
fn result(settings: &Settings, task: &Task, settlement: &Settlement, now: SystemTime) -> Task {
    let mut properties = match settlement.reply {
        Some(Destination::Results(_)) => {
            task.copy_body_to(task.properties.for_reply().with_persistence())
        }
        _ => task.properties.for_reply(),
    };
    let report = &settlement.report;
    let mut body = Bytes::new();
    let mut headers = vec![("task-id", task.id().into()), (HOST, settings.host.clone())];
    let word = settlement.disposition.result_label();
    headers.extend(word.map(|word| ("task-outcome", word.to_owned())));
    headers.extend(
        (settlement.disposition != Disposition::Done).then(|| (ERROR, report.reason.clone())),
    );
    if settings.is_simulated {
        headers.push(("task-simulated", "true".to_owned()));
    }
    if let Some(outcome) = &report.outcome {
        headers.push(("task-duration-ms", report.elapsed.as_millis().to_string()));
        headers.push((STARTED_AT, report.started.as_millis().to_string()));
        headers.extend(outcome.is_truncated.then(|| (TRUNCATED, "true".to_owned())));
        match outcome.status {
            ExitStatus::Exit(code) => headers.push(("task-exit-code", code.to_string())),
            ExitStatus::Signal(signal) => headers.push(("task-signal", signal.to_string())),
            _ => {}
        }
    }
    if settlement.is_reduced {
        properties = without_body(properties);
        headers.push((TRUNCATED, "true".to_owned()));
    } else if report.outcome.is_some() {
        body = report.stdout.clone();
        headers.push((STDERR, report.stderr()));
    }
    let properties = properties.with_id(result_id(settings, task, settlement.number, now));
    with_headers(Task { body, properties }, headers)
}

/// A message ID that is unique across workers. A worker that consumes results as tasks would merge
/// those with the same ID and body.
fn result_id(settings: &Settings, task: &Task, number: u64, now: SystemTime) -> String {
    let hash = hash((&settings.host, std::process::id(), task.id(), number));
    let mut rest = [0; 10];
    rest[2..].copy_from_slice(&hash.to_be_bytes());
    let id = Builder::from_unix_timestamp_millis(milliseconds(since_epoch(now)), &rest);
    id.into_uuid().to_string()
}

/// A dead letter with the headers that describe its failure.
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
    with_headers(with_failed_attempt(task), failure)
}

/// A copy without a redelivery count. It also serves as the dead letter if the failure headers do
/// not fit: all headers share one frame of 128 KiB.
pub(super) fn fresh_copy(task: &Task) -> Task {
    let properties = task.properties.for_republish();
    task.with(properties.without_header(REDELIVERIES))
}

/// A copy that counts one more failed attempt.
pub fn with_failed_attempt(task: &Task) -> Task {
    with_headers(fresh_copy(task), [(ATTEMPTS, attempt(task).to_string())])
}

/// A copy of an unstarted task for other workers. This delivery is not counted, and the TTL stays.
pub fn released(task: &Task) -> Task {
    let copy = match redeliveries(task, false) {
        0 => task.with(task.properties.for_republish()),
        // A quorum queue's count restarts for the copy.
        returns => with_redeliveries(task, returns),
    };
    let properties = copy.properties.with_expiration_of(&task.properties);
    Task { properties, ..copy }
}

/// A copy with this redelivery count.
pub fn with_redeliveries(task: &Task, returns: u64) -> Task {
    with_headers(fresh_copy(task), [(REDELIVERIES, returns.to_string())])
}

fn with_headers(mut task: Task, headers: impl IntoIterator<Item = (&'static str, String)>) -> Task {
    for (name, value) in headers {
        task.properties = task.properties.with_header(name, value);
    }
    task
}

/// A hash that is stable across runs, which keeps the simulation reproducible.
pub fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// Saturates at zero: a machine without a hardware clock boots in 1970.
fn since_epoch(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The headers that describe a dead letter's failure, in display order.
pub const FAILURE_HEADERS: [&str; 6] = [ERROR, ATTEMPTS, HOST, FAILED_AT, QUEUE, STDERR];

/// The task to publish when a dead letter is replayed. The replay count keeps workers from mistaking
/// it for a redelivery of the attempt that they have finished.
pub fn replayed(task: &Task, now: SystemTime) -> Task {
    let replays = count(task, REPLAYS).saturating_add(1);
    let mut properties = task.properties.for_republish();
    for name in FAILURE_HEADERS.into_iter().chain([REDELIVERIES]) {
        properties = properties.without_header(name);
    }
    properties = properties.with_header(REPLAYED_AT, since_epoch(now).as_secs().to_string());
    task.with(properties.with_header(REPLAYS, replays.to_string()))
}

#[cfg(test)]
mod tests;
