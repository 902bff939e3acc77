//! Prints each task's output or stores it for later, records the outcome on disk, and halts the job if a write fails.

use super::{FailedOutput, Later, State};
use crate::run::reporting::stdout;
use crate::run::reporting::summary::Earlier;
use std::io;
use std::time::{Duration, Instant};
use wq_base::output::stdout_fault;
use wq_base::{Fault, Kind, sleep_until};
use wq_job::destination;
use wq_job::progress::arrivals::Arrival;
use wq_ledger::matching::Removed;
use wq_ledger::{Entry, Step, SyncFailure, Totals};
use wq_slots::sink::{Ending, Failure, HaltAction, Notice, Output, TaskOutcome};

/// How long to wait for a signal after a pipe to or from this process has closed, to learn whether Ctrl+C was the
/// cause. Ctrl+C goes to all programs of a pipeline, and may end another one just before it reaches this process.
pub const SIGNAL_DELAY: Duration = Duration::from_millis(100);

impl State {
    /// Runs `change`, and then compacts the journal (the file of outcomes) and reserves space for it as needed. Halts
    /// the job if `change` cannot write the journal, or if the disk stays nearly full.
    pub(super) fn update(&mut self, change: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.is_closed {
            return;
        }

        let maintained = change(self).map(|()| {
            let maintain = || self.journal.maintain(&self.ledger);
            self.room.retry(self.job.path(), maintain)
        });
        let (error, halt) = match maintained {
            Ok(Ok(())) => return,
            Ok(Err(error)) => (error, HaltAction::Drain),
            Err(error) => {
                self.is_closed = true;
                self.notify(Notice::Closed);
                (error, HaltAction::Terminate)
            }
        };
        self.fail(halt, self.job.cannot_write(&error));
    }

    pub(super) fn append(&mut self, entry: &Entry, output: &Output) -> io::Result<()> {
        let append = || self.journal.append(entry, output);
        self.room.retry(self.job.path(), append)
    }

    /// Counts `length` further inputs of the job's new list, of which `to_run` have not succeeded.
    pub(super) fn count_listed(&mut self, length: u64, to_run: u64, removed: &Removed) {
        let before = self.ledger.totals().inputs;
        let later = self.later.get_or_insert(Later {
            length: 0,
            earlier: Earlier { listed: 0, before },
        });

        later.length += length;
        later.earlier.listed += length - to_run;
        later.earlier.before.done += removed.inherited.len() as u64;
    }

    pub(super) fn record(&mut self, outcome: &TaskOutcome, output: &Output) -> io::Result<()> {
        let position = self.ledger.position(outcome.position);
        let joined = self.join_unprinted(outcome.position, output)?;
        let output = joined.as_ref().unwrap_or(output);
        let shortened = self.without_repeated_error(position, outcome, output)?;
        let output = shortened.as_ref().unwrap_or(output);

        let step = self.ledger.step(position);
        if step == Step::Discard {
            self.mark_attempt_completed(position);
            return Ok(());
        }

        let stdout_size = output.stdout.size().unwrap_or(0);
        let diverted = self.divert(position, outcome.ending, output)?;
        let output = diverted.as_ref().unwrap_or(output);

        let entry = self.print_or_hold(step, position, outcome, output);
        if diverted.is_some() && matches!(entry, Entry::Held(..)) && self.ledger.has_stdout() {
            self.held_errors.insert(position);
        }
        self.log(position, outcome, stdout_size);
        self.store(&entry, position, outcome, output)?;
        self.count(position, outcome);
        if let Some(files) = &mut self.made_files {
            files.on_outcome(position, outcome);
        }

        self.print_due()?;
        self.print_due_lines();
        Ok(())
    }

    /// Returns the buffered lines of `input` followed by `output`, or `None` if there are no such lines.
    fn join_unprinted(
        &mut self,
        input: Option<u64>,
        output: &Output,
    ) -> io::Result<Option<Output>> {
        let Some(mut lines) = self.unprinted.remove(&input) else {
            return Ok(None);
        };
        lines.append(output)?;
        Ok(Some(lines))
    }

    /// Returns only the stdout of `output` if the last attempt has the stderr of the first, which is printed.
    fn without_repeated_error(
        &self,
        position: u64,
        outcome: &TaskOutcome,
        output: &Output,
    ) -> io::Result<Option<Output>> {
        let failure = outcome.failure.as_deref();
        let is_repeat =
            failure.is_some_and(|failure| self.failures.is_exact_repeat(position, failure));
        if !is_repeat || self.report.is_verbose() {
            return Ok(None);
        }

        let mut shortened = Output::default();
        output.stdout.copy_to(&mut shortened.stdout)?;
        Ok(Some(shortened))
    }

