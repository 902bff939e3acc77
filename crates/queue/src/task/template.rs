//! Creates new tasks and their IDs.

use super::headers;
use super::message::Task;
use super::user_header::{Header, ShortString};
use std::cell::Cell;
use std::num::NonZeroU32;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::{Builder, Uuid};
use wq_amqp::Properties;
use wq_base::list::MAX_POSITION_OF_ID;

/// The largest possible batch ID, the 48-bit number that all tasks of one `new_task` call share.
pub const MAX_BATCH: u64 = 0xffff_ffff_ffff;

/// The user's settings for new tasks.
#[derive(Clone, Debug, Default)]
pub struct TaskOptions {
    /// The priority, which only priority queues honor.
    pub priority: Option<u8>,
    /// How long the task may wait in the queue before the broker discards it.
    pub ttl: Option<Duration>,
    /// Custom message headers.
    pub headers: Vec<Header>,
    /// The ID to give to every task, or `None` to generate a unique ID for each task.
    pub id: Option<ShortString>,
    /// Whether, if the user gives all tasks the same `id`, each task also gets a unique generated ID in a header. The
    /// `--history` records need the unique ID to tell the tasks apart.
    pub has_key: bool,
    /// The maximum number of input items that are packed into one task's body (`new_task -n`), or `None` if items are
    /// not packed.
    pub group: Option<NonZeroU32>,
    pub content_type: Option<ShortString>,
    /// The batch ID, which all these tasks share, or `None` to generate a random ID.
    pub batch: Option<u64>,
    /// If the tasks are inputs of `worker run`, the value of their header [`headers::RUN`], which says how an input is
    /// passed to the command.
    pub run: Option<&'static str>,
}

/// Generates a random batch ID.
pub fn new_batch() -> u64 {
    // The low 48 bits of a UUID v7 are random.
    Uuid::now_v7().as_u64_pair().1 & MAX_BATCH
}

/// Creates the tasks of one batch (one `new_task` call), which share their options and a batch ID.
#[derive(Clone, Debug)]
pub struct Template {
    id: Option<ShortString>,
    has_key: bool,
    /// The batch ID: the last 48 bits of every generated task ID.
    batch: u64,
    /// How many IDs have been generated.
    count: Cell<u32>,
    /// The properties that all tasks share.
    properties: Properties,
}

impl Template {
    /// Creates the template for a new batch of tasks, all of which get these `options`.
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
        if let Some(size) = options.group {
            properties = properties.with_header(headers::GROUP, size.to_string());
        }
        if let Some(passing) = options.run {
            properties = properties.with_header(headers::RUN, passing.to_owned());
        }
        for header in &options.headers {
            properties = properties.with_header(&header.name, header.value.clone());
        }

        Self {
            id: options.id.clone(),
            has_key: options.has_key && options.id.is_some(),
            batch: options.batch.unwrap_or_else(new_batch),
            count: Cell::new(0),
            properties,
        }
    }

    /// Generates a UUID v7 from the time, a sequence number and the batch ID.
    pub(super) fn new_id(&self) -> String {
        let count = self.count.replace(self.count.get().wrapping_add(1));

        let mut rest = [0; 10];
        // Store 26 bits of `count` in bytes 0 to 3, avoiding the top 4 bits of byte 0 and the top 2 bits of byte 2,
        // which the UUID's version and variant overwrite.
        rest[..2].copy_from_slice(&(count >> 14).to_be_bytes()[2..]);
        rest[2..4].copy_from_slice(&count.to_be_bytes()[2..]);
        rest[4..].copy_from_slice(&self.batch.to_be_bytes()[2..]);

        let since = SystemTime::now().duration_since(UNIX_EPOCH);
        let millis = u64::try_from(since.unwrap_or_default().as_millis());
        let id = Builder::from_unix_timestamp_millis(millis.unwrap_or(u64::MAX), &rest);
        id.into_uuid().to_string()
    }

    /// Returns the batch ID, as `worker cancel --batch` takes it.
    pub fn batch(&self) -> String {
        format!("{:012x}", self.batch)
    }

    /// Makes the next generated task ID contain `position`, the task's position in its batch, which counts from 1.
    pub fn skip_to(&self, position: u64) {
        let count = position.saturating_sub(1) % MAX_POSITION_OF_ID;
        self.count.set(u32::try_from(count).unwrap_or_default());
    }

    /// Creates a persistent task with an ID and a timestamp.
    pub fn task(&self, body: Vec<u8>) -> Task {
        let id = match &self.id {
            Some(id) => id.0.clone(),
            None => self.new_id(),
        };

        let mut properties = self.properties.clone().with_id(id);
        if self.has_key {
            properties = properties.with_header(headers::KEY, self.new_id());
        }

        let properties = properties.with_timestamp(seconds_since_1970());
        Task {
            body: body.into(),
            properties,
        }
    }
}

fn seconds_since_1970() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_base::list::position_of_id;

    #[test]
    fn generated_ids_hold_the_positions_of_their_tasks() {
        let template = Template::new(&TaskOptions::default());
        for position in 1..=20_000 {
            let task = template.task(Vec::new());
            assert_eq!(position_of_id(task.id(), &template.batch()), Some(position));
        }
    }
}
