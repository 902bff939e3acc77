//! Remembers that deliveries may still be held for a connection that this worker has lost.
//!
//! Until the broker requeues them they are in no count, so an empty queue proves nothing. It requeues
//! all deliveries of a connection at once, and counts that connection's consumer until then.

use super::recently_finished::fingerprint;
use super::tasks::Stage;
use super::{Ack, Job, Worker};
use crate::base::Fault;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use strum::VariantArray as _;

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
    /// When the broker has certainly requeued them; `None` until the worker has reconnected.
    requeued_by: Option<Instant>,
}

impl LostDeliveries {
    /// Forgets the loss that `job` was part of.
    pub fn on_delivery(&mut self, job: &Job) {
        if !self.0.is_empty() && (job.redelivered || job.task.has_generated_id()) {
            let task = fingerprint(&job.task);
            self.0.retain(|loss| !loss.tasks.contains(&task));
        }
    }

    pub fn expire(&mut self, now: Instant) {
        self.0
            .retain(|loss| loss.requeued_by.is_none_or(|at| now < at));
    }

    /// Whether deliveries may be outstanding, if only ones that never arrived.
    pub fn are_possible(&self) -> bool {
        !self.0.is_empty()
    }

    /// Until when tasks that this worker has held may be outstanding.
    pub fn held_until(&self) -> Option<Instant> {
        let with_tasks = self.0.iter().filter(|loss| !loss.tasks.is_empty());
        with_tasks.filter_map(|loss| loss.requeued_by).max()
    }
}

impl Worker {
    pub(super) fn record_lost_deliveries(&mut self, fault: &Fault) {
        // A broker that has closed the connection itself has also requeued its deliveries.
        if self.settings.ack != Ack::After || fault.reply().is_some() || !self.has_consumed() {
            return;
        }
        let held = self.tasks.iter(Stage::VARIANTS);
        let delivered = held.filter(|held| held.token.is_some());
        let tasks = delivered.map(|held| fingerprint(&held.job.task)).collect();
        self.lost_deliveries.expire(self.now);
        self.lost_deliveries.0.push(Loss {
            tasks,
            requeued_by: None,
        });
    }

    /// Starts the timers. While the worker could not connect, the broker's may not have run either.
    pub(super) fn await_lost_deliveries(&mut self) {
        let mut time = self.settings.loss_detection_time;
        // Requeues are free on RabbitMQ 4.3's quorum queues, which also keep the deliveries of a
        // lost node for a minute.
        if self.consumer.requeue_is_free() {
            time = time.max(SILENT_NODE_TIME);
        }
        for loss in &mut self.lost_deliveries.0 {
            loss.requeued_by.get_or_insert(self.now + time);
        }
    }
}