    /// Returns `output` with its stdout moved to stderr, if that stdout must stay out of the results.
    fn divert(
        &mut self,
        position: u64,
        ending: Ending,
        output: &Output,
    ) -> io::Result<Option<Output>> {
        let is_unwanted = self.failed_output == FailedOutput::Stderr && !ending.is_success();
        // If `--line-buffer` has printed the first lines, the last line belongs with them.
        if !is_unwanted || output.stdout.is_empty() || self.partly_printed.contains(&position) {
            return Ok(None);
        }

        let mut diverted = Output::default();
        output.stdout.copy_to(&mut diverted.stderr)?;
        output.stderr.copy_to(&mut diverted.stderr)?;
        self.observed.diverted_outputs += 1;
        Ok(Some(diverted))
    }

    fn is_known_error(&self, position: u64, failure: &Failure) -> bool {
        self.failures.is_repeat(position, failure) && !self.report.is_verbose()
    }

    /// Prints `output` if `step` allows it, and returns the entry that says whether it was printed.
    fn print_or_hold(
        &mut self,
        step: Step,
        position: u64,
        outcome: &TaskOutcome,
        output: &Output,
    ) -> Entry {
        let is_printed = step == Step::Print && self.print(output);
        self.count_partial_output(
            position,
            outcome.ending,
            is_printed && !output.stdout.is_empty(),
        );

        if is_printed {
            Entry::settled(position, outcome.ending)
        } else {
            Entry::Held(position, Some(outcome.ending))
        }
    }

    /// Counts a failed input of which some stdout has been printed, just now or while it ran. A terminal is exempt,
    /// because nobody processes its contents as results.
    fn count_partial_output(&mut self, position: u64, ending: Ending, has_just_printed: bool) {
        let has_printed = self.partly_printed.remove(&position) || has_just_printed;
        if has_printed && !ending.is_success() && !self.report.is_terminal() {
            self.observed.partial_outputs += 1;
        }
    }

    /// Writes an outcome to the journal, and applies it to the ledger.
    fn store(
        &mut self,
        entry: &Entry,
        position: u64,
        outcome: &TaskOutcome,
        output: &Output,
    ) -> io::Result<()> {
        self.append(entry, output)?;
        self.mark_attempt_completed(position);

        // If stdout can no longer be written, the task's output has been stored for the job's next run. Print the
        // stderr part now anyway, because the job may never be resumed. If it is, that stderr is printed a second time.
        if !self.ledger.has_stdout() {
            stdout::print_stderr(&self.report, &output.stderr);
        } else if let (Entry::Held(..), Some(failure)) = (entry, &outcome.failure) {
            self.note_held_failure(position, failure);
        }

        self.ledger.apply(entry);
        Ok(())
    }

    fn note_held_failure(&mut self, position: u64, failure: &Failure) {
        if failure.has_stderr && !self.is_known_error(position, failure) {
            self.held_errors.insert(position);
            self.report.note(&format!(
                "input `{}` has failed: {}; with --keep-order, its output follows that of the earlier inputs",
                failure.input, failure.error
            ));
        }
    }

    /// Counts an outcome for the summary and for `--halt`.
    fn count(&mut self, position: u64, outcome: &TaskOutcome) {
        self.observed.tally.count(outcome);
        let failure = outcome.failure.as_deref();
        let recovery = self.failures.on_outcome(position, failure);

        // Name the input whose error has been printed. `--verbose` has already done so, at the failed attempt.
        if let Some(text) = recovery
            && !self.report.is_verbose()
            && outcome.ending.is_success()
        {
            self.report.warn_always(&text);
        }
    }

    /// Handles an attempt after which `input` runs again. `failure` is `None` if the attempt was interrupted.
    pub(super) fn on_retry(
        &mut self,
        input: Option<u64>,
        failure: Option<&Failure>,
        output: &Output,
    ) {
        let Some(failure) = failure else {
            return stdout::print_stderr(&self.report, &output.stderr);
        };

        self.print_failed_attempt(input, failure, output);
        self.announce_retries_once();

        if let Some(position) = input {
            self.failures.on_retry(position, failure);
            self.mark_attempt_completed(position);
        }
    }

    /// Prints the stderr of a failed attempt, unless the error only repeats the first error of `input`.
    fn print_failed_attempt(&mut self, input: Option<u64>, failure: &Failure, output: &Output) {
        // Remove the buffered lines even if they are not printed, or they would pile up while inputs wait for a retry.
        let buffered = self.unprinted.remove(&input).unwrap_or_default();

        if !input.is_some_and(|position| self.is_known_error(position, failure)) {
            stdout::print_stderr(&self.report, &buffered.stderr);
            stdout::print_stderr(&self.report, &output.stderr);
        }
    }

