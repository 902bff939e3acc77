//! Remembers that deliveries may still be held for a connection that this worker has lost.
//!
//! The broker's counts do not include these deliveries until it requeues them, so an empty queue proves nothing.
//! The broker requeues all deliveries of a connection at once, and counts that connection's consumer until then.

use crate::consumer::core::recently_finished::fingerprint;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use work_queue::task::Task;

/// How long tasks stay hidden on a frozen or cut-off node. The cluster notices that after up to 75 s,
/// and RabbitMQ 4.3 requeues them a minute later.
const SILENT_NODE_TIME: Duration = Duration::from_secs(150);

#[derive(Debug, Default)]
pub(super) struct LostDeliveries(Vec<Loss>);

/// One lost connection.
#[derive(Debug)]
struct Loss {
    /// The fingerprints of the unacknowledged tasks that had arrived.
    tasks: BTreeSet<u64>,
    /// The time by which the broker has certainly requeued the tasks; `None` until the worker has reconnected.
    requeued_by: Option<Instant>,
}

impl LostDeliveries {
    /// Records a connection that was lost with these unsettled tasks.
    pub fn add<'a>(&mut self, tasks: impl Iterator<Item = &'a Task>, now: Instant) {
        self.expire(now);
        self.0.push(Loss {
            tasks: tasks.map(fingerprint).collect(),
            requeued_by: None,
        });
    }

    /// Starts the wait of `time` for the broker to requeue the lost deliveries. The wait begins only after a
    /// reconnect, because the broker's own timers may not have run while it was unreachable.
    pub fn start_timers(&mut self, mut time: Duration, requeue_is_free: bool, now: Instant) {
        // Requeues are free on RabbitMQ 4.3's quorum queues, which also keep the deliveries of a
        // lost node for a minute.
        if requeue_is_free {
            time = time.max(SILENT_NODE_TIME);
        }
        for loss in &mut self.0 {
            loss.requeued_by.get_or_insert(now + time);
        }
    }

    /// Forgets the lost connection that held `task`, since the broker requeues all its deliveries at once.
    pub fn on_delivery(&mut self, task: &Task, redelivered: bool) {
        if !self.0.is_empty() && (redelivered || task.has_generated_id()) {
            let task = fingerprint(task);
            self.0.retain(|loss| !loss.tasks.contains(&task));
        }
    }

    pub fn expire(&mut self, now: Instant) {
        self.0
            .retain(|loss| loss.requeued_by.is_none_or(|at| now < at));
    }

    /// Whether the broker may still hold deliveries for a lost connection, including deliveries that never arrived.
    pub fn are_possible(&self) -> bool {
        !self.0.is_empty()
    }

    /// Returns until when the broker may withhold tasks that this worker had received over a lost connection.
    pub fn held_until(&self) -> Option<Instant> {
        let with_tasks = self.0.iter().filter(|loss| !loss.tasks.is_empty());
        with_tasks.filter_map(|loss| loss.requeued_by).max()
    }
}
