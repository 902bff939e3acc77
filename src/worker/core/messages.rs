//! What is published on a task's behalf: copies, dead letters and how they begin anew, results; and the headers that
//! carry a task's history.
//!
//! A task that kills its worker, for lack of memory say, comes back to the next one, and would
//! circle for ever. Quorum queues count deliveries; classic ones only mark a message as
//! *redelivered*, whether once or a hundred times. So the count is kept in a header: a worker that
//! receives a redelivered task first publishes a copy with the count raised by one, waits for
//! the confirm, acknowledges the original, and does the copy when it is delivered in its turn.
//!
//! This loses no task: at every moment the broker holds the original, or the copy, or both. A
//! worker that dies in between leaves both, and the task may be done twice, which the promise
//! allows. The circle ends, as each return raises the count, and at the limit the task becomes a
//! dead letter. To a quorum queue a copy is a new message, so the queue's own delivery limit, which
//! from RabbitMQ 4.0 on discards silently, is not reached either.

use super::settle::Settlement;
use super::{Disposition, ExitStatus, Job, Outcome, Settings};
use crate::base::milliseconds;
use crate::queues::Destination;
use crate::task::{Task, without_body};
use bytes::Bytes;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher, Hash};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::Builder;

/// How many attempts have failed.
pub const ATTEMPTS: &str = "task-attempts";
/// How often the task came back without an outcome.
pub const REDELIVERIES: &str = "task-redeliveries";
/// How often it was sent anew from the dead letters. Tells one life of a task from the next.
pub const REPLAYS: &str = "task-replays";
/// When that was, the last time, in seconds since 1970.
pub const REPLAYED_AT: &str = "task-replayed-at";
/// Why it became a dead letter.
pub const ERROR: &str = "task-error";
/// The end of its last stderr.
pub const STDERR: &str = "task-stderr";
/// Where it failed last.
pub const HOST: &str = "task-host";
/// When it failed last.
pub const FAILED_AT: &str = "task-failed-at";
/// When it began, the last time, in milliseconds since 1970. On results alone.
pub const STARTED_AT: &str = "task-started-at";
/// The queue that it came from.
pub const QUEUE: &str = "task-queue";

/// How often a quorum queue had the task back, by its own count.
pub const DELIVERY_COUNT: &str = "x-delivery-count";
/// The same with those that no death has caused, which [`DELIVERY_COUNT`] leaves out where this is told: from
/// RabbitMQ 4.3 on.
const ACQUIRED_COUNT: &str = "x-acquired-count";

/// Whether a header is one of those above, or the broker's own.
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
    let sent = task.properties.timestamp().filter(|_| !task.has_own_id());
    let replayed = match count(task, REPLAYED_AT) {
        // By an older version, which does not say when.
        0 if count(task, REPLAYS) > 0 => u64::MAX,
        at => at,
    };
    sent.unwrap_or(0).max(replayed)
}

/// Which try of a task this is, from 1.
pub fn attempt(task: &Task) -> u64 {
    count(task, ATTEMPTS).saturating_add(1)
}

/// How often `task` came back without an outcome, this delivery included.
pub fn redeliveries(task: &Task, redelivered: bool) -> u64 {
    count(task, REDELIVERIES).saturating_add(uncounted(task, redelivered))
}

/// How many of these no header of ours counts yet.
pub fn uncounted(task: &Task, redelivered: bool) -> u64 {
    // A quorum queue counts returns itself; elsewhere the mark means at least one.
    let is_counted = task.properties.header(ACQUIRED_COUNT).is_some();
    count(task, DELIVERY_COUNT).max(u64::from(redelivered && !is_counted))
}

/// Says that a result is not all of it.
const TRUNCATED: &str = "task-truncated";

/// The message that a task waits for next, and where it goes.
pub(super) fn next(
    settings: &Settings,
    job: &Job,
    of: &Settlement,
    now: SystemTime,
) -> (Destination, Task) {
    let task = &job.task;
    let dead = || Destination::Dead(settings.dead_letters.clone());
    match (&of.reply, of.next) {
        (Some(to), _) => (to.clone(), result(settings, task, of, now)),
        (_, Disposition::Retry(pause)) => (Destination::Delay(pause), failed_once_more(task)),
        (_, Disposition::DeadLetter) if of.is_short => (dead(), without_story(task)),
        (_, Disposition::DeadLetter) => (dead(), dead_letter(settings, task, &of.account, now)),
        (_, Disposition::CountReturn) => {
            (Destination::Work, returned_so_often(task, job.returns()))
        }
        (_, Disposition::HandOn) => (Destination::Work, handed_on(task)),
        _ => (Destination::Work, failed_once_more(task)),
    }
}

