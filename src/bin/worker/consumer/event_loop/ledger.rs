//! What the event loop does for the ledger of a `worker run`.

use super::EventLoop;
use crate::consumer::connection::Subscription;
use crate::consumer::core::{Input, Job, TaskEvent};
use crate::consumer::inbox::Incoming;
use crate::consumer::outcomes::Outcomes;
use crate::consumer::run_output::Lines;
use work_queue::base::Fault;

impl EventLoop<'_> {
    /// Call this before each action, so that no task starts after an outcome that halts the job.
    pub(super) fn obey_ledger(&mut self) {
        while let Some(input) = self.outcomes.as_mut().and_then(Outcomes::next_input) {
            self.input(input);
        }
    }

    /// A task is not finished until its JSON event is written, and must otherwise run again.
    pub(super) fn record_outcome(&mut self, job: &Job, event: &TaskEvent) {
        if let Some(outcomes) = &mut self.outcomes {
            self.reporter.flush();
            if self.reporter.write_error().is_none() {
                outcomes.on_event(job, event);
            }
        }
    }

    /// Prints the lines of a running task, after the events that preceded them.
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

    /// Takes back the successes of these inputs, which must be recorded first.
    pub(super) fn report_suspects(&mut self, positions: Vec<u64>) {
        self.report_pending_events();
        if let Some(outcomes) = &self.outcomes {
            outcomes.on_suspects(positions);
        }
    }

    /// Acknowledges the tasks whose outcomes are recorded by now.
    pub(super) fn acknowledge_recorded(
        &mut self,
        subscription: &mut Subscription,
    ) -> Result<(), Fault> {
        while let Some(tokens) = self.outcomes.as_mut().and_then(Outcomes::release) {
            subscription.acknowledge(&tokens)?;
        }
        Ok(())
    }

    /// Waits for the last receipts before the exit. The wait ends with the session of `-S`, or at a signal.
    /// A resumed job skips whatever was recorded and not acknowledged.
    pub(super) fn acknowledge_last(&mut self, subscription: &mut Subscription) {
        loop {
            self.obey_ledger();
            let is_connected = self.acknowledge_recorded(subscription).is_ok();
            if !is_connected || !self.outcomes.as_ref().is_some_and(Outcomes::awaits_receipt) {
                return;
            }
            match self.inbox.recv() {
                Ok(Incoming::Input(Input::Signal)) | Err(_) => return,
                Ok(incoming) => self.receive(incoming),
            }
        }
    }
}
