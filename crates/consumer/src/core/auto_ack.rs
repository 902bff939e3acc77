//! Returns unstarted tasks to the queue when a worker with `--ack auto` stops.
//!
//! With `--ack auto`, the broker sends the worker the whole queue, whatever the prefetch, and deletes each task on
//! delivery. Requeueing therefore has no effect, so the worker publishes a copy of each task instead.

use super::consumer::Phase;
use super::settlement::AttemptReport;
use super::tasks::{Held, SETTLING, Stage, WAITING};
use super::{Disposition, PublishOutcome, TaskEvent, Worker};
use wq_base::counted;

impl Worker {
    /// Publishes all unstarted tasks back to the queue, in order, once no further task can arrive or start.
    pub(super) fn republish_waiting(&mut self) {
        let has_stopped = matches!(self.phase(), Phase::Stopped | Phase::Disconnected);
        if has_stopped && self.may_start().is_err() && !self.tally.cannot_copy {
            for held in self.tasks.take_all(WAITING) {
                self.republish(held);
            }
        }
    }

    pub(super) fn republish(&mut self, held: Held) {
        self.settle(held, Disposition::Release, AttemptReport::default());
    }

    pub(super) fn on_republished(&mut self, held: Held, outcome: PublishOutcome) {
        match outcome {
            PublishOutcome::Confirmed(_) => {
                // Each confirm restarts the time limit for which a stopping worker waits for confirms. Otherwise the
                // limit could expire while many tasks are still being published back to the queue.
                self.stop.restart_confirm_timeout();
                self.report_task(&held, TaskEvent::Returned);
                return;
            }
            PublishOutcome::Refused(fault) | PublishOutcome::Undecided(fault) => {
                self.warn_once("cannot return tasks to the queue: ", &fault.to_string());
            }
            PublishOutcome::Withdrawn => {}
        }

        self.stop_copying();
        self.put(Stage::Ready, held);
    }

    /// Discards the tasks that could not be published back to the queue under `--ack auto`, and warns that they are
    /// lost.
    pub(super) fn report_lost_tasks(&mut self) {
        let lost = self.tasks.take_all(WAITING).len() + self.tasks.take_all(SETTLING).len();
        if lost > 0 {
            let tasks = counted(lost as u64, "prefetched task");
            self.warn(format!("{tasks} lost (--ack auto)"));
        }
    }
}
