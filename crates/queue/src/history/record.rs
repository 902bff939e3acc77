//! The format of the history, the log of task attempts that `--history` stores in a RabbitMQ stream. A message is JSON
//! lines: a [`Header`], then one [`Attempt`] per line.
//!
//! The stream's content is untrusted, because anyone who may send tasks can write to it. Decoding therefore limits the
//! length of each line and the size of the numbers.

use crate::task::{Task, headers};
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;
use std::borrow::Cow;
use std::hash::Hasher as _;
use uuid::Uuid;

pub const VERSION: u32 = 1;

/// The maximum number of bytes of a task's body that a history record holds.
const BODY_BYTES: usize = 256;

/// The maximum length in bytes of one JSON line in the history. It is large enough for any record that this program
/// writes, even if JSON has to escape every byte of the record's text fields.
const MAX_LINE_BYTES: usize = 64 << 10;
const MAX_NAME_BYTES: usize = 255;

/// The largest count, or time in milliseconds, that is accepted when the history is decoded. As a date, it is in the
/// year 2527.
const MAX_NUMBER: u64 = 1 << 44;

/// The number of low bits in a generated task ID that hold its batch ID.
pub(super) const BATCH_BITS: u32 = 48;

/// The number of high bits in a generated task ID that hold its time in milliseconds.
const TIME_BITS: u32 = 48;

/// The first line of each message in the history stream. It describes the process that wrote the message.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    pub version: u32,
    /// The unique ID of the process that wrote the message. For a worker, this is the ID that its status shows.
    pub writer: String,
    pub host: String,
    /// The name of the host as the user has written it after `-S`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub alias: Option<String>,
    pub pid: u32,
    pub time_ms: u64,
    /// How many task attempts the process had recorded before it wrote the attempts in this message, including records
    /// that never reached the broker. By comparing this with the records seen so far, a reader detects both missing
    /// records and repeated messages.
    pub first: u64,
    /// Whether this is the final message of the writing process.
    #[serde(default, skip_serializing_if = "is_default")]
    pub last: bool,
    /// Whether the process that wrote this message is a worker that `worker run` started. If so, readers must not use
    /// the history to decide which tasks are done, because `worker run` keeps its own, authoritative record of that.
    #[serde(default, skip_serializing_if = "is_default")]
    pub run: bool,
    /// Whether the process that wrote this message is a worker that was added with `worker --job`. Such a worker also
    /// records its successes in the job's state directory.
    #[serde(default, skip_serializing_if = "is_default")]
    pub added: bool,
    /// Whether the process that wrote this message is a worker that passes each task's body on stdin by default: the
    /// user did not ask for stdin, but the command has no placeholder such as `{}`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stdin: bool,
    /// If the writing process sends tasks, what it has sent so far.
    #[serde(default, skip_serializing_if = "is_default")]
    pub batch: Option<Batch>,
}

/// The progress of one `new_task` call in sending its tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Batch {
    pub id: String,
    /// The number of tasks that may have reached the broker, including those that the broker has confirmed.
    pub published: u64,
    pub confirmed: u64,
    /// Whether `new_task` stopped before the end of its input.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cut_short: bool,
}

/// The outcome of an attempt.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    strum::AsRefStr,
)]
#[serde(rename_all = "lowercase")]
#[strum(serialize_all = "lowercase")]
pub enum Outcome {
    /// The worker requeued the task without counting a success or a failure, usually because it was stopped.
    #[default]
    Interrupted,
    /// The attempt failed, and the task will be retried.
    Failed,
    Cancelled,
    /// The attempt failed, and the task was discarded.
    Dropped,
    /// The task was moved to the dead-letter queue, and the broker has confirmed that.
    Dead,
    Done,
}

impl Outcome {
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Dropped | Self::Dead)
    }
}