/// The result for the client that waits for it.
fn result(settings: &Settings, task: &Task, of: &Settlement, now: SystemTime) -> Task {
    let mut properties = match of.reply {
        Some(Destination::Results(_)) => {
            task.repeated_in(task.properties.answer().made_persistent())
        }
        _ => task.properties.answer(),
    };
    let (account, mut body) = (&of.account, Bytes::new());
    let mut headers = vec![("task-id", task.id().into()), (HOST, settings.host.clone())];
    let word = of.next.word_in_result();
    headers.extend(word.map(|word| ("task-outcome", word.to_owned())));
    headers.extend((of.next != Disposition::Done).then(|| (ERROR, account.reason.clone())));
    if let Some(outcome) = &account.outcome {
        headers.push(("task-duration-ms", account.took.as_millis().to_string()));
        headers.push((STARTED_AT, account.started.as_millis().to_string()));
        headers.extend(outcome.is_truncated.then(|| (TRUNCATED, "true".to_owned())));
        match outcome.status {
            ExitStatus::Exit(code) => headers.push(("task-exit-code", code.to_string())),
            ExitStatus::Signal(signal) => headers.push(("task-signal", signal.to_string())),
            _ => {}
        }
    }
    if of.is_short {
        properties = without_body(properties);
        headers.push((TRUNCATED, "true".to_owned()));
    } else if account.outcome.is_some() {
        body = account.stdout.clone();
        headers.push((STDERR, account.stderr()));
    }
    let properties = properties.with_id(result_id(settings, task, of.number, now));
    with_headers(Task { body, properties }, headers)
}

/// An id for this worker's next result. Others that do the same at the same time make other ones: where a worker takes
/// results as tasks, tasks with the same id and body are one.
fn result_id(settings: &Settings, task: &Task, number: u64, now: SystemTime) -> String {
    let hash = hash((&settings.host, std::process::id(), task.id(), number));
    let mut rest = [0; 10];
    rest[2..].copy_from_slice(&hash.to_be_bytes());
    let id = Builder::from_unix_timestamp_millis(milliseconds(since_1970(now)), &rest);
    id.into_uuid().to_string()
}

/// A dead letter with its story.
pub(super) fn dead_letter(
    settings: &Settings,
    task: &Task,
    of: &AttemptReport,
    now: SystemTime,
) -> Task {
    let story = [
        (ERROR, of.reason.clone()),
        (HOST, settings.host.clone()),
        (FAILED_AT, humantime::format_rfc3339_millis(now).to_string()),
        (QUEUE, settings.queue.as_str().to_owned()),
        (STDERR, of.stderr()),
    ];
    with_headers(failed_once_more(task), story)
}

/// A dead letter whose story does not fit: headers must fit into one frame of 128 KiB, and the task's own may fill
/// it nearly.
pub(super) fn without_story(task: &Task) -> Task {
    let properties = task.properties.for_another_publish();
    task.with(properties.without_header(REDELIVERIES))
}

/// A copy of a task that has had an outcome. Its returns are counted anew.
pub fn failed_once_more(task: &Task) -> Task {
    with_headers(without_story(task), [(ATTEMPTS, attempt(task).to_string())])
}

/// A copy of a task that has not begun, for other workers: this delivery does not count as a return,
/// and the task has not been taken in time yet.
pub fn handed_on(task: &Task) -> Task {
    let copy = match redeliveries(task, false) {
        0 => task.with(task.properties.for_another_publish()),
        // The next queue counts from 0 again.
        returns => returned_so_often(task, returns),
    };
    let properties = copy.properties.with_expiration_of(&task.properties);
    Task { properties, ..copy }
}

/// A copy of a task that came back this often.
pub fn returned_so_often(task: &Task, returns: u64) -> Task {
    with_headers(without_story(task), [(REDELIVERIES, returns.to_string())])
}

fn with_headers(mut task: Task, headers: impl IntoIterator<Item = (&'static str, String)>) -> Task {
    for (name, value) in headers {
        task.properties = task.properties.with_header(name, value);
    }
    task
}

/// The same for equal values in each run, as the simulation needs it.
pub fn hash(value: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(value)
}

/// A machine without a clock of its own begins in 1970.
fn since_1970(time: SystemTime) -> Duration {
    time.duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// What is told of a task's end: an outcome, or why it has none.
#[derive(Debug, Default)]
pub(super) struct AttemptReport {
    pub outcome: Option<Box<Outcome>>,
    /// Taken from the outcome, so that a result shares it.
    pub stdout: Bytes,
    pub took: Duration,
    /// When it began, since 1970.
    pub started: Duration,
    /// Why it failed.
    pub reason: String,
}

impl AttemptReport {
    /// Of a task that has ended by now.
    pub fn of(mut outcome: Outcome, took: Duration, now: SystemTime) -> Self {
        Self {
            started: since_1970(now).saturating_sub(took),
            reason: outcome.status.describe(),
            stdout: std::mem::take(&mut outcome.result).into(),
            outcome: Some(Box::new(outcome)),
            took,
        }
    }

    pub fn not_run(reason: String) -> Self {
        Self {
            reason,
            ..Self::default()
        }
    }

    /// The end of the command's stderr.
    pub(super) fn stderr(&self) -> String {
        // What is not UTF-8 is replaced, since a header must be.
        let bytes = self.outcome.as_ref().map(|outcome| &outcome.stderr[..]);
        String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
    }
}

/// The headers that a dead letter's story is told by, in this order.
pub const STORY: [&str; 6] = [ERROR, ATTEMPTS, HOST, FAILED_AT, QUEUE, STDERR];

/// The task without the story of its failures, but with one more replay: this tells it from its
/// former life where a worker remembers what it has done.
pub fn begun_anew(task: &Task, now: SystemTime) -> Task {
    let replays = count(task, REPLAYS).saturating_add(1);
    let mut properties = task.properties.for_another_publish();
    for name in STORY.into_iter().chain([REDELIVERIES]) {
        properties = properties.without_header(name);
    }
    properties = properties.with_header(REPLAYED_AT, since_1970(now).as_secs().to_string());
    task.with(properties.with_header(REPLAYS, replays.to_string()))
}

#[cfg(test)]
mod tests;
