//! What a live view remembers about workers that no longer reply.

use crate::completion::observe::{Count, Snapshot};
use crate::control::{WorkerState, WorkerStatus};
use std::collections::{HashMap, HashSet};
use std::time::Instant;

/// A worker's latest reply.
pub struct LastReply {
    pub status: WorkerStatus,
    pub at: Instant,
}

#[derive(Default)]
pub struct SeenWorkers {
    replying: Vec<LastReply>,
    unresponsive: Vec<LastReply>,
    /// Silent consumers that have never replied.
    anonymous: usize,
    /// Finished tasks by worker ID, so that progress does not fall back when a worker exits.
    done: HashMap<String, u64>,
    /// The done tasks according to `--history`.
    recorded: Option<Count>,
}

impl SeenWorkers {
    pub fn update(&mut self, snapshot: &Snapshot, now: Instant) {
        let present: HashSet<&str> = snapshot.workers.iter().map(|worker| &*worker.id).collect();
        self.unresponsive.append(&mut self.replying);
        self.unresponsive
            .retain(|last| !present.contains(&*last.status.id));
        // Missing workers have exited unless the broker still counts them, draining ones first.
        self.unresponsive
            .sort_by_key(|last| last.status.state == WorkerState::Draining);
        let silent = usize::try_from(snapshot.silent).unwrap_or(usize::MAX);
        self.unresponsive
            .truncate(silent.saturating_sub(self.anonymous));
        self.anonymous = silent - self.unresponsive.len();
        for worker in &snapshot.workers {
            self.done.insert(worker.id.clone(), worker.done);
            self.replying.push(LastReply {
                status: worker.clone(),
                at: now,
            });
        }
    }

    /// The workers that have stopped replying but appear to be connected.
    pub fn unresponsive(&self) -> &[LastReply] {
        &self.unresponsive
    }

    pub fn set_recorded(&mut self, done: Option<Count>) {
        self.recorded = done;
    }

    /// The done tasks of the job if it has a history, or else of all workers that were ever seen.
    pub fn done(&self) -> Count {
        let done = self.done.values().copied().fold(0, u64::saturating_add);
        let all_reply = self.anonymous == 0 && self.done.len() == self.replying.len();
        match self.recorded {
            Some(Count::AtLeast(recorded)) => Count::AtLeast(recorded.max(done)),
            Some(recorded) => recorded,
            None if all_reply && !self.done.is_empty() => Count::Exactly(done),
            None => Count::AtLeast(done),
        }
    }
}
