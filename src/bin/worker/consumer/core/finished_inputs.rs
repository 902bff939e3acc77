//! The inputs of a `worker run` that must not run again, whatever the broker delivers.

use super::tasks::Held;
use super::{TaskEvent, Worker};
use crate::table::Table;
use std::ops::Range;
use std::time::Duration;
use work_queue::task::Task;

/// A copy of what the run's ledger calls finished, and of what this worker is about to tell it.
#[derive(Debug, Default)]
pub(super) struct FinishedInputs {
    /// The batch ID of the run's list; `None` in a plain worker.
    batch: Option<String>,
    positions: Table<bool>,
}

impl FinishedInputs {
    pub fn extend(&mut self, batch: String, positions: Vec<Range<u64>>) {
        self.batch = Some(batch);
        for position in positions.into_iter().flatten() {
            self.positions.set(position, true);
        }
    }

    pub fn add(&mut self, task: &Task) {
        if let Some(position) = self.position(task) {
            self.positions.set(position, true);
        }
    }

    pub fn has(&self, task: &Task) -> bool {
        self.position(task)
            .is_some_and(|position| self.positions.get(position))
    }

    fn position(&self, task: &Task) -> Option<u64> {
        task.position_in(self.batch.as_deref()?)
    }
}

impl Worker {
    /// Acknowledges a finished input. Counting it as an instant run raises the prefetch for a long series of
    /// them, which would otherwise cost a round trip each.
    pub(super) fn skip_finished(&mut self, held: Held) {
        self.estimator
            .record_run(self.now, Duration::ZERO, self.settings.slots);
        self.report_task(&held, TaskEvent::Skipped);
        self.queue_ack(held);
    }
}
