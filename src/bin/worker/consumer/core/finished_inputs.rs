//! The inputs of a `worker run` that must not run again, whatever the broker delivers.

use super::tasks::Held;
use super::{TaskEvent, Worker};
use crate::sink::Batches;
use crate::table::Table;
use std::ops::Range;
use std::time::Duration;
use work_queue::task::Task;

/// A copy of what the run's ledger calls finished, and of what this worker is about to tell it.
#[derive(Debug, Default)]
pub(super) struct FinishedInputs {
    /// `None` in a plain worker.
    batches: Option<Batches>,
    positions: Table<bool>,
    /// The inputs that have failed in an earlier session, and run again.
    failed_earlier: Table<bool>,
}

impl FinishedInputs {
    pub fn extend(&mut self, batches: Batches, positions: Vec<Range<u64>>) {
        self.batches = Some(batches);
        for position in positions.into_iter().flatten() {
            self.positions.set(position, true);
        }
    }

    pub fn add_failed(&mut self, positions: Vec<Range<u64>>) {
        for position in positions.into_iter().flatten() {
            self.failed_earlier.set(position, true);
        }
    }

    pub fn has_failed_earlier(&self, task: &Task) -> bool {
        let position = self.position(task);
        position.is_some_and(|position| self.failed_earlier.get(position))
    }

    pub fn add(&mut self, task: &Task) {
        if let Some(position) = self.position(task) {
            self.positions.set(position, true);
        }
    }

    pub fn has(&self, task: &Task) -> bool {
        match self.position(task) {
            Some(position) => self.positions.get(position),
            // The run has sent the input again if its latest list has it.
            None => self.batches.as_ref().is_some_and(|it| it.is_stale(task)),
        }
    }

    fn position(&self, task: &Task) -> Option<u64> {
        task.position_in(self.batches.as_ref()?.latest())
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
