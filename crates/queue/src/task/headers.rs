//! The headers in which workers and the broker record a task's attempts, redeliveries and failure.

use super::message::Task;
use std::time::{SystemTime, UNIX_EPOCH};
use wq_amqp::Properties;

/// The header that counts the task's failed attempts.
pub const ATTEMPTS: &str = "task-attempts";
/// The header that counts how often the task was redelivered since its last finished attempt.
pub const REDELIVERIES: &str = "task-redeliveries";
/// The header that lists the workers and hosts on which the task has failed, separated by spaces.
pub(crate) const FAILED_ON: &str = "task-failed-on";
/// The header that counts how often a worker has passed up the task's final retry, so that a worker on which the task
/// has not failed yet can run it.
pub const DEFERRALS: &str = "task-deferrals";
/// The header with the time, in milliseconds since 1970, at which a worker first passed up the task's final retry so
/// that a worker on which the task has not failed yet could run it.
pub const DEFERRED_AT: &str = "task-deferred-at";
/// The header that counts how often the task was sent again from the dead-letter queue.
pub const REPLAYS: &str = "task-replays";
/// The header with the time at which the task was last sent again from the dead-letter queue, in seconds since 1970.
pub(crate) const REPLAYED_AT: &str = "task-replayed-at";
/// The header that says why the task failed.
pub const ERROR: &str = "task-error";
/// The header with the end of what the task's last attempt wrote to stderr.
pub const STDERR: &str = "task-stderr";
/// The header that names the host on which the task's last attempt ran.
pub const HOST: &str = "task-host";
/// The header that names the same host as the user has written it after `-S`.
pub const HOST_ALIAS: &str = "task-host-alias";
/// The header with the time at which the task was dead-lettered.
pub const FAILED_AT: &str = "task-failed-at";
/// The header of a dead letter that holds a unique ID for the failure. The ID shows whether two dead letters that look
/// alike are duplicates of one message (same ID) or come from two identical tasks (different IDs).
pub const FAILURE_ID: &str = "task-failure-id";
/// The header with the start time of the task's last attempt, in milliseconds since 1970. Only result messages have it.
pub const STARTED_AT: &str = "task-started-at";
/// The header with the path of the last attempt's log file (see `--log-dir`) on the host where the attempt ran.
pub const LOG: &str = "task-log";
/// The header with a generated ID that identifies the task in the `--history` records. It is set only if the user chose
/// the task's own ID, because several tasks may share such an ID.
pub const KEY: &str = "task-key";
/// The header that marks a body as a group of items, each ending with a newline or NUL. Its value is the maximum number
/// of items, the N of `new_task -n N`.
pub(crate) const GROUP: &str = "task-group";
/// The header that marks a task as an input of `worker run`. Its value says how the input is passed to the command:
/// [`AS_ARGUMENT`] or [`ON_STDIN`].
pub const RUN: &str = "task-run";
pub const AS_ARGUMENT: &str = "argument";
pub const ON_STDIN: &str = "stdin";
/// The header that marks an input of `worker run` whose `--output` file would be the same as another input's. Its value
/// is the position of that other input in the list.
pub const SAME_OUTPUT_AS: &str = "task-same-output-as";
/// The header of a dead letter that names the work queue from which the task came.
pub const QUEUE: &str = "task-queue";

/// The header in which a quorum queue itself counts a message's redeliveries.
pub const DELIVERY_COUNT: &str = "x-delivery-count";
/// The header in which a quorum queue counts all deliveries of a message. It exists since RabbitMQ 4.3, where the other
/// counter, [`DELIVERY_COUNT`], leaves out deliveries that the consumer requeued.
pub(crate) const ACQUIRED_COUNT: &str = "x-acquired-count";

/// The maximum number of workers and hosts that the header [`FAILED_ON`] lists as places where a task has failed. The
/// earliest are dropped first.
const MAX_FAILED_ON: usize = 32;