/// The history record of one attempt to run a task, or of a task that was cancelled or dead-lettered without running.
/// Escape the text fields before printing them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Attempt<'a> {
    #[serde(borrow)]
    pub id: Cow<'a, str>,
    /// A value that identifies the task in place of `id`. It is set only if `new_task` did not generate the task's ID,
    /// because an ID from elsewhere may be shared by several tasks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub key: Option<String>,
    #[serde(borrow)]
    pub body: Cow<'a, str>,
    /// The size of the task's whole body in bytes. It is set only if `body` is truncated.
    #[serde(default, skip_serializing_if = "is_default")]
    pub size: Option<u64>,
    /// A digest of the task's whole body. It is set only if `body` is truncated or the original is not UTF-8.
    #[serde(default, skip_serializing_if = "is_default")]
    pub digest: Option<String>,
    pub attempt: u64,
    /// How often the task had been replayed from the dead-letter queue.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replays: u64,
    pub outcome: Outcome,
    pub start_ms: u64,
    /// The attempt's duration in microseconds. Like `slot`, it is absent if the task did not run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub duration_us: Option<u64>,
    /// Which of the worker's parallel slots ran the task, counted from 1.
    #[serde(default, skip_serializing_if = "is_default")]
    pub slot: Option<u64>,
    /// The command's exit code, which is omitted if it is 0.
    #[serde(default, skip_serializing_if = "is_default")]
    pub exit_code: Option<i32>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub signal: Option<i32>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub error: Option<String>,
    /// The last line of the command's stderr, or its last few lines if the attempt failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stderr: Option<String>,
    /// The attempt's log file, if the worker has `--log-dir`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub log: Option<String>,
    /// Whether the attempt has succeeded, and is known to have written nothing to stdout.
    #[serde(default, skip_serializing_if = "is_default")]
    pub silent: bool,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl Header {
    /// Parses a header from a JSON `line`. Returns `None` if the line is malformed, too large or of another format
    /// version.
    pub fn decode(line: &[u8]) -> Option<Self> {
        let header: Self = decode(line)?;
        let counts = header.batch.iter();
        let counts = counts.flat_map(|batch| [batch.published, batch.confirmed]);
        let mut numbers = counts.chain([header.time_ms, header.first]);

        let is_valid = header.version == VERSION
            && header.writer.len().max(header.host.len()) <= MAX_NAME_BYTES
            && numbers.all(|number| number <= MAX_NUMBER);
        if is_valid { Some(header) } else { None }
    }
}

impl<'a> Attempt<'a> {
    /// Creates a record that identifies `task`. The caller fills in the outcome, the times and the other details.
    pub fn of(task: &'a Task) -> Self {
        let RecordedBody {
            start,
            size,
            digest,
        } = RecordedBody::of(&task.body);
        let key = task.properties.header(headers::KEY);
        let key = match key {
            Some(key) if Uuid::try_parse(&key).is_ok() => Some(key),
            _ if task.has_generated_id() => None,
            _ => Some(fingerprint(task)),
        };

        Self {
            id: task.id().into(),
            key,
            body: start,
            size,
            digest,
            attempt: headers::attempt(task),
            replays: headers::count(task, headers::REPLAYS),
            ..Self::default()
        }
    }

    /// Parses an attempt from a JSON `line`. Returns `None` if the line is malformed or too large.
    pub fn decode(line: &'a [u8]) -> Option<Self> {
        let attempt: Self = decode(line)?;
        if attempt.start_ms.max(attempt.duration_ms()) > MAX_NUMBER {
            return None;
        }
        Some(attempt)
    }

    /// Returns a number that identifies the task, and is the same for all its attempts. Its low bits are the ID of the
    /// task's batch (the `new_task` call that sent it), or zeros if it has none. Identical tasks without a batch get
    /// the same number.
    pub fn task_number(&self) -> u128 {
        let key = self.key.as_deref().unwrap_or(&self.id);
        Uuid::try_parse(key).map_or_else(
            |_| u128::from(SipHasher13::new().hash(key.as_bytes())) << BATCH_BITS,
            |uuid| uuid.as_u128(),
        )
    }

    /// Returns the ID of the task's batch (the `new_task` call that sent it), if it has one.
    pub fn batch(&self) -> Option<String> {
        match batch_of(self.task_number()) {
            0 => None,
            batch => Some(format!("{batch:012x}")),
        }
    }

    /// Returns the batch ID and the time in milliseconds at which the task was sent. Both are parts of
    /// a generated ID, so the result is `None` for a task without such an ID.
    pub fn origin(&self) -> Option<(u64, u64)> {
        let number = self.task_number();
        let sent_ms = u64::try_from(number >> (128 - TIME_BITS)).ok()?;
        let batch = batch_of(number);

        if batch == 0 || sent_ms > MAX_NUMBER {
            return None;
        }
        Some((batch, sent_ms))
    }

    /// Returns a key for sorting the attempts of one task: first by how often the task was sent again from the
    /// dead-letter queue, then by attempt number, then by start time. The time comes last because the workers' clocks
    /// may differ.
    pub fn sequence(&self) -> (u64, u64, u64) {
        (self.replays, self.attempt, self.start_ms)
    }

    /// Whether the task ran and failed.
    pub fn has_failed(&self) -> bool {
        self.outcome.is_failure() && self.duration_us.is_some()
    }

    /// Returns the exit code, including the 0 of a success.
    pub fn exit_status(&self) -> Option<i32> {
        match self.exit_code {
            None if self.outcome == Outcome::Done => Some(0),
            code => code,
        }
    }

    pub fn end_ms(&self) -> u64 {
        self.start_ms + self.duration_ms()
    }

