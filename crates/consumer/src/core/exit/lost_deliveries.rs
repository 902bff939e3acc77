//! Remembers that deliveries may still be held for a connection that this worker has lost.
//!
//! Until the broker notices the loss, it keeps those tasks out of the queue's task count, so an empty queue does not
//! prove that no task is left. It also keeps the lost connection's consumer in the consumer count. When it notices the
//! loss, it requeues all those tasks at once.

use crate::core::recently_finished::fingerprint;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_queue::task::Task;

/// How long the broker may take to requeue the tasks that were delivered through a frozen or cut-off cluster node. The
/// cluster notices the failure after up to 75 s, and RabbitMQ 4.3 requeues the tasks a minute later.
const SILENT_NODE_TIME: Duration = Duration::from_secs(150);

#[derive(Debug, Default)]
pub(super) struct LostDeliveries(Vec<Loss>);

/// A lost connection whose deliveries the broker may not have requeued yet.
#[derive(Debug)]
struct Loss {
    /// The hashes of the tasks that the worker had received over the lost connection and not acknowledged.
    tasks: BTreeSet<u64>,
    /// The time by which the broker has certainly requeued the tasks of the lost connection; `None` until the worker
    /// has reconnected.
    requeued_by: Option<Instant>,
}

impl LostDeliveries {
    /// Records that a connection was lost while `tasks` were unacknowledged.
    pub(super) fn add<'a>(&mut self, tasks: impl Iterator<Item = &'a Task>, now: Instant) {
        self.expire(now);
        self.0.push(Loss {
            tasks: tasks.map(fingerprint).collect(),
            requeued_by: None,
        });
    }

    /// Sets the deadline, `time` from now, by which the broker is assumed to have requeued the tasks of lost
    /// connections. The time counts from the reconnect, not the loss, because the broker's timers may not have run
    /// during an outage.
    pub(super) fn start_timers(&mut self, mut time: Duration, requeue_is_free: bool, now: Instant) {
        // `requeue_is_free` identifies a quorum queue of RabbitMQ 4.3 or later. Such a queue keeps the deliveries of a
        // lost node for an extra minute, so the wait is longer.
        if requeue_is_free {
            time = time.max(SILENT_NODE_TIME);
        }

        for loss in &mut self.0 {
            loss.requeued_by.get_or_insert(now + time);
        }
    }

    /// Records a delivery. If `task` was unacknowledged on a lost connection, the worker stops waiting for the broker
    /// to requeue that connection's other tasks, because the broker requeues them all at once.
    pub(super) fn on_delivery(&mut self, task: &Task, redelivered: bool) {
        if !self.0.is_empty() && (redelivered || task.has_generated_id()) {
            let task = fingerprint(task);
            self.0.retain(|loss| !loss.tasks.contains(&task));
        }
    }

    pub(super) fn expire(&mut self, now: Instant) {
        self.0
            .retain(|loss| loss.requeued_by.is_none_or(|at| now < at));
    }

    /// Whether the broker may still hold deliveries for a lost connection, including deliveries that never arrived.
    pub(super) fn are_possible(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns until when the broker may withhold tasks that this worker had received over a lost connection.
    pub(super) fn held_until(&self) -> Option<Instant> {
        let with_tasks = self.0.iter().filter(|loss| !loss.tasks.is_empty());
        with_tasks.filter_map(|loss| loss.requeued_by).max()
    }
}
