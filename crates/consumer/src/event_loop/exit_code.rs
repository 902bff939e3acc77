//! Decides the exit code of a worker that has stopped without an error.

use super::EventLoop;
use crate::core::{Exit, StopReason};
use wq_amqp::{Connection, Declared};
use wq_base::{ExitCode, Fault, Kind, counted};
use wq_queue::queues::{inspect_briefly, inspect_work_queue};

/// What a worker with `--exit-when-empty` has found in the broker after its last task.
#[derive(Default)]
pub(super) struct Remainder {
    /// Whether the queue is known to be empty, although the worker was asked to stop.
    is_empty_despite_stop: bool,
    /// The number of dead letters, if `--fail` needs it and they could be counted.
    dead_letters: Option<u64>,
}

impl EventLoop<'_> {
    /// Counts what the exit code of a worker with `--exit-when-empty` depends on.
    pub(super) fn count_remainder(&self, connection: &Connection, exit: &Exit) -> Remainder {
        let mut remainder = Remainder::default();
        if !self.config.core.exit.exit_when_empty {
            return remainder;
        }

        if exit.reason == StopReason::Signal && !exit.leaves_tasks {
            let counts = inspect_work_queue(connection, &self.config.queue.name);
            remainder.is_empty_despite_stop =
                counts.is_ok_and(|counts| counts.unwrap_or_default().ready == 0);
        }

        let is_empty = exit.reason == StopReason::Empty || remainder.is_empty_despite_stop;
        if is_empty && self.config.fail {
            let counts = inspect_briefly(connection, self.config.core.dead_letters.as_str());
            remainder.dead_letters = match counts.map(Option::unwrap_or_default) {
                // A reader may be holding all the letters.
                Ok(Declared {
                    ready: 0,
                    consumers: 1..,
                })
                | Err(_) => None,
                Ok(counts) => Some(counts.ready.into()),
            };
        }
        remainder
    }

    /// Returns the exit code or error of a worker that has stopped for `reason`. `has_doubtful_results` means that a
    /// persistent command may have given wrong replies.
    pub(super) fn exit_code(
        &self,
        reason: StopReason,
        has_doubtful_results: bool,
    ) -> Result<ExitCode, Fault> {
        if self.config.role.belongs_to_run() {
            // In a `worker run`, failed tasks do not affect this exit code, because the run judges them itself. The
            // exit code is `FAILURE` only to tell the run about doubtful results, which the run cannot know otherwise.
            return Ok(match reason {
                StopReason::Done if has_doubtful_results => ExitCode::FAILURE,
                StopReason::Done => ExitCode::DONE,
                _ => ExitCode::NOT_ACCEPTED,
            });
        }

        let reason = if self.remainder.is_empty_despite_stop {
            StopReason::Empty
        } else {
            reason
        };

        self.check_finished(reason)?;
        self.check_dead_letter_queue(reason)?;
        if reason == StopReason::Interrupted {
            return Ok(ExitCode::INTERRUPTED);
        }
        if let Some(fault) = self.reporter.write_error() {
            return Err(fault);
        }

        if self.has_failed_tasks(reason) {
            self.reporter.explain_failure(self.statistics.counters());
            return Ok(ExitCode::FAILURE);
        }
        if has_doubtful_results && self.config.fail {
            return Ok(ExitCode::FAILURE);
        }
        Ok(ExitCode::DONE)
    }

    /// Fails if the worker has stopped before the end that `--until-done` or `--exit-when-empty` asks for.
    fn check_finished(&self, reason: StopReason) -> Result<(), Fault> {
        let settings = &self.config.core.exit;
        let end = if settings.until_done.is_some() && reason != StopReason::Done {
            "finished (--until-done)"
        } else if settings.exit_when_empty && !reason.is_voluntary() {
            "empty (--exit-when-empty)"
        } else {
            return Ok(());
        };

        let queue = &self.config.queue.name;
        let text = format!(
            "stopped before queue `{queue}` was known to be {end}; another worker can continue it"
        );
        Err(Fault::new(Kind::NotAccepted, text))
    }

    /// Under `--fail`, fails if the finished or empty queue has dead letters, whichever worker has made them.
    fn check_dead_letter_queue(&self, reason: StopReason) -> Result<(), Fault> {
        let (state, count) = match reason {
            _ if !self.config.fail => return Ok(()),
            StopReason::Done => ("finished", self.core.dead_letters_at_end()),
            StopReason::Empty => ("empty", self.remainder.dead_letters),
            _ => return Ok(()),
        };
        let letters = match count {
            Some(0) => return Ok(()),
            Some(count) => format!("with {}", counted(count, "dead letter")),
            None => "but its dead letters cannot be counted".to_owned(),
        };

        let queue = &self.config.queue.name;
        let hint = queue.dead_letter_hint(&self.config.core.dead_letters, "dead");
        let text = format!("queue `{queue}` is {state}, {letters} (--fail); see `{hint}`");
        Err(Fault::new(Kind::Other, text))
    }

    /// Whether this worker, which has stopped for `reason`, has given up on a task in a way that makes it fail.
    fn has_failed_tasks(&self, reason: StopReason) -> bool {
        let mut counters = *self.statistics.counters();
        // If a finished job has no dead letters, the user has since replayed or dropped those of this worker.
        if reason == StopReason::Done && self.core.dead_letters_at_end() == Some(0) {
            counters.dead_lettered = 0;
        }

        if self.config.fail {
            counters.has_given_up(self.config.core.ack)
        } else {
            reason.is_voluntary() && counters.dead_lettered > 0
        }
    }
}