/// Whether a header belongs to the worker or the broker rather than to the user.
pub fn is_ours(name: &str) -> bool {
    name.starts_with("task-") || name.starts_with("x-")
}

/// Returns the count in the task's `header`, or 0 if the header is missing or is not a number.
pub fn count(task: &Task, header: &str) -> u64 {
    let text = task.properties.header(header);
    text.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Returns the time, in seconds since 1970, before which cancellations do not apply to `task`: when it was sent, or
/// last replayed from the dead-letter queue. If the task has a generated ID, the send time is left out, because no
/// older cancellation can name that unique ID. The result is then 0 unless the task was replayed.
pub fn sent_since(task: &Task) -> u64 {
    let sent = task
        .timestamp_in_seconds()
        .filter(|_| !task.has_generated_id());
    let replayed = match count(task, REPLAYED_AT) {
        // An older release of this program replayed the task without recording the time, so assume the latest possible
        // time.
        0 if count(task, REPLAYS) > 0 => u64::MAX,
        at => at,
    };

    sent.unwrap_or(0).max(replayed)
}

/// Returns the number of the task's current attempt, from 1.
pub fn attempt(task: &Task) -> u64 {
    count(task, ATTEMPTS).saturating_add(1)
}

/// Returns how often `task` was redelivered, including this delivery.
pub fn redeliveries(task: &Task, redelivered: bool) -> u64 {
    count(task, REDELIVERIES).saturating_add(uncounted(task, redelivered))
}

/// Returns how many redeliveries of `task` its header [`REDELIVERIES`] does not include yet. `redelivered` is the
/// broker's flag on this delivery.
pub fn uncounted(task: &Task, redelivered: bool) -> u64 {
    // Use the larger of a quorum queue's own count (`DELIVERY_COUNT`) and the `redelivered` flag, taken as 1. Ignore
    // the flag if `ACQUIRED_COUNT` is present (RabbitMQ 4.3 or later): the queue's count is then exact, whereas the
    // flag is also set after a worker has merely requeued the task.
    let is_counted = task.properties.header(ACQUIRED_COUNT).is_some();
    count(task, DELIVERY_COUNT).max(u64::from(redelivered && !is_counted))
}

/// The redeliveries after which a quorum queue discards a message by default, since RabbitMQ 4.0.
pub const DEFAULT_DELIVERY_LIMIT: u64 = 20;

/// Whether a quorum queue has counted so many deliveries of this message that a copy should replace it.
pub fn is_near_delivery_limit(properties: &Properties) -> bool {
    delivery_count(properties) >= DEFAULT_DELIVERY_LIMIT / 2
}

/// The redeliveries that a quorum queue has counted towards its limit. A message from a classic queue has none.
pub fn delivery_count(properties: &Properties) -> u64 {
    let count = properties.header(DELIVERY_COUNT);
    count.and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// The worker or host on which an attempt to run a task has failed.
#[derive(Clone, Copy, Debug)]
pub enum Place<'a> {
    /// The worker with this ID.
    Worker(&'a str),
    Host(&'a str),
}

impl Place<'_> {
    /// Returns the word that stands for this worker or host in the header [`FAILED_ON`]: the random last part of a
    /// worker's ID, or `@` and a host name.
    fn word(self) -> String {
        match self {
            Self::Worker(id) => id.rsplit('-').next().unwrap_or(id).to_owned(),
            Self::Host(name) => format!("@{}", name.replace(char::is_whitespace, "_")),
        }
    }
}

/// Whether an attempt of `task` has failed on the worker or host `place`.
pub fn has_failed_on(task: &Task, place: Place) -> bool {
    let places = task.properties.header(FAILED_ON).unwrap_or_default();
    let word = place.word();
    places.split(' ').any(|each| each == word)
}

/// Returns `task` with a note in its headers that an attempt has failed on the worker or host `place`.
pub fn with_failure_on(mut task: Task, place: Place) -> Task {
    if !has_failed_on(&task, place) {
        let earlier = task.properties.header(FAILED_ON).unwrap_or_default();
        let word = place.word();
        let words = std::iter::once(word.as_str()).chain(earlier.split_whitespace());
        let words: Vec<&str> = words.take(MAX_FAILED_ON).collect();
        task.properties = task.properties.with_header(FAILED_ON, words.join(" "));
    }
    task
}

/// Removes the headers that record how often, and since when, workers have passed up the task's final retry so that
/// another worker could run it.
pub fn without_deferrals(mut task: Task) -> Task {
    for name in [DEFERRALS, DEFERRED_AT] {
        task.properties = task.properties.without_header(name);
    }
    task
}

/// Removes the headers that steer the task's last attempt away from the workers and hosts on which it has already
/// failed.
pub fn without_placement(mut task: Task) -> Task {
    task = without_deferrals(task);
    task.properties = task.properties.without_header(FAILED_ON);
    task
}

/// The headers that describe a dead letter's failure, in display order.
pub const FAILURE_HEADERS: [&str; 7] = [ERROR, ATTEMPTS, HOST, FAILED_AT, QUEUE, STDERR, LOG];

/// Builds the task to publish when the dead letter `task` is replayed (sent to the work queue again). Removes the
/// failure headers and increments the replay count. The new count keeps a worker from mistaking the task for a
/// redelivery of an attempt that it has already finished.
pub fn replayed(task: &Task, now: SystemTime) -> Task {
    let replays = count(task, REPLAYS).saturating_add(1);
    let mut properties = task.properties.for_republish();
    for name in FAILURE_HEADERS
        .into_iter()
        .chain([HOST_ALIAS, FAILURE_ID, REDELIVERIES])
    {
        properties = properties.without_header(name);
    }

    let now = now.duration_since(UNIX_EPOCH).unwrap_or_default();
    properties = properties.with_header(REPLAYED_AT, now.as_secs().to_string());
    without_placement(task.with(properties.with_header(REPLAYS, replays.to_string())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::task::{TaskOptions, Template};

    #[test]
    fn reused_ids_and_replays_take_their_send_time_from_the_message() {
        let new = |id: Option<&str>| {
            let id = id.map(|id| id.parse().unwrap());
            Template::new(&TaskOptions {
                id,
                ..TaskOptions::default()
            })
            .task(Vec::new())
        };
        let task = new(None);
        assert_eq!(sent_since(&task), 0);
        let same = new(Some("01890a5d-ac96-774b-bcce-b302099a8057"));
        assert_eq!(Some(sent_since(&same)), same.properties.timestamp());
        assert_eq!(same.batch(), None);
        let replayed = task.properties.clone().with_header(REPLAYS, "1".into());
        assert_eq!(sent_since(&task.with(replayed.clone())), u64::MAX);
        let replayed = replayed.with_header(REPLAYED_AT, "7".into());
        assert_eq!(sent_since(&task.with(replayed)), 7);
    }

    #[test]
    fn redeliveries_add_up_across_copies_and_queue_types() {
        let task = Template::new(&TaskOptions::default()).task(Vec::new());
        assert_eq!(redeliveries(&task, false), 0);
        assert_eq!(redeliveries(&task, true), 1);
        let mut copy = task;
        copy.properties = copy.properties.with_header(REDELIVERIES, "4".into());
        assert_eq!(redeliveries(&copy, false), 4);
        assert_eq!(redeliveries(&copy, true), 5);
        copy.properties = copy.properties.with_header("x-delivery-count", "2".into());
        assert_eq!(redeliveries(&copy, true), 6);
        copy.properties = copy.properties.with_header(REDELIVERIES, "x".into());
        assert_eq!(redeliveries(&copy, true), 2);
        copy.properties = copy.properties.without_header(DELIVERY_COUNT);
        copy.properties = copy.properties.with_header(ACQUIRED_COUNT, "3".into());
        assert_eq!(redeliveries(&copy, true), 0);
    }
}