    fn announce_retries_once(&mut self) {
        if let Some(max_retries) = self.unannounced_retries.take() {
            self.report.note(&format!(
                "a failed input goes to the end of the list and starts again, up to {max_retries} times; \
                 to turn retries off, add --retries 0"
            ));
        }
    }

    /// Revokes the successes of the inputs at `positions`, for which a persistent command may have given wrong replies.
    /// They count as failed, so they run again when the job is resumed with its input list.
    pub(super) fn revoke_suspects(&mut self, positions: &[u64]) -> io::Result<()> {
        for position in positions {
            if self.ledger.has_succeeded(*position) {
                self.revoke(*position)?;
                self.failures.on_suspect();
            }
        }
        self.print_due()
    }

    /// Looks for the output file of `outcome`, if a remote host has made it and its input is not finished yet.
    pub(super) fn check_file(&mut self, outcome: &TaskOutcome) -> Option<Arrival> {
        let file = outcome.file.as_deref()?;
        let position = outcome.position?;
        if self.ledger.is_finished(position) {
            return None;
        }

        let arrival = self.arrivals.check(position, file, &self.report);
        if arrival == Arrival::Missing {
            self.arrivals.remember(position, file);
        }
        Some(arrival)
    }

    /// Revokes the successes of the inputs whose output files have turned out to be on a disk that is not shared.
    pub(super) fn revoke_misplaced(&mut self) -> io::Result<()> {
        for position in self.arrivals.take_misplaced() {
            self.revoke(position)?;
        }
        self.arrivals.forget_settled();
        self.print_due()
    }

    /// Drops the successes that the journal has lost through the `failure`, and their output if that is safe.
    pub(super) fn forget_unsynced(&mut self, failure: &SyncFailure) {
        let successes = |totals: Totals| totals.inputs.done + totals.added.done;
        if let Ok(stored) = self.job.read_ledger() {
            let lost = successes(self.ledger.totals()).saturating_sub(successes(stored.totals()));
            self.observed.unsynced = lost;
            self.ledger = stored;
        }

        // A second run of a command may be unable to print its output again. So intact output stays, unless the file must
        // get each output only once, and stderr has got a copy.
        let safe_size = self.journal.safe_stdout_size();
        let is_expendable = failure.is_of_stdout()
            || self.failed_output == FailedOutput::Stderr
                && stdout::copy_to_stderr(safe_size).is_ok();
        if is_expendable && let Some(initial_size) = self.initial_stdout_size {
            stdout::take_back_since(initial_size, safe_size);
        }
        self.observed.has_unsynced_output = stdout::size().is_some_and(|size| size > safe_size);
    }

    fn revoke(&mut self, position: u64) -> io::Result<()> {
        let entry = Entry::settled(position, Ending::Dead);
        self.append(&entry, &Output::default())?;
        self.ledger.apply(&entry);
        Ok(())
    }

    fn mark_attempt_completed(&mut self, position: u64) {
        if let Some(restarts) = &mut self.restarts {
            restarts.on_verdict(position);
        }
    }

    /// Prints the output `lines` of a running task if it is that task's turn to print, and otherwise buffers them.
    pub(super) fn on_lines(&mut self, input: Option<u64>, lines: &Output) {
        match self.ledger.step(self.ledger.position(input)) {
            Step::Discard => {}
            Step::Print if self.print(lines) => {
                if !lines.stdout.is_empty() {
                    self.partly_printed.extend(input);
                }
            }
            // Appending fails only if the temporary file cannot be read, and then the lines could not be printed
            // either.
            Step::Print | Step::Hold => {
                drop(self.unprinted.entry(input).or_default().append(lines));
            }
        }
    }

    /// Prints the buffered output lines of a running task that no longer has to wait for earlier inputs
    /// (`--keep-order`).
    fn print_due_lines(&mut self) {
        let is_due =
            |input: &&Option<u64>| self.ledger.step(self.ledger.position(**input)) == Step::Print;
        if let Some(input) = self.unprinted.keys().find(is_due).copied() {
            let lines = self.unprinted.remove(&input).unwrap_or_default();
            self.on_lines(input, &lines);
        }
    }

    /// Halts the job if the threshold of `--halt` is reached, unless the job is already complete.
    pub(super) fn halt_if_due(&mut self) {
        let listed = |all| self.later.as_ref().map_or(all, |later| later.length);
        let length = self.ledger.length().map(listed);

        let Some(halt) = self.halting.check(self.observed.tally.results(), length) else {
            return;
        };
        if !self.is_complete() {
            self.halt(halt);
        }
    }

