//! Takes an outcome through the parts of the sink, in the order that keeps a crash from losing output or a line of the
//! job log: both are written before the ledger says that the input is finished.

use super::attempts::{Attempts, ending_of};
use super::new_list::NewList;
use super::printer::Printer;
use super::remote_files::RemoteFiles;
use super::stopper::Stopper;
use super::store::Store;
use crate::run::reporting::joblog::JobLog;
use std::io;
use wq_base::Fault;
use wq_files::output_file::Skip;
use wq_ledger::{Entry, Step, SyncFailure};
use wq_sender::ListRecord;
use wq_slots::sink::{Ending, Failure, HaltAction, Notice, Output, TaskOutcome};

/// The parts of the sink. They share one lock, because an output must be printed and recorded in one step.
pub(super) struct State {
    pub store: Store,
    pub printer: Printer,
    pub joblog: Option<JobLog>,
    pub stopper: Stopper,
    pub remote_files: RemoteFiles,
    pub attempts: Attempts,
    pub new_list: NewList,
}

impl State {
    /// Runs `change`, and then maintains the journal. Halts the job if `change` cannot write the journal, or if the
    /// disk stays nearly full.
    pub fn update(&mut self, change: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.store.is_closed {
            return;
        }

        let maintained = change(self).map(|()| self.store.maintain(&self.stopper.room));
        let (error, halt) = match maintained {
            Ok(Ok(())) => return,
            Ok(Err(error)) => (error, HaltAction::Drain),
            Err(error) => {
                self.store.is_closed = true;
                self.stopper.notify(Notice::Closed);
                (error, HaltAction::Terminate)
            }
        };
        self.stopper.fail(halt, self.store.job.cannot_write(&error));
    }

    pub fn record(&mut self, outcome: &TaskOutcome, output: &Output) -> io::Result<()> {
        let position = self.store.ledger.position(outcome.position);
        let joined = self.printer.join_unprinted(outcome.position, output)?;
        let output = joined.as_ref().unwrap_or(output);

        if self.store.ledger.step(position) == Step::Discard {
            self.attempts.mark_completed(position);
            return Ok(());
        }

        let shortened = self.without_known_stderr(position, outcome, output)?;
        let output = shortened.as_ref().unwrap_or(output);
        let stdout_size = output.stdout.size().unwrap_or(0);
        let diverted = self.printer.divert(position, outcome.ending, output)?;
        let output = diverted.as_ref().unwrap_or(output);

        let (store, stopper) = (&mut self.store, &mut self.stopper);
        let entry = self
            .printer
            .print_or_hold(position, outcome.ending, output, store, stopper);
        let is_held_for_order = matches!(entry, Entry::Held(..)) && store.ledger.has_stdout();
        if is_held_for_order && diverted.is_some() {
            self.printer.hold_error(position);
        }

        self.log(position, outcome, stdout_size);
        self.store.add(&entry, output, &self.stopper.room)?;
        self.attempts.mark_completed(position);

        // If stdout can no longer be written, the task's output has been stored for the job's next run. Print the
        // stderr part now anyway, because the job may never be resumed. If it is, that stderr is printed a second time.
        if !self.store.ledger.has_stdout() {
            self.printer.print_stderr(output);
        } else if is_held_for_order && let Some(failure) = &outcome.failure {
            self.note_held_failure(position, failure);
        }
        self.attempts.on_outcome(position, outcome);

        self.print_due()?;
        self.printer
            .print_due_lines(&mut self.store, &mut self.stopper);
        Ok(())
    }

    /// Records the outcomes of inputs that have no task. They print nothing, so few entries settle all of them.
    pub fn settle_skipped(
        &mut self,
        skipped: &[(ListRecord, Skip)],
        wants_attempts: bool,
    ) -> io::Result<()> {
        for (record, skip) in skipped {
            let outcome = self
                .attempts
                .outcome_of_skipped(record, *skip, wants_attempts);
            self.log(record.number, &outcome, 0);
            self.attempts.on_outcome(record.number, &outcome);
        }

        for ending in [Ending::Done, Ending::Outdated] {
            let matching = skipped
                .iter()
                .filter(|(_, skip)| ending_of(*skip) == ending);
            for entry in Entry::all_settled(matching.map(|(record, _)| record.number), ending) {
                self.store
                    .add(&entry, &Output::default(), &self.stopper.room)?;
            }
        }

        self.print_due()?;
        self.printer
            .print_due_lines(&mut self.store, &mut self.stopper);
        Ok(())
    }

