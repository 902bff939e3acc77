//! The type and the arguments of a work queue that is created without `--queue-type`.

use super::existing::{CONSUMER_TIMEOUT, DELIVERY_LIMIT_ARGUMENT, TYPE};
use super::name::DEFAULT_QUEUE;
use super::queue_type::{DELIVERY_LIMIT, DefaultType, QueueType};
use super::work_queue::{KnownQueue, WorkQueue};
use std::ops::Range;
use std::time::Duration;
use wq_amqp::{Argument, BrokerVersion, QueueArguments};

/// The first RabbitMQ version whose classic queues confirm a message without syncing it.
const FIRST_WITHOUT_SYNC: BrokerVersion = (4, 0);

/// The RabbitMQ versions in which only an argument of the queue can keep the broker from redelivering a running task
/// after 30 minutes. These versions do not compare that argument, so other programs can still declare the queue.
const WITH_TIMEOUT_PER_QUEUE: Range<BrokerVersion> = (3, 12)..(4, 3);

/// An `x-consumer-timeout` of one year, which in effect disables the acknowledgement timeout.
pub(super) const LONGEST_TASK: Duration = Duration::from_hours(365 * 24);

impl WorkQueue {
    /// Returns the arguments with which a missing queue is created on a broker of this `version`.
    pub fn creation_arguments(&self, version: BrokerVersion) -> QueueArguments {
        let mut arguments = self.arguments();

        if self.defaults_to_quorum(version) {
            arguments = arguments.with_text(TYPE, QueueType::Quorum.name());
            if self.lifts_delivery_limit() {
                arguments = arguments.with_number(DELIVERY_LIMIT_ARGUMENT, DELIVERY_LIMIT);
            }
        }
        if self.queue_type.is_none() && WITH_TIMEOUT_PER_QUEUE.contains(&version) {
            arguments = arguments.with_milliseconds(CONSUMER_TIMEOUT, LONGEST_TASK);
        }
        arguments
    }

    /// Whether the queue is created as a quorum queue although the user has not asked for that.
    pub(super) fn defaults_to_quorum(&self, version: BrokerVersion) -> bool {
        self.default_type == DefaultType::Safe
            && self.queue_type.is_none()
            && self.max_priority.is_none()
            && version >= FIRST_WITHOUT_SYNC
    }

    /// Whether a quorum queue of this name is created with [`DELIVERY_LIMIT`]. The tutorial's queue is not, because the
    /// broker would then refuse the declaration of RabbitMQ's own programs.
    pub(super) fn lifts_delivery_limit(&self) -> bool {
        self.name.as_str() != DEFAULT_QUEUE
    }

    /// Returns the settings for declaring again a queue that was found with the type `actual`. A classic queue is created
    /// as such after a deletion, so that the programs that share it can still declare it.
    pub fn as_found(&self, actual: Option<QueueType>) -> Self {
        let default_type = match actual {
            Some(QueueType::Classic) => DefaultType::OfVhost,
            Some(QueueType::Quorum) | None => self.default_type,
        };
        Self {
            default_type,
            ..self.clone()
        }
    }
}

impl KnownQueue {
    /// Removes the found arguments that come from [`WorkQueue::creation_arguments`]. Their exact values show that the
    /// queue is ours, so its type does not point to another owner either.
    pub(super) fn without_default_arguments(mut self) -> Self {
        let defaults = QueueArguments::default()
            .with_number(DELIVERY_LIMIT_ARGUMENT, DELIVERY_LIMIT)
            .with_milliseconds(CONSUMER_TIMEOUT, LONGEST_TASK);
        let is_default = |name: &&str, value: &mut Argument| defaults.0.get(name) == Some(value);

        let found = &mut self.found_arguments.0;
        let removed: Vec<_> = found
            .extract_if(.., is_default)
            .map(|(name, _)| name)
            .collect();
        if !removed.is_empty() {
            found.remove(TYPE);
        }

        self.has_default_limit = removed.contains(&DELIVERY_LIMIT_ARGUMENT);
        self
    }
}
