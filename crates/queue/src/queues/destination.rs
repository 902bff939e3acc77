//! Where a message is published: the work queue, an auxiliary queue, or a client awaiting a result.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::queue_type::QueueType;
use super::work_queue::{Declare, WorkQueue};
use std::time::Duration;
use wq_amqp::{BrokerVersion, QueueArguments};

/// The queue to which a message is published.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Destination {
    /// The tail of the work queue.
    Work,
    /// The delay queue that returns tasks to the work queue after this time.
    Delay(Duration),
    /// The dead-letter queue with this name.
    Dead(QueueName),
    /// The direct reply-to address or exclusive queue of a client that waits for a result. If that
    /// client is gone, the result counts as delivered.
    Reply(String),
    /// The results queue with this name. If the queue is gone, its results are no longer wanted.
    Results(String),
}

impl Destination {
    /// Returns the name of the destination's queue, given the name of the `work` queue. The name is empty for `Reply`.
    pub fn queue(&self, work: &QueueName) -> String {
        match self {
            Self::Work => work.as_str().to_owned(),
            Self::Reply(_) => String::new(),
            Self::Results(name) => name.clone(),
            Self::Delay(delay) => Auxiliary::Delay(*delay).name(work),
            Self::Dead(name) => name.as_str().to_owned(),
        }
    }

    /// Returns the `expiration` property for a task sent to this destination: the delay for a delay queue, else `None`.
    ///
    /// The delay queue's own `x-message-ttl` is not enough. When several clients declare a quorum queue at once,
    /// RabbitMQ 3.10 accepts messages just before it applies the TTL. Such a message never expires and blocks all later
    /// messages. With three nodes and four clients, 43 of 150 queues got stuck without this property, and 0 of 120 with
    /// it.
    ///
    /// With `--no-declare` the result is always `None`, because it is unknown where the queue sends expired messages.
    pub fn expiration(&self, declare: Declare) -> Option<Duration> {
        match self {
            Self::Delay(delay) if declare == Declare::Yes => Some(*delay),
            _ => None,
        }
    }

    /// Returns the arguments for declaring the destination. `queue_type` applies to a dead-letter queue.
    pub fn arguments(
        &self,
        work: &WorkQueue,
        queue_type: QueueType,
        version: BrokerVersion,
    ) -> QueueArguments {
        match self {
            Self::Work => work.creation_arguments(version),
            // These queues are declared by the client that receives the results, so no arguments are needed here.
            Self::Reply(_) | Self::Results(_) => QueueArguments::default(),
            Self::Dead(_) => queue_type.arguments(),
            Self::Delay(delay) => Auxiliary::Delay(*delay).arguments(&work.name),
        }
    }
}
