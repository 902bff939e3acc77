//! A task: a body and its properties.

mod headers;

pub use headers::{TRACE_CONTEXT, TaskBody, is_sound_trace, trace_headers, without_body};

use crate::amqp::{Delivery, Properties};
use crate::base::escape;
use bytes::Bytes;
use std::cell::Cell;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::{Builder, Uuid};

/// AMQP's short strings hold at most 255 bytes. amiquip does not check it, and a longer one
/// corrupts the stream.
pub const SHORT_STRING_MAX: usize = 255;

/// How much of a body is shown to people, in bytes. JSON events have all of it.
const LINE_MAX: usize = 1024;

/// A task to publish, or one that was delivered.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// Any bytes. Its copies, a retry or a dead letter, share them.
    pub body: Bytes,
    /// Properties and headers.
    pub properties: Properties,
}

/// What a new task is made with, besides its body.
#[derive(Clone, Debug, Default)]
pub struct TaskOptions {
    /// The task's priority, which counts on queues that have priorities.
    pub priority: Option<u8>,
    /// How long the task may lie in the queue before the broker discards it.
    pub ttl: Option<Duration>,
    /// Headers.
    pub headers: Vec<Header>,
    /// The id; a new one where there is none.
    pub id: Option<ShortString>,
    /// The content type.
    pub content_type: Option<ShortString>,
}

/// What new tasks are made after.
#[derive(Clone, Debug)]
pub struct Template {
    id: Option<ShortString>,
    /// The last 48 bits of all ids.
    batch: u64,
    /// How many ids there are.
    count: Cell<u32>,
    /// All but the id and the timestamp.
    properties: Properties,
}

impl Template {
    /// Tasks as these options want them.
    pub fn new(options: &TaskOptions) -> Self {
        let mut properties = Properties::persistent();
        if let Some(priority) = options.priority {
            properties = properties.with_priority(priority);
        }
        if let Some(ttl) = options.ttl {
            properties = properties.with_expiration(ttl.as_millis());
        }
        if let Some(content_type) = &options.content_type {
            properties = properties.with_content_type(content_type.0.clone());
        }
        for header in &options.headers {
            properties = properties.with_header(&header.name, header.value.clone());
        }
        Self {
            id: options.id.clone(),
            // They are random.
            batch: Uuid::now_v7().as_u64_pair().1 & 0xffff_ffff_ffff,
            count: Cell::new(0),
            properties,
        }
    }

    /// A new UUID v7, of the time, the number of those before it, and the mark of all.
    fn new_id(&self) -> String {
        let count = self.count.replace(self.count.get().wrapping_add(1));
        let mut rest = [0; 10];
        // The version and the variant take the places of the first 4 bits, and of 2 more.
        rest[..2].copy_from_slice(&(count >> 14).to_be_bytes()[2..]);
        rest[2..4].copy_from_slice(&count.to_be_bytes()[2..]);
        rest[4..].copy_from_slice(&self.batch.to_be_bytes()[2..]);
        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let millis = u64::try_from(since.unwrap_or_default().as_millis());
        let id = Builder::from_unix_timestamp_millis(millis.unwrap_or(u64::MAX), &rest);
        id.into_uuid().to_string()
    }

    /// What the ids of all these tasks end with, by which they can be cancelled.
    pub fn batch(&self) -> String {
        format!("{:012x}", self.batch)
    }

    /// A new persistent task with an id (UUID v7, unless the options say otherwise) and a timestamp.
    pub fn task(&self, body: Vec<u8>) -> Task {
        let id = match &self.id {
            Some(id) => id.0.clone(),
            None => self.new_id(),
        };
        let properties = self.properties.clone().with_id(id);
        let properties = properties.with_timestamp(seconds_since_1970());
        Task {
            body: body.into(),
            properties,
        }
    }
}

impl From<Delivery> for Task {
    fn from(delivery: Delivery) -> Self {
        let (body, properties) = (delivery.body.into(), delivery.properties);
        Self { body, properties }
    }
}

impl Task {
    /// The id, empty where another program gave none.
    pub fn id(&self) -> &str {
        self.properties.id().unwrap_or_default()
    }

    /// Its place in its list, from 1, if `new_task` has sent it: the end of its `correlation_id`, which also
    /// says to which list a result belongs.
    pub fn number(&self) -> Option<u64> {
        let id = self.properties.correlation_id()?;
        id.rsplit('/').next()?.parse().ok()
    }

