//! The cancellations that this worker knows.

use super::messages;
use crate::queues::{Cancellation, Cancelled};
use crate::task::Task;
use std::collections::HashMap;

/// When tasks were cancelled, in seconds since 1970: by id, and by the mark that a batch shares.
#[derive(Debug, Default)]
pub(super) struct CancelledTasks {
    ids: HashMap<String, u64>,
    batches: HashMap<String, u64>,
}

impl CancelledTasks {
    pub fn add(&mut self, Cancellation { at, tasks }: Cancellation) {
        let (known, these) = match tasks {
            Cancelled::Ids(ids) => (&mut self.ids, ids),
            Cancelled::Batch(mark) => (&mut self.batches, vec![mark]),
        };
        for this in these {
            let last = known.entry(this).or_default();
            *last = at.max(*last);
        }
    }

    /// Whether this task is not to be done. One that was sent, or replayed, after the cancellation is another one.
    pub fn has(&self, task: &Task) -> bool {
        if self.ids.is_empty() && self.batches.is_empty() {
            return false;
        }
        let batch = task.batch().and_then(|mark| self.batches.get(mark));
        let cancelled = self.ids.get(task.id()).max(batch);
        cancelled.is_some_and(|at| *at >= messages::sent_since(task))
    }
}
