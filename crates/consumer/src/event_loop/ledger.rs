//! What the event loop does for the ledger of a `worker run`, which is the run's record of each input's outcome.

use super::EventLoop;
use crate::connection::Subscription;
use crate::core::{Input, LedgerNews, TaskEvent, WorkerAction};
use crate::inbox::Incoming;
use crate::outcomes::Outcomes;
use wq_slots::{DeliveredTask, Lines, Moment};

impl EventLoop<'_> {
    /// Passes pending instructions from the `worker run`, such as a halt, to the worker's state machine. Call this
    /// before each action, so that no task starts after an outcome that halts the job.
    pub(super) fn apply_run_instructions(&mut self) {
        while let Some(input) = self.outcomes.as_mut().and_then(Outcomes::next_input) {
            if let (Input::FinishedInputs(batches, _), Some(recorder)) =
                (&input, &mut self.recorder)
            {
                recorder.set_batches(batches.clone());
            }
            self.input(input);
        }
    }

    /// Passes `event` to the `worker run` for recording, unless stdout has failed. A task whose JSON event was not
    /// written does not count as finished, and must run again.
    pub(super) fn record_outcome(&mut self, job: &DeliveredTask, event: &TaskEvent) {
        let Some(outcomes) = &mut self.outcomes else {
            return;
        };
        self.reporter.flush();
        if self.reporter.write_error().is_some() {
            return;
        }

        let Some(reported) = outcomes.on_event(job, event) else {
            return;
        };
        if reported.is_pending {
            let pending = Input::Ledger(LedgerNews::Pending);
            self.core.handle(Moment::now(), pending);
        }

        // No task may start before the run has had the chance to halt the job.
        while reported.may_halt && self.core.awaits_ledger() {
            let news = outcomes.wait_for_ledger();
            self.core.handle(Moment::now(), news);
        }
    }

    /// Prints output lines of a task that is still running. Pending events are reported first, to keep the order.
    pub(super) fn forward_lines(&mut self, lines: &Lines) {
        self.report_pending_events();
        match &self.outcomes {
            Some(outcomes) if self.reporter.prints_only_output() => {
                outcomes.on_lines(&lines.job, &lines.text);
            }
            _ => {
                self.reporter.lines_on_stderr(&lines.text.stdout);
                self.reporter.lines_on_stderr(&lines.text.stderr);
            }
        }
    }

    /// Reports to the `worker run` that the successes of the inputs at `positions` may be wrong. Pending events are
    /// reported first, because a success must be recorded before it can be revoked.
    pub(super) fn report_suspects(&mut self, positions: Vec<u64>) {
        self.report_pending_events();
        if let Some(outcomes) = &self.outcomes {
            outcomes.on_suspects(positions);
        }
    }

    /// Waits until the `worker run` has recorded the last outcomes, and acknowledges their tasks. A signal, or the end
    /// of the SSH session of `-S`, cuts the wait short. No recorded task runs twice because of that, since a resumed
    /// job skips recorded inputs even if they were not acknowledged.
    pub(super) fn await_and_acknowledge_last(&mut self, subscription: &mut Subscription) {
        loop {
            self.apply_run_instructions();
            while let Some(WorkerAction::Acknowledge(tokens)) = self.core.poll() {
                if subscription.acknowledge(&tokens).is_err() {
                    return;
                }
            }
            if !self.core.holds_acks() {
                return;
            }

            match self.inbox.recv() {
                Ok(Incoming::Input(Input::Signal)) | Err(_) => return,
                Ok(incoming) => self.receive(incoming),
            }
        }
    }
}
