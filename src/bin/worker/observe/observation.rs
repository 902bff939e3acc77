//! The facts in a snapshot that decide whether a job is finished.

use crate::requests::{LostNode, WorkerStatus};
use std::time::Instant;

/// The observed state of a queue. The fields are read in the order listed, which is the order in which a failing
/// task moves.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation<'a> {
    /// The workers that replied.
    pub workers: &'a [WorkerStatus],
    /// Some consumer did not reply, or could not be asked.
    pub misses_workers: bool,
    /// A cluster node that is down, and hides consumers or queues.
    pub lost_node: Option<LostNode>,
    /// Tasks in the delay queues that were found.
    pub delayed: u64,
    /// How many delay queues were found.
    pub delay_queues: usize,
    /// There may be further delay queues.
    pub misses_delay_queues: bool,
    /// Tasks that are ready in the work queue.
    pub ready: u64,
    /// The work queue has reported no consumers, as it also does while it has no leader.
    pub has_no_consumers: bool,
    /// The work queue reported no consumers, although a worker had a consumer just before. That worker may also
    /// have exited in the meantime.
    pub may_lack_leader: bool,
    /// A consumer has come or gone during the observation, and its tasks may be in no count.
    pub has_unsurveyed_consumers: bool,
    /// The work queue or a delay queue could not be counted.
    pub has_unknown_count: bool,
    /// The number of dead letters, if it is known.
    pub dead: Option<u64>,
    /// Another client consumes dead letters.
    pub has_dead_reader: bool,
    /// Unacknowledged deliveries to all consumers, if the management API is used.
    pub unacknowledged: Option<u64>,
    /// A sender that records a history has not reached the end of its input.
    pub has_senders: bool,
    /// The history could not be read.
    pub misses_senders: bool,
    /// Until when a restarted broker may hold back delayed tasks.
    pub held_until: Option<Instant>,
    /// When the watcher's worker has reconnected.
    pub reconnected_at: Option<Instant>,
}

impl Observation<'_> {
    /// Whether tasks may exist that neither the workers nor the management API have reported.
    pub fn has_blind_spot(&self) -> bool {
        let misses_workers = self.misses_workers || self.is_request_stuck();
        (misses_workers && self.unacknowledged.is_none()) || self.misses_delay_queues
    }

    /// Whether the request may have reached no worker, because of a frozen node that the cluster has
    /// not given up yet.
    pub fn is_request_stuck(&self) -> bool {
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
