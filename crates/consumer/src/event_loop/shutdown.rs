//! The steps after the last task: closing persistent commands, and the summary.

use super::EventLoop;
use crate::core::{Exit, Input, StopReason};
use crate::inbox::Incoming;
use crossbeam_channel::{after, select};
use std::time::{Duration, Instant};
use wq_base::{ExitCode, Fault, Kind};
use wq_slots::{SlotMessage, StopSignal};

/// How long a slot may take to report that its command was killed.
const KILL_TIMEOUT: Duration = Duration::from_secs(1);

/// If the exit has to wait longer than this for the end of the `--rate` interval, the worker tells the user why.
const NOTICEABLE_WAIT: Duration = Duration::from_secs(1);

/// How long an exiting worker waits for its last history records (`--history`) to be stored. `HURRIED_HISTORY_TIMEOUT`
/// applies instead after a forced stop.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(5);
const HURRIED_HISTORY_TIMEOUT: Duration = Duration::from_secs(1);

/// How the problems found while closing the persistent commands affect the worker's exit.
#[derive(Default)]
struct ExitImpact {
    /// The first problem that makes the worker fail.
    fault: Option<Fault>,
    /// Whether a problem casts doubt on results that were already accepted.
    has_doubtful_results: bool,
}

impl EventLoop<'_> {
    /// Closes the history and the persistent commands, prints the summary, and returns the worker's exit code or error.
    pub(super) fn shut_down(mut self, exit: Exit) -> Result<ExitCode, Fault> {
        self.show_state();
        self.reporter.hide_progress();
        self.close_history(exit.reason);

        let problems = self.close_persistent_commands();
        let impact = self.report_closing_problems(problems);

        if exit.reason.is_voluntary() && !self.core.was_signalled() {
            self.wait_for_rate_interval();
        }

        self.report_stop(exit.reason, exit.requeued_done);
        if let Some(fault) = exit.fault.or(impact.fault) {
            return Err(fault);
        }
        self.exit_code(exit.reason, impact.has_doubtful_results)
    }

    /// Warns about those `problems` of persistent commands that are not fatal, and returns how they all affect the
    /// worker's exit. The kind of a problem says how serious it is.
    fn report_closing_problems(&mut self, problems: Vec<Fault>) -> ExitImpact {
        let mut impact = ExitImpact::default();
        for problem in problems {
            match problem.kind {
                Kind::Other => self.reporter.warn(&problem.to_string()),
                Kind::NotAccepted => {
                    self.reporter.warn_always(&problem.to_string());
                    impact.has_doubtful_results = true;
                }
                _ => impact.fault = impact.fault.or(Some(problem)),
            }
        }
        impact
    }

    /// Prints the last event and the summary. `requeued_done` is how many of the done tasks will run again.
    fn report_stop(&mut self, reason: StopReason, requeued_done: u64) {
        if self.core.was_signalled()
            && self.reporter.write_error().is_some()
            && !self.config.role.belongs_to_run()
        {
            self.reporter
                .warn("stdout was no longer writable; finished tasks still count as done");
        }

        let counters = self.statistics.counters();
        self.reporter.stopped(reason, counters);
        if self.core.has_consumed() {
            self.reporter.summary(counters, requeued_done);
        }
    }

    pub(super) fn close_history(&mut self, reason: StopReason) {
        let timeout = match reason {
            StopReason::Interrupted => HURRIED_HISTORY_TIMEOUT,
            _ => HISTORY_TIMEOUT,
        };
        let Some(recorder) = self.recorder.take() else {
            return;
        };

        if let Err(fault) = recorder.close(timeout) {
            self.reporter.warn(&fault.to_string());
        }
    }

    /// Tells the persistent commands to exit, waits for them, and returns the errors that occurred.
    fn close_persistent_commands(&mut self) -> Vec<Fault> {
        let mut remaining = self.executor.close_persistent();
        let kill_after = self.config.core.exit.kill_after.unwrap_or_default();
        let deadline = Instant::now() + kill_after + KILL_TIMEOUT;

        let mut problems = Vec::new();
        while remaining > 0 {
            match self.inbox.recv_deadline(deadline) {
                Ok(Incoming::Slot(SlotMessage::CommandClosed(result))) => {
                    remaining -= 1;
                    problems.extend(result.err());
                }
                Ok(Incoming::Input(Input::Signal)) => self.executor.signal(StopSignal::Term),
                Ok(Incoming::Warning(text) | Incoming::Slot(SlotMessage::Warning(text))) => {
                    self.reporter.warn(&text);
                }
                Ok(
                    Incoming::UrgentWarning(text)
                    | Incoming::Slot(SlotMessage::UrgentWarning(text)),
                ) => self.reporter.warn_always(&text),
                Ok(Incoming::Slot(SlotMessage::Suspect(positions))) => {
                    self.report_suspects(positions);
                }
                Ok(_) => {}
                Err(_) => break,
            }
        }
        problems
    }

    /// Under `--rate`, delays the exit until the interval after the last task's start is over, so that no other worker
    /// starts a task sooner. Otherwise a series of short-lived workers would exceed the rate.
    fn wait_for_rate_interval(&mut self) {
        let Some(limiter) = self.rate_limiter.take() else {
            return;
        };

        let timeout = after(limiter.max_time_to_close());
        let closed = limiter.close();
        let noticeable = after(NOTICEABLE_WAIT);

        loop {
            select! {
                recv(closed) -> _ => return,
                recv(timeout) -> _ => return,
                recv(noticeable) -> _ => {
                    self.reporter.note("waiting for the end of the --rate interval before exiting");
                }
                recv(self.inbox) -> incoming => {
                    if matches!(incoming, Ok(Incoming::Input(Input::Signal)) | Err(_)) {
                        return;
                    }
                }
            }
        }
    }
}
