//! The facts in a snapshot that decide whether a job is finished.

use crate::requests::{LostNode, WorkerStatus};
use std::time::Instant;

/// The observed state of a queue and its workers. The workers, the delay queues and the work queue are normally read in
/// that order. A failed task moves in the same order, so it is not missed while it moves.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation<'a> {
    /// The workers that replied to the status request.
    pub workers: &'a [WorkerStatus],
    /// Whether some consumer of the queue did not reply to the status request, or could not be asked.
    pub misses_workers: bool,
    /// A cluster node that is down, and hides consumers or queues.
    pub lost_node: Option<LostNode>,
    /// The number of tasks in the delay queues that were found.
    pub delayed: u64,
    /// How many delay queues were found.
    pub delay_queues: usize,
    /// Whether there may be delay queues that were not found.
    pub misses_delay_queues: bool,
    /// The number of tasks that wait in the work queue.
    pub ready: u64,
    /// Whether the work queue has reported no consumers. A queue falsely reports that while it elects a leader node.
    pub has_no_consumers: bool,
    /// Whether the work queue may be without a leader node, which would make its counts false. The sign is that it
    /// reported no consumers just after a worker reported consuming, although that worker may simply have exited.
    pub may_lack_leader: bool,
    /// Whether a consumer has come or gone during the observation, so that its tasks may be missing from all counts.
    pub has_unsurveyed_consumers: bool,
    /// Whether the work queue or a delay queue could not be counted.
    pub has_unknown_count: bool,
    /// The number of dead letters, if it is known.
    pub dead: Option<u64>,
    /// Whether another client is consuming the dead letters.
    pub has_dead_reader: bool,
    /// The number of tasks that all consumers have received but not acknowledged. `None` unless the management API is
    /// used.
    pub unacknowledged: Option<u64>,
    /// Whether the job's history shows a sender that has not reached the end of its input.
    pub has_senders: bool,
    /// Whether the job's history, which shows the active senders, could not be read.
    pub misses_senders: bool,
    /// Until when a restarted broker may hold back delayed tasks.
    pub held_until: Option<Instant>,
    /// When the worker that makes this observation for `--until-done` last reconnected to the broker.
    pub reconnected_at: Option<Instant>,
}

impl Observation<'_> {
    /// Whether tasks may exist that neither the workers nor the management API have reported.
    pub(crate) fn has_blind_spot(&self) -> bool {
        let misses_workers = self.misses_workers || self.is_request_stuck();
        (misses_workers && self.unacknowledged.is_none()) || self.misses_delay_queues
    }

    /// Whether the status request may have reached no worker, because a broker node is frozen and the cluster has not
    /// yet declared it dead.
    pub(crate) fn is_request_stuck(&self) -> bool {
        self.lost_node.is_some_and(|node| !node.is_certain)
    }

    pub fn may_have_tasks(&self) -> bool {
        self.ready > 0
            || self.delayed > 0
            || self.has_unknown_count
            || self.has_senders
            || self.unacknowledged.is_some_and(|count| count > 0)
            || self.workers.iter().any(WorkerStatus::holds_tasks)
    }
}