    /// Whether no other task has its id: `new_task` makes such ids, with a timestamp next to them,
    /// unless the user gives one.
    pub fn has_own_id(&self) -> bool {
        let id = Uuid::try_parse(self.id());
        id.is_ok_and(|id| id.get_version_num() == 7) && self.made().is_some()
    }

    /// The time in its id, since 1970. An id of another time than the task's was given by the user.
    fn made(&self) -> Option<Duration> {
        let told = Duration::from_secs(self.properties.timestamp()?);
        let id = Uuid::try_parse(self.id()).ok()?;
        let (seconds, nanos) = id.get_timestamp()?.to_unix();
        let made = Duration::new(seconds, nanos);
        (made.abs_diff(told) <= Duration::from_secs(2)).then_some(made)
    }

    /// What its id has in common with those of all tasks that the same `new_task` has sent.
    pub fn batch(&self) -> Option<&str> {
        let id = self.id();
        self.has_own_id().then(|| id.rsplit('-').next())?
    }

    /// When it was sent, as far as it says so: to a millisecond where its id was made with the task,
    /// otherwise to a second.
    pub fn sent_at(&self) -> Option<SystemTime> {
        let told = Duration::from_secs(self.properties.timestamp()?);
        UNIX_EPOCH.checked_add(self.made().unwrap_or(told))
    }

    /// A copy with these properties.
    pub fn with(&self, properties: Properties) -> Self {
        let body = self.body.clone();
        Self { body, properties }
    }

    /// The body as one harmless line, not more of it than a person reads.
    pub fn line(&self) -> String {
        line(&self.body)
    }
}

/// A body as one harmless line, not more of it than a person reads.
pub fn line(body: &[u8]) -> String {
    shown(body, body.len())
}

/// The line of a body of `size` bytes, of which these are the first.
fn shown(bytes: &[u8], size: usize) -> String {
    match bytes.get(..LINE_MAX) {
        Some(begin) if size > LINE_MAX => format!("{}… ({size} bytes)", visible(begin)),
        _ => visible(bytes),
    }
}

/// Escaped, with what nobody sees: spaces at the end, and characters without a width. A file whose name has one
/// is not found without it.
fn visible(bytes: &[u8]) -> String {
    let text = escape(bytes);
    let seen = text.trim_end_matches(' ');
    let spaces = "\\x20".repeat(text.len() - seen.len());
    let is_invisible = |c: char| matches!(c, '\u{ad}' | '\u{200b}' | '\u{2060}' | '\u{feff}');
    if !seen.contains(is_invisible) {
        return seen.to_owned() + &spaces;
    }
    let parts = seen.chars().map(|c| match c {
        c if is_invisible(c) => c.escape_unicode().to_string(),
        c => c.to_string(),
    });
    parts.chain([spaces]).collect()
}

fn seconds_since_1970() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

/// Text of 1 to 255 bytes, as AMQP's short strings are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShortString(pub(crate) String);

impl FromStr for ShortString {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.len() {
            0 => Err("it is empty".to_owned()),
            1..=SHORT_STRING_MAX => Ok(Self(text.to_owned())),
            len => Err(format!(
                "it has {len} bytes, and AMQP allows {SHORT_STRING_MAX}"
            )),
        }
    }
}

/// One header, as `NAME=VALUE`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    name: String,
    value: String,
}

impl FromStr for Header {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let Some((name, value)) = text.split_once('=') else {
            return Err("it should look like NAME=VALUE".to_owned());
        };
        let ShortString(name) = name.parse().map_err(|why| format!("its name: {why}"))?;
        // RabbitMQ routes by `CC` and `BCC`, which must be lists; `x-death` and its like are
        // written by the broker, `task-...` by `worker`.
        let lower = name.to_ascii_lowercase();
        if ["cc", "bcc"].contains(&lower.as_str()) || lower.starts_with("x-") {
            return Err(format!("RabbitMQ gives `{name}` a meaning of its own"));
        }
        if lower.starts_with("task-") {
            return Err("headers that begin with `task-` are written by worker".to_owned());
        }
        Ok(Self {
            name,
            value: value.to_owned(),
        })
    }
}

#[cfg(test)]
mod tests;
