//! The work queue's settings, and what is known about the queue on the broker.

use super::name::QueueName;
use super::queue_type::{DefaultType, QueueType};
use wq_amqp::{BrokerVersion, QueueArguments};

/// Whether queues are declared (`--no-declare`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Declare {
    /// Declare queues, creating those that are missing.
    Yes,
    /// Use existing queues only, for users without the configure permission.
    No,
}

/// The user's settings for the work queue, which is always durable.
#[derive(Clone, Debug)]
pub struct WorkQueue {
    pub name: QueueName,
    /// The queue type that the user requires. With `None`, an existing queue may be classic or quorum.
    pub queue_type: Option<QueueType>,
    /// The type of a new queue if the user requires none.
    pub default_type: DefaultType,
    /// The highest task priority that a classic queue supports (`x-max-priority`). With `None`, an existing queue may
    /// have any priorities.
    pub max_priority: Option<u8>,
    /// Whether this queue and its auxiliary queues are declared.
    pub declare: Declare,
}

impl WorkQueue {
    /// Returns the arguments that the user has asked for.
    pub(super) fn arguments(&self) -> QueueArguments {
        let mut arguments = QueueArguments::default();
        if let Some(queue_type) = self.queue_type {
            arguments = arguments.with_text("x-queue-type", queue_type.name());
        }
        if let Some(max_priority) = self.max_priority {
            arguments = arguments.with_number("x-max-priority", i64::from(max_priority));
        }
        arguments
    }
}

/// Returns a message that explains why `--priority` has no effect on this queue and broker, or `None` if it works.
pub fn priority_note(
    queue: &WorkQueue,
    queue_type: QueueType,
    version: BrokerVersion,
) -> Option<String> {
    const FIRST_WITH_QUORUM_PRIORITIES: BrokerVersion = (4, 0);
    let name = &queue.name;
    match (queue_type, queue.max_priority) {
        // A classic queue that accepted a declaration without `x-max-priority` has no priorities.
        (QueueType::Classic, None) => Some(format!(
            "--priority has no effect: queue `{name}` was created without priorities; use another \
             name with --queue, and create that queue with --max-priority 5"
        )),
        (QueueType::Quorum, _) if version < FIRST_WITH_QUORUM_PRIORITIES => Some(format!(
            "--priority has no effect: queue `{name}` is a quorum queue; these have priorities \
             only since RabbitMQ 4.0 (this is {}.{})",
            version.0, version.1
        )),
        (QueueType::Classic | QueueType::Quorum, _) => None,
    }
}

/// What declaring a queue has revealed about it.
#[derive(Clone, Debug, Default)]
pub struct KnownQueue {
    /// The work queue's actual type, if known.
    pub queue_type: Option<QueueType>,
    /// Whether the queue may have arguments that this process has neither declared nor found.
    pub has_unknown_arguments: bool,
    /// The arguments that the broker has revealed, beyond the user's settings and our defaults.
    pub found_arguments: QueueArguments,
    /// Whether the queue has the `x-delivery-limit` that we give to quorum queues, which is never reached.
    pub has_default_limit: bool,
    /// Whether a reply that the broker has cut off may hide further arguments.
    pub is_cut_off: bool,
    /// Whether this declaration created the work queue.
    pub was_created: bool,
    /// Whether the queue is so new that it may not be on disk yet, and could be lost if the broker is killed.
    pub may_be_unsynced: bool,
    /// Whether the queue has been checked fully, so that it need not be declared again.
    pub is_declared: bool,
}

impl KnownQueue {
    pub(super) fn of(queue_type: QueueType) -> Self {
        Self {
            queue_type: Some(queue_type),
            is_declared: true,
            ..Self::default()
        }
    }

    /// Describes a queue that is only known to exist, and must still be declared.
    pub(super) fn found() -> Self {
        Self::default()
    }

    /// Describes an existing queue that is used without knowing its arguments.
    pub(super) fn unverified() -> Self {
        Self {
            has_unknown_arguments: true,
            is_declared: true,
            ..Self::default()
        }
    }
}
