//! What the arguments of another program's queue mean for its tasks.

use super::existing::{DELIVERY_LIMIT_ARGUMENT, EXPIRIES, LENGTH_LIMITS, OVERFLOW, PRIORITY, TYPE};
use super::queue_type::{DELIVERY_LIMIT, QueueType};
use super::work_queue::{Declare, KnownQueue, WorkQueue};
use std::time::Duration;
use wq_amqp::Argument;

impl KnownQueue {
    /// Whether the queue has a type or arguments that the settings `work` do not give. If such a queue is deleted, only
    /// its owner may create it again, because the broker would refuse the owner's declaration of our replacement.
    pub fn has_other_owner(&self, work: &WorkQueue) -> bool {
        let differs = self.has_unknown_arguments || !self.found_arguments.0.is_empty();
        work.declare == Declare::Yes && differs
    }

    /// Whether workers may prefetch tasks without being asked to. Any argument but the type shows that an application
    /// owns the queue. It may depend on the order of the tasks, or read the tasks that a worker has returned as copies.
    pub fn allows_prefetching(&self) -> bool {
        let has_only_type = self.found_arguments.0.keys().all(|name| *name == TYPE);
        has_only_type && !self.has_unknown_arguments
    }

    /// Returns the value of the numeric argument `name`. A negative delivery limit turns that limit off.
    pub(super) fn limit(&self, name: &str) -> Option<u64> {
        match self.found_arguments.0.get(name)? {
            Argument::Number(limit) => u64::try_from(*limit).ok(),
            Argument::Text(_) | Argument::Flag(_) => None,
        }
    }

    /// Whether the queue has priorities that the user's options do not mention.
    pub(crate) fn has_own_priorities(&self) -> bool {
        self.found_arguments.0.contains_key(PRIORITY)
    }

    /// Whether the queue refuses new tasks while it is full, instead of dropping its oldest tasks.
    pub fn refuses_when_full(&self) -> bool {
        let Some(Argument::Text(overflow)) = self.found_arguments.0.get(OVERFLOW) else {
            return false;
        };

        // A quorum queue ignores `reject-publish-dlx`.
        let is_quorum = self.queue_type == Some(QueueType::Quorum);
        overflow == "reject-publish" || (overflow == "reject-publish-dlx" && !is_quorum)
    }

    /// Returns how long a task may wait in the queue before the broker drops it.
    pub fn message_ttl(&self) -> Option<Duration> {
        self.limit("x-message-ttl").map(Duration::from_millis)
    }

    /// Whether this is a quorum queue whose arguments do not lift the delivery limit, as our own queues do.
    pub fn may_limit_deliveries(&self) -> bool {
        let is_lifted = self.has_default_limit
            || matches!(
                self.found_arguments.0.get(DELIVERY_LIMIT_ARGUMENT),
                Some(Argument::Number(..0 | DELIVERY_LIMIT..))
            );
        self.queue_type == Some(QueueType::Quorum) && !is_lifted && !self.is_cut_off
    }

    /// Whether the broker deletes the queue once it has been unused for some time.
    pub fn expires(&self) -> bool {
        self.found_arguments.0.contains_key("x-expires")
    }

    /// Returns a warning that names the arguments with which the broker may drop tasks from the queue `work`.
    pub fn loss_warning(&self, work: &WorkQueue) -> Option<String> {
        let mut names = EXPIRIES.to_vec();
        if !self.refuses_when_full() {
            names.extend(LENGTH_LIMITS);
        }

        names.retain(|name| self.limit(name).is_some());
        let queue = &work.name;

        if !names.is_empty() {
            let names = names.join("` and `");
            Some(format!(
                "queue `{queue}` was declared with `{names}`, so the broker may drop tasks that it has confirmed"
            ))
        } else if self.is_cut_off {
            Some(format!(
                "cannot check the type and the limits of queue `{queue}`, because the broker cuts off long replies"
            ))
        } else {
            None
        }
    }
}

/// How the user ends a worker's wait for the owner of a queue.
pub const END_OF_WAIT: &str =
    "to end the wait, declare the queue, or restart the worker if the owner is gone for good";

/// Explains why `queue` is not created again. See [`KnownQueue::has_other_owner`].
pub fn describe_wait_for_owner(queue: &str) -> String {
    format!(
        "queue `{queue}` is gone, and had a type or arguments of its own; waiting for its owner to declare it again"
    )
}
