//! The inputs of a `worker run` that must not run again, whatever the broker delivers.

use super::tasks::Held;
use super::{TaskEvent, Worker};
use std::ops::Range;
use std::time::Duration;
use wq_base::number_map::NumberMap;
use wq_queue::task::{Batches, Task};

/// The inputs of a `worker run` that are finished: those whose outcome `worker run` has recorded, and those that this
/// worker has finished and is about to report.
#[derive(Debug, Default)]
pub(super) struct FinishedInputs {
    /// The batch IDs under which the run has sent its lists of inputs; `None` in a worker that belongs to no
    /// `worker run`.
    batches: Option<Batches>,
    positions: NumberMap<bool>,
    /// Whether the input at each position failed in an earlier invocation of `worker run`, and is being run again.
    failed_earlier: NumberMap<bool>,
}

impl FinishedInputs {
    pub(super) fn extend(&mut self, batches: Batches, positions: Vec<Range<u64>>) {
        // A new list sends the inputs again that were dropped or cancelled.
        if self.batches.as_ref().map(Batches::latest) != Some(batches.latest()) {
            self.positions = NumberMap::default();
        }
        self.batches = Some(batches);

        for position in positions.into_iter().flatten() {
            self.positions.set(position, true);
        }
    }

    pub(super) fn add_failed(&mut self, positions: Vec<Range<u64>>) {
        for position in positions.into_iter().flatten() {
            self.failed_earlier.set(position, true);
        }
    }

    pub(super) fn has_failed_earlier(&self, task: &Task) -> bool {
        let position = self.position(task);
        position.is_some_and(|position| self.failed_earlier.get(position))
    }

    pub(super) fn add(&mut self, task: &Task) {
        if let Some(position) = self.position(task) {
            self.positions.set(position, true);
        }
    }

    pub(super) fn has(&self, task: &Task) -> bool {
        match self.position(task) {
            Some(position) => self.positions.get(position),
            // A task from an outdated input list of the job counts as finished, so that it is skipped. This loses
            // nothing: if the latest list contains the same input, `worker run` has sent it again as a new task.
            None => self
                .batches
                .as_ref()
                .is_some_and(|batches| batches.is_stale(task)),
        }
    }

    fn position(&self, task: &Task) -> Option<u64> {
        self.batches.as_ref()?.position(task)
    }
}

impl Worker {
    /// Acknowledges an already finished input of a `worker run` without running it. Its run time is recorded as zero,
    /// so that `--prefetch auto` prefetches more during a long series of such inputs. Otherwise each would cost a round
    /// trip to the broker.
    pub(super) fn skip_finished(&mut self, held: Held) {
        self.estimator
            .record_run(self.now, Duration::ZERO, self.settings.slots);
        self.report_task(&held, TaskEvent::Skipped);
        self.queue_ack(held);
    }
}