    /// Adds the outcome to the `--joblog` file. Call this before the outcome is stored in the job's state, so that a
    /// crash may repeat a line of the log but never skips a line.
    fn log(&mut self, position: u64, outcome: &TaskOutcome, stdout_size: u64) {
        let Some((joblog, attempt)) = self.joblog.as_ref().zip(outcome.attempt.as_ref()) else {
            return;
        };

        let line = joblog.line(position, attempt, stdout_size);
        let file = joblog.file();
        if let Err(error) = self.room.retry(file.path(), || file.try_append(&line)) {
            let fault = file.cannot_write(&error);
            self.fail(HaltAction::Drain, fault);
        }
    }

    /// Prints `output`, and returns whether its stdout was written.
    fn print(&mut self, output: &Output) -> bool {
        if !output.stdout.is_empty() {
            let is_meter = output.stdout.ends_with_return();
            let print = || stdout::print(&self.report, is_meter, |to| output.stdout.copy_to(to));
            if let Err(error) = self.room.retry_stdout(print) {
                self.lose_stdout(&error);
                return false;
            }
            self.after_output();
        }

        stdout::print_stderr(&self.report, &output.stderr);
        true
    }

    pub(super) fn print_due(&mut self) -> io::Result<()> {
        while let Some((position, ending)) = self.ledger.next_due() {
            let size = self.journal.held(position)?.1;
            let printed = self.room.retry_stdout(|| {
                let (mut output, size) = self.journal.held(position)?;
                stdout::print_held(&self.report, &mut output, size)
            });
            if let Err(error) = printed {
                self.lose_stdout(&error);
                break;
            }
            if size.total > size.stderr {
                self.after_output();
            }

            self.count_partial_output(position, ending, size.total > size.stderr);
            self.held_errors.remove(&position);
            let entry = Entry::settled(position, ending);
            self.append(&entry, &Output::default())?;
            self.journal.release(size);
            self.ledger.apply(&entry);
        }
        Ok(())
    }

    /// Prints the stderr of failed and unfinished inputs that `--keep-order` has held back. It would otherwise never be
    /// printed, because resuming the job runs those inputs again.
    pub(super) fn print_remaining_errors(&mut self) {
        for position in std::mem::take(&mut self.held_errors) {
            if let Ok((mut output, size)) = self.journal.held(position) {
                stdout::print_held_stderr(&self.report, &mut output, size);
            }
        }

        for (_, lines) in self.unprinted.drain() {
            stdout::print_stderr(&self.report, &lines.stderr);
        }
    }

    fn after_output(&mut self) {
        if self.has_printed {
            return;
        }
        self.has_printed = true;

        destination::remember(&self.job, self.ledger.totals());
        if self.warns_about_overwriting {
            destination::warn_about_overwriting(&self.report);
        }
    }

    /// Handles a write `error` on stdout. All further output is stored for the job's next run. If stdout is a terminal,
    /// or a pipe that Ctrl+C has closed, the signal (SIGHUP or SIGINT) decides whether the run stops. Any other closed
    /// pipe terminates the running tasks. After any other error, running tasks finish and no further task starts.
    fn lose_stdout(&mut self, error: &io::Error) {
        self.ledger.on_stdout_lost();
        let fault = stdout_fault(error);
        if self.report.is_terminal() {
            return;
        }

        if fault.kind != Kind::StdoutClosed {
            self.fail(HaltAction::Drain, fault);
        } else if sleep_until(Instant::now() + SIGNAL_DELAY, &self.signal).is_ok() {
            self.fail(HaltAction::Terminate, fault);
        }
    }

    pub(super) fn fail(&mut self, halt: HaltAction, fault: Fault) {
        // Warn now, because the error itself is printed only after the running tasks have ended.
        if halt == HaltAction::Drain && self.halt.is_none() {
            let text = format!("{fault}; starting no further input");
            self.report.warn_always(&text);
        }

        self.fault.get_or_insert(fault);
        self.halt(halt);
    }

    fn halt(&mut self, halt: HaltAction) {
        if Some(halt) > self.halt {
            self.halt = Some(halt);
            self.room.on_halt();
            self.notify(Notice::Halt(halt));
        }
    }

    pub(super) fn is_complete(&self) -> bool {
        self.may_end_job && self.ledger.is_complete() && !self.ledger.totals().is_shared
    }

    pub(super) fn announce_if_complete(&mut self) {
        if self.is_complete() && !self.was_complete {
            self.was_complete = true;
            self.notify(Notice::Complete);
        }
    }

    fn notify(&self, notice: Notice) {
        if let Some((subscriber, _)) = &self.subscriber {
            let _ = subscriber.send(notice);
        }
    }
}
