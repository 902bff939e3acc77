//! Where a message is published: the work queue, an auxiliary queue, or a client awaiting a result.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::queue_type::QueueType;
use super::work_queue::{Declare, WorkQueue};
use crate::amqp::QueueArguments;
use std::time::Duration;

/// The queue to which a message is published. Of these queues, only the auxiliary ones get arguments that
/// the user has not asked for, so that other clients can still declare the work queue without arguments.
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

    /// Returns the `expiration` property for a task sent to this destination.
    ///
    /// The queue's `x-message-ttl` is not enough. When several clients declare a quorum queue at
    /// once, RabbitMQ 3.10 accepts messages just before it applies the TTL. Such a message never
    /// expires and blocks all later ones (three nodes, four clients: 43 of 150 queues; with this
    /// property, 0 of 120).
    ///
    /// With `--no-declare` there is no expiration, since the queue's dead-letter target is unknown.
    pub fn expiration(&self, declare: Declare) -> Option<Duration> {
        match self {
            Self::Delay(delay) if declare == Declare::Yes => Some(*delay),
            _ => None,
        }
    }

    /// Returns the arguments for declaring the destination. `queue_type` applies to a dead-letter queue.
    pub fn arguments(&self, work: &WorkQueue, queue_type: QueueType) -> QueueArguments {
        match self {
            Self::Work => work.arguments(),
            // These queues are declared by the client that receives the results, so no arguments are needed here.
            Self::Reply(_) | Self::Results(_) => QueueArguments::default(),
            Self::Dead(_) => queue_type.arguments(),
            Self::Delay(delay) => Auxiliary::Delay(*delay).arguments(&work.name),
        }
    }
}
