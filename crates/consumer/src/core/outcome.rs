//! Decides what happens to a task whose attempt has finished.

use super::health::Attempt;
use super::settlement::AttemptReport;
use super::tasks::Held;
use super::{Ack, Disposition, StopReason, TaskEvent, Worker};
use wq_slots::{ExitStatus, Outcome};

const OUTPUT_CUT: &str = "the output is too large for a result and is truncated, so its sender \
    counts this task as failed";

impl Worker {
    /// Handles the end of the attempt in `slot`.
    pub(super) fn on_finished(&mut self, slot: usize, outcome: Outcome) {
        if let Some(mut held) = self.tasks.take_from_slot(slot) {
            self.stop_starts_after_long_task(held.since);
            self.record_run(&mut held);
            self.end_attempt(held, outcome);
        }
    }

    /// Decides whether the `outcome` of `held` counts as an attempt.
    pub(super) fn end_attempt(&mut self, held: Held, outcome: Outcome) {
        // After the worker has signalled a command, even exit code 0 does not mean that the work is
        // complete: the command may have trapped the signal.
        if self.stop.is_forced() {
            return self.interrupt(held);
        }
        // Only `--ack after` settles a task by its outcome, so in the other modes every attempt counts.
        if self.settings.ack != Ack::After {
            return self.complete_attempt(held, outcome);
        }
        if self.cancelled.has(&held.job.task) {
            self.budget.refund();
            return self.cancel(held);
        }

        // The attempt does not count if the task is not to blame for its outcome.
        let failed_without_terminal =
            outcome.has_lost_terminal && outcome.status != ExitStatus::Exit(0);
        if self.was_stopped_with_worker(&outcome) || failed_without_terminal {
            return self.release_uncounted(held);
        }
        // This also records the outcome, which may lead to a decision to stop the worker.
        let may_lack_program = self.detect_missing_program(&held, &outcome);
        if may_lack_program {
            return self.release_uncounted(held);
        }

        self.complete_attempt(held, outcome);
    }

    /// Returns a task to the queue without counting its attempt, either for its retries or for `--max-tasks`.
    pub(super) fn release_uncounted(&mut self, held: Held) {
        self.apply_health_decisions();
        self.budget.refund();
        self.release(held);
    }

    fn detect_missing_program(&mut self, held: &Held, outcome: &Outcome) -> bool {
        let task = &held.job.task;
        let has_failed_earlier = self.finished_inputs.has_failed_earlier(task);
        self.health
            .detect_missing_program(task, outcome, has_failed_earlier)
    }

    /// Whether the signal that stops the worker also seems to have ended the command. This happens under systemd, which
    /// signals all processes of a service.
    fn was_stopped_with_worker(&self, outcome: &Outcome) -> bool {
        self.was_signalled() && outcome.status.is_stop()
    }

    /// Reports an attempt that succeeded or failed without being interrupted or cancelled, and starts to acknowledge,
    /// retry or dead-letter its task.
    pub(super) fn complete_attempt(&mut self, held: Held, outcome: Outcome) {
        let elapsed = held
            .ran_for
            .unwrap_or(self.now.saturating_duration_since(held.since));

        // For the prefetch estimate, a task takes at least the interval of `--rate`, since tasks cannot start any
        // faster.
        let pace = elapsed.max(self.settings.start_interval.unwrap_or_default());
        if !self.settings.transfers {
            self.estimator
                .record_run(held.since, pace, self.settings.slots);
        }
        self.exit.reset_idle_timer(self.now);

        let attempt = Attempt {
            task: &held.job.task,
            outcome: &outcome,
            slot: held.job.slot,
            elapsed,
            is_probe: held.is_probe,
            still_running: self.started(),
        };
        let disposition = self.health.on_attempt(&attempt, self.now);

        let event = match disposition {
            Disposition::Done => TaskEvent::Done {
                elapsed,
                is_up_to_date: outcome.is_up_to_date,
                remark: outcome.remark,
            },
            _ => TaskEvent::Failed {
                elapsed,
                status: outcome.status.clone(),
                disposition,
            },
        };
        self.report_task(&held, event);
        if outcome.is_truncated {
            self.warn_about(&held, OUTPUT_CUT);
        }
        self.apply_health_decisions();

        // Update the count for `--max-tasks`, from which this task was deducted when it started.
        if disposition.ends_attempt() && !outcome.is_up_to_date {
            self.budget.on_finish();
        } else {
            self.budget.refund();
        }

        if self.settings.ack == Ack::After {
            self.settle(
                held,
                disposition,
                AttemptReport::of(outcome, elapsed, self.wall),
            );
        }

        if self.budget.is_spent() {
            self.stop(StopReason::MaxTasks);
        }
    }
}
