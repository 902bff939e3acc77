//! A task, and what its properties say about its origin.

use bytes::Bytes;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use uuid::Uuid;
use wq_amqp::origin::Origin;
use wq_amqp::{Delivery, Properties};
use wq_base::line;
use wq_base::list::{MAX_POSITION_OF_ID, position_of_uuid};

/// A task to publish, or one that was delivered.
#[derive(Clone, Debug, PartialEq)]
pub struct Task {
    /// The task's data, which can be any bytes. It is reference-counted, so that the task's retries and dead letter
    /// need no copy.
    pub body: Bytes,
    pub properties: Properties,
}

impl From<Delivery> for Task {
    fn from(delivery: Delivery) -> Self {
        Self {
            body: delivery.body.into(),
            properties: delivery.properties,
        }
    }
}

impl Task {
    /// Returns the task ID; empty if the publisher set none.
    pub fn id(&self) -> &str {
        self.properties.id().unwrap_or_default()
    }

    /// Returns the task's position in the list that `new_task` sent, from 1. The position is the last
    /// part of the `correlation_id`, whose first part identifies the list.
    pub fn number(&self) -> Option<u64> {
        let id = self.properties.correlation_id()?;
        id.rsplit('/').next()?.parse().ok()
    }

    /// Returns the task's position among the tasks that were actually sent with the batch ID `batch`, from 1. Unlike
    /// [`Self::number`], this position leaves no gap for an input that was too large to send.
    pub fn position_in(&self, batch: &str) -> Option<u64> {
        if !self.id().ends_with(batch) {
            return None;
        }

        let position = position_of_uuid(self.generated_id()?);
        let laps = self.number()?.checked_sub(position)? / MAX_POSITION_OF_ID;
        Some(position + laps * MAX_POSITION_OF_ID)
    }

    /// Whether `new_task` generated the ID, which is therefore unique.
    pub fn has_generated_id(&self) -> bool {
        self.generated_id().is_some()
    }

    /// Returns the task's ID as a UUID, if `new_task` generated it.
    fn generated_id(&self) -> Option<Uuid> {
        let id = Uuid::try_parse(self.id()).ok()?;
        if id.get_version_num() != 7 || self.id_time(id).is_none() {
            return None;
        }
        Some(id)
    }

    /// Returns the time since 1970 that is embedded in `id`, the task's ID, if `new_task` generated the ID. If that
    /// time is more than two seconds from the task's timestamp, the ID must have come from the user, and the result is
    /// `None`.
    fn id_time(&self, id: Uuid) -> Option<Duration> {
        let timestamp = Duration::from_secs(self.properties.timestamp()?);
        let (seconds, nanos) = id.get_timestamp()?.to_unix();
        let id_time = Duration::new(seconds, nanos);

        if id_time.abs_diff(timestamp) > Duration::from_secs(2) {
            return None;
        }
        Some(id_time)
    }

    /// Returns the ID of the task's batch (the `new_task` call that sent it), if `new_task` generated the task's ID.
    pub fn batch(&self) -> Option<&str> {
        if !self.has_generated_id() {
            return None;
        }
        self.id().rsplit('-').next()
    }

    /// Returns the task's timestamp in seconds since 1970. Some applications write milliseconds or a smaller unit.
    pub fn timestamp_in_seconds(&self) -> Option<u64> {
        /// In seconds, this is the year 5138. In milliseconds, it is 1973.
        const MAX_SECONDS: u64 = 100_000_000_000;

        let mut timestamp = self.properties.timestamp()?;
        while timestamp > MAX_SECONDS {
            timestamp /= 1000;
        }
        Some(timestamp)
    }

    /// Returns when the task was sent. The time is accurate to the millisecond if `new_task` generated the task's ID,
    /// and otherwise to the second.
    pub fn sent_at(&self) -> Option<SystemTime> {
        let timestamp = Duration::from_secs(self.timestamp_in_seconds()?);
        let id = Uuid::try_parse(self.id()).ok();
        let id_time = id.and_then(|id| self.id_time(id));
        UNIX_EPOCH.checked_add(id_time.unwrap_or(timestamp))
    }

    /// Returns the task's exchange and routing key, if it came through a named exchange.
    pub fn origin(&self) -> Option<Origin> {
        Origin::of(&self.properties)
    }

    /// Returns a copy of the task that has the given `properties`.
    pub fn with(&self, properties: Properties) -> Self {
        let body = self.body.clone();
        Self { body, properties }
    }

    /// Formats the body as one escaped, truncated line.
    pub fn line(&self) -> String {
        line(&self.body)
    }
}
