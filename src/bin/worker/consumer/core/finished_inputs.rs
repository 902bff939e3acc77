//! The inputs of a `worker run` that must not run again, whatever the broker delivers.

use super::tasks::Held;
use super::{TaskEvent, Worker};
use crate::sink::Batches;
use crate::table::Table;
use std::ops::Range;
use std::time::Duration;
use work_queue::task::Task;

/// The inputs that the run's ledger has recorded as finished, and the finished inputs that this worker is about to
/// report to the ledger.
#[derive(Debug, Default)]
pub(super) struct FinishedInputs {
    /// The batches of the run's input lists; `None` in a worker that belongs to no `worker run`.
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
            // A task of an earlier list is skipped: if the latest list has the same input, the run has sent it
            // again.
            None => self.batches.as_ref().is_some_and(|it| it.is_stale(task)),
        }
    }

    fn position(&self, task: &Task) -> Option<u64> {
        task.position_in(self.batches.as_ref()?.latest())
    }
}

impl Worker {
    /// Acknowledges a finished input without running it. The input counts as an instant run, which raises the
    /// prefetch for a long series of finished inputs. Each input would otherwise cost a round trip.
    pub(super) fn skip_finished(&mut self, held: Held) {
        self.estimator
            .record_run(self.now, Duration::ZERO, self.settings.slots);
        self.report_task(&held, TaskEvent::Skipped);
        self.queue_ack(held);
    }
}