    pub fn duration_ms(&self) -> u64 {
        self.duration_us.unwrap_or(0) / 1000
    }
}

pub fn batch_of(task_number: u128) -> u64 {
    u64::try_from(task_number % (1 << BATCH_BITS)).unwrap_or_default()
}

/// Returns the start of a task's `body` as text, truncated to the length that a history record holds.
pub fn body_start(body: &[u8]) -> Cow<'_, str> {
    String::from_utf8_lossy(&body[..body.len().min(BODY_BYTES)])
}

/// What a history record holds of a task's body: its start and, where that is incomplete, its size and digest. The
/// fields correspond to `body`, `size` and `digest` of [`Attempt`].
pub struct RecordedBody<'a> {
    pub start: Cow<'a, str>,
    pub size: Option<u64>,
    pub digest: Option<String>,
}

impl<'a> RecordedBody<'a> {
    pub fn of(body: &'a [u8]) -> Self {
        let start = body_start(body);
        let size = if body.len() > BODY_BYTES {
            Some(body.len() as u64)
        } else {
            None
        };
        let digest = if start.as_bytes() == body {
            None
        } else {
            Some(short_digest(body))
        };
        Self {
            start,
            size,
            digest,
        }
    }

    /// Returns the task bodies that a user may mean by `text`: the text itself, and the text followed by a newline or
    /// NUL. The latter forms occur because `new_task -n`, which packs several items into one body, terminates even a
    /// single item.
    pub fn named_by(text: &[u8]) -> Vec<Self> {
        let terminators = b"\n\0".iter().copied().filter(|end| !text.contains(end));
        let groups = terminators.map(|end| [text, &[end]].concat());
        let recorded = |body: Vec<u8>| {
            let RecordedBody {
                start,
                size,
                digest,
            } = RecordedBody::of(&body);
            Self {
                start: start.into_owned().into(),
                size,
                digest,
            }
        };
        groups.chain([text.to_vec()]).map(recorded).collect()
    }

    /// Whether the task of `attempt` has this body. Records from release 0.2.0 have no digest, so only their start and
    /// size are compared.
    pub fn matches(&self, attempt: &Attempt<'_>) -> bool {
        self.start == attempt.body
            && self.size == attempt.size
            && (attempt.digest.is_none() || self.digest == attempt.digest)
    }
}

/// The first 64 bits of the body's SHA-256, in hexadecimal.
fn short_digest(body: &[u8]) -> String {
    let bytes = digest(&SHA256, body);
    let first = bytes.as_ref().first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(first))
}

/// Hashes the parts of `task` that stay the same in all its retries and replays. The result is stored, so the hashed
/// bytes are spelled out: the standard library may change those of its `Hash` implementations.
fn fingerprint(task: &Task) -> String {
    const END_OF_TEXT: &[u8] = &[0xff];
    let number = u64::to_le_bytes;
    let mut hasher = SipHasher13::new();

    hasher.write(task.id().as_bytes());
    hasher.write(END_OF_TEXT);

    let timestamp = task.properties.timestamp();
    hasher.write(&number(timestamp.is_some().into()));
    if let Some(seconds) = timestamp {
        hasher.write(&number(seconds));
    }

    let correlation_id = task.properties.correlation_id();
    hasher.write(&number(correlation_id.is_some().into()));
    if let Some(id) = correlation_id {
        hasher.write(id.as_bytes());
        hasher.write(END_OF_TEXT);
    }

    hasher.write(&number(task.body.len() as u64));
    hasher.write(&task.body);
    format!("{:016x}", hasher.finish())
}

fn decode<'a, T: Deserialize<'a>>(line: &'a [u8]) -> Option<T> {
    if line.len() > MAX_LINE_BYTES {
        return None;
    }
    serde_json::from_slice(line).ok()
}

/// Appends `record` to `message` as one line of JSON.
pub fn push_line(message: &mut Vec<u8>, record: &impl Serialize) {
    // Serializing plain structs to memory cannot fail.
    let _ = serde_json::to_writer(&mut *message, record);
    message.push(b'\n');
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_amqp::Properties;

    /// These values are those of release 1.2.0.
    #[test]
    fn the_stored_fingerprint_of_a_task_never_changes() {
        let task = |properties| Task {
            body: "video.mp4".into(),
            properties,
        };
        let complete = Properties::persistent()
            .with_id("one".to_owned())
            .with_timestamp(1_800_000_000)
            .with_correlation_id("request".to_owned());

        let fingerprints = [Properties::persistent(), complete]
            .map(task)
            .map(|task| fingerprint(&task));
        assert_eq!(fingerprints, ["507bbc410d37d10f", "4318341ba7dc0835"]);
    }
}
