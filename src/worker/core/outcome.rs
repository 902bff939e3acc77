//! Decides the disposition of a task whose attempt has finished.

use super::settlement::AttemptReport;
use super::tasks::Held;
use super::{Ack, Disposition, ExitStatus, Outcome, StopReason, TaskEvent, Worker, messages};
use crate::base::{Fault, Kind, escape};
use crate::task::{Task, headers};

/// If the first this many tasks all exit as if a program were missing, the host is at fault.
const MISSING_PROGRAM_THRESHOLD: usize = 3;

const OUTPUT_CUT: &str = "the output is too large for a result and is truncated, so its sender \
    counts this task as failed";

impl Worker {
    pub(super) fn on_finished(&mut self, slot: usize, outcome: Outcome) {
        let Some(held) = self.tasks.take_from_slot(slot) else {
            return;
        };
        self.stop_starts_after_long_task(held.since);
        // After the worker has signalled a command, even exit code 0 does not mean that the work is
        // complete: the command may have trapped the signal.
        if self.stop.is_forced() {
            self.interrupt(held);
        } else if self.settings.ack != Ack::After {
            self.complete_attempt(held, outcome);
        } else if self.cancelled.has(&held.job.task) {
            self.tally.started -= 1;
            self.cancel(held);
        } else if self.was_stopped_with_worker(&outcome)
            || (outcome.has_lost_terminal && outcome.status != ExitStatus::Exit(0))
            || self.detect_missing_program(&held.job.task, &outcome)
        {
            self.tally.started -= 1;
            self.release(held);
        } else {
            self.complete_attempt(held, outcome);
        }
    }

    /// Whether the signal that stops the worker also seems to have reached the command. systemd
    /// signals all processes of a service.
    fn was_stopped_with_worker(&self, outcome: &Outcome) -> bool {
        self.was_signalled() && outcome.status.is_stop()
    }

    /// Reports and settles an attempt that succeeded or failed by itself.
    fn complete_attempt(&mut self, held: Held, outcome: Outcome) {
        let elapsed = self.now.saturating_duration_since(held.since);
        // Under `--rate`, tasks leave the worker no faster than their turns come.
        let pace = elapsed.max(self.settings.start_interval.unwrap_or_default());
        self.estimator
            .record_run(held.since, pace, self.settings.slots);
        self.idle.reset_timer(self.now);

        let disposition = self.disposition(&held, &outcome.status);
        let event = match disposition {
            Disposition::Done => TaskEvent::Done { elapsed },
            _ => TaskEvent::Failed {
                elapsed,
                status: outcome.status.clone(),
                disposition,
            },
        };
        self.report_task(&held, event);
        if disposition == Disposition::Done {
            self.tally.done += 1;
        } else {
            self.tally.failed += 1;
        }
        if outcome.is_truncated {
            self.warn_about(&held, OUTPUT_CUT);
        }
        self.update_breaker(&held, &outcome);
        if disposition.ends_attempt() {
            self.tally.finished += 1;
        } else {
            self.tally.started -= 1;
        }
        if self.settings.ack == Ack::After {
            self.settle(
                held,
                disposition,
                AttemptReport::of(outcome, elapsed, self.wall),
            );
        }
        if self.tally.finished >= self.max_tasks() {
            self.stop(StopReason::MaxTasks);
        }
    }

    fn disposition(&self, held: &Held, status: &ExitStatus) -> Disposition {
        let policy = &self.settings.policy;
        let may_be_host = *status != ExitStatus::Exit(0) && !policy.blames_task(status);
        if may_be_host && self.is_failure_free(held) {
            return Disposition::FreeRetry {
                delay: self.breaker.free_retry_delay(&held.job.task),
            };
        }
        policy.decide(status, headers::attempt(&held.job.task))
    }

    /// Returns whether the attempt may have failed because this host lacks a program, which a shell
    /// reports as 126 or 127. If several tasks end like this and none otherwise, the worker stops:
    /// it would fail every task, faster than other workers can do them.
    fn detect_missing_program(&mut self, task: &Task, outcome: &Outcome) -> bool {
        match outcome.status {
            ExitStatus::Exit(126 | 127) if !self.settings.policy.blames_task(&outcome.status) => {}
            ExitStatus::Exit(126 | 127) | ExitStatus::NotStarted(_) | ExitStatus::Impossible(_) => {
                return false;
            }
            _ => self.tally.program_exists = true,
        }
        if self.tally.program_exists {
            return false;
        }
        let tasks = &mut self.tally.program_missing_for;
        let is_new = tasks.insert(messages::hash((task.id(), &task.body)));
        if is_new && tasks.len() == MISSING_PROGRAM_THRESHOLD {
            let text = format!(
                "a program that COMMAND runs is missing on this host: the first \
                 {MISSING_PROGRAM_THRESHOLD} tasks all failed with {} and are requeued: {}",
                outcome.status.describe(),
                escape(outcome.last_stderr_line().unwrap_or_default())
            );
            self.fail(Fault::new(Kind::Config, text));
        }
        // A task that arrives a second time has had its chance on other workers.
        is_new
    }
}