    /// Returns only the stdout of `output` if its stderr has been printed before.
    fn without_known_stderr(
        &self,
        position: u64,
        outcome: &TaskOutcome,
        output: &Output,
    ) -> io::Result<Option<Output>> {
        if !self.attempts.has_known_stderr(position, outcome) {
            return Ok(None);
        }

        let mut shortened = Output::default();
        output.stdout.copy_to(&mut shortened.stdout)?;
        Ok(Some(shortened))
    }

    fn log(&mut self, position: u64, outcome: &TaskOutcome, stdout_size: u64) {
        let Some((joblog, attempt)) = self.joblog.as_ref().zip(outcome.attempt.as_ref()) else {
            return;
        };

        // An outdated input that has not run is neither a success nor a failure.
        if outcome.ending == Ending::Outdated && outcome.is_up_to_date {
            return;
        }

        let line = joblog.line(position, attempt, stdout_size);
        let file = joblog.file();
        let room = &self.stopper.room;
        if let Err(error) = room.retry(file.path(), || file.try_append(&line)) {
            let fault = file.cannot_write(&error);
            self.stopper.fail(HaltAction::Drain, fault);
        }
    }

    fn note_held_failure(&mut self, position: u64, failure: &Failure) {
        if failure.has_stderr && !self.attempts.is_known_error(position, failure) {
            self.printer.note_held_failure(position, failure);
        }
    }

    /// Handles an attempt after which `input` runs again. `failure` is `None` if the attempt was interrupted.
    pub fn on_retry(&mut self, input: Option<u64>, failure: Option<&Failure>, output: &Output) {
        let Some(failure) = failure else {
            return self.printer.print_stderr(output);
        };

        // Remove the buffered lines even if they are not printed, or they would pile up while inputs wait for a retry.
        let buffered = self.printer.take_unprinted(input);
        if !input.is_some_and(|position| self.attempts.is_known_error(position, failure)) {
            self.printer.print_stderr(&buffered);
            self.printer.print_stderr(output);
        }

        self.attempts.on_retry(input, failure);
    }

    /// Revokes the successes of the inputs at `positions`, for which a persistent command may have given wrong replies.
    /// They count as failed, so they run again when the job is resumed with its input list.
    pub fn revoke_suspects(&mut self, positions: &[u64]) -> io::Result<()> {
        for position in positions {
            if self.store.ledger.has_succeeded(*position) {
                self.store.revoke(*position, &self.stopper.room)?;
                self.attempts.failures.on_suspect();
            }
        }
        self.print_due()
    }

    pub fn revoke_misplaced(&mut self) -> io::Result<()> {
        self.remote_files
            .revoke_misplaced(&mut self.store, &self.stopper.room)?;
        self.print_due()
    }

    pub fn print_due(&mut self) -> io::Result<()> {
        self.printer.print_due(&mut self.store, &mut self.stopper)
    }

    pub fn close(&mut self) -> Option<Fault> {
        self.printer.print_remaining_errors(&mut self.store.journal);

        if let Err(error) = self.store.close() {
            if let Some(failure) = SyncFailure::behind(&error) {
                self.forget_unsynced(failure);
            }
            let fault = self.store.job.cannot_write(&error);
            self.stopper.fault.get_or_insert(fault);
        }
        self.stopper.fault.take()
    }

    /// Drops the successes that the journal has lost through the `failure`, and their output if that is safe.
    fn forget_unsynced(&mut self, failure: &SyncFailure) {
        let observed = &mut self.attempts.observed;
        observed.unsynced = self.store.forget_unsynced();

        let safe_size = self.store.journal.safe_stdout_size();
        observed.has_unsynced_output = self.printer.take_back_unsynced(failure, safe_size);
    }

    /// Tells the workers to stop if `--halt` applies, or if every input has an outcome.
    pub fn stop_if_due(&mut self) {
        let ledger = &self.store.ledger;
        let length = ledger.length();
        let listed = length.map(|all| self.new_list.length().unwrap_or(all));

        let counts = self.attempts.observed.tally.results();
        self.stopper.halt_if_due(counts, listed, ledger);
        self.stopper.announce_if_complete(ledger);
    }
}
