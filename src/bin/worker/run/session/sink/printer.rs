//! Prints each task's output when the ledger says that it is due.

use super::stopper::Stopper;
use super::store::Store;
use crate::run::reporting::stdout;
use std::collections::{BTreeSet, HashMap};
use std::io;
use std::time::{Duration, Instant};
use wq_base::output::{Report, Verbosity, stdout_fault};
use wq_base::{Kind, WhenInterrupted, sleep_until};
use wq_job::destination;
use wq_ledger::{Entry, Journal, Step, SyncFailure};
use wq_slots::sink::{Ending, Failure, HaltAction, Output};

/// How long to wait for a signal after a pipe to or from this process has closed, to learn whether Ctrl+C was the
/// cause. Ctrl+C goes to all programs of a pipeline, and may end another one just before it reaches this process.
pub const SIGNAL_DELAY: Duration = Duration::from_millis(100);

pub(super) struct Printer {
    /// The output lines of running tasks that cannot be printed yet, by position.
    unprinted: HashMap<Option<u64>, Output>,
    /// The positions of the inputs that have failed in this run, and whose stderr is stored and not printed yet.
    held_errors: BTreeSet<u64>,
    /// The positions of the unfinished inputs of which some stdout has been printed.
    partly_printed: BTreeSet<u64>,
    /// Whether the stdout of a failed input goes to stderr.
    pub diverts_failed_output: bool,
    pub diverted_outputs: u64,
    /// The number of failed inputs of which some stdout has been printed.
    pub partial_outputs: u64,
    /// Whether this run has begun to write task output to stdout.
    has_printed: bool,
    /// The size of stdout before this run, if it is a regular file.
    initial_size: Option<u64>,
    /// Whether to warn that repeating the command line would truncate the file to which `>` redirects stdout. This is
    /// true only in the first run that uses `--resume COMMAND` on a job.
    pub warns_about_overwriting: bool,
    report: Report,
    signal: WhenInterrupted,
}

impl Printer {
    pub fn new(signal: &WhenInterrupted, report: &Report) -> Self {
        Self {
            unprinted: HashMap::new(),
            held_errors: BTreeSet::new(),
            partly_printed: BTreeSet::new(),
            diverts_failed_output: false,
            diverted_outputs: 0,
            partial_outputs: 0,
            has_printed: false,
            initial_size: stdout::size(),
            warns_about_overwriting: false,
            report: report.for_thread(Verbosity::Verbose),
            signal: signal.clone(),
        }
    }

    /// Returns the buffered lines of `input` followed by `output`, or `None` if there are no such lines.
    pub fn join_unprinted(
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

    /// Returns `output` with its stdout moved to stderr, if that stdout must stay out of the results.
    pub fn divert(
        &mut self,
        position: u64,
        ending: Ending,
        output: &Output,
    ) -> io::Result<Option<Output>> {
        let is_unwanted = self.diverts_failed_output && ending.is_failure();
        // If `--line-buffer` has printed the first lines, the last line belongs with them.
        if !is_unwanted || output.stdout.is_empty() || self.partly_printed.contains(&position) {
            return Ok(None);
        }

        let mut diverted = Output::default();
        output.stdout.copy_to(&mut diverted.stderr)?;
        output.stderr.copy_to(&mut diverted.stderr)?;
        self.diverted_outputs += 1;
        Ok(Some(diverted))
    }

    /// Prints the final `output` of an input if it is due, and returns the entry that says whether it was printed.
    pub fn print_or_hold(
        &mut self,
        position: u64,
        ending: Ending,
        output: &Output,
        store: &mut Store,
        stopper: &mut Stopper,
    ) -> Entry {
        let is_due = store.ledger.step(position) == Step::Print;
        let is_printed = is_due && self.print(output, store, stopper);
        self.count_partial_output(position, ending, is_printed && !output.stdout.is_empty());

        if is_printed {
            Entry::settled(position, ending)
        } else {
            Entry::Held(position, Some(ending))
        }
    }

    /// Counts a failed input of which some stdout has been printed, just now or while it ran. A terminal is exempt,
    /// because nobody processes its contents as results.
    fn count_partial_output(&mut self, position: u64, ending: Ending, has_just_printed: bool) {
        let has_printed = self.partly_printed.remove(&position) || has_just_printed;
        if has_printed && ending.is_failure() && !self.report.is_terminal() {
            self.partial_outputs += 1;
        }
    }

    /// Remembers that the stored stderr of the input at `position` must be printed before the run ends.
    pub fn hold_error(&mut self, position: u64) {
        self.held_errors.insert(position);
    }

    pub fn note_held_failure(&mut self, position: u64, failure: &Failure) {
        self.hold_error(position);
        self.report.note(&format!(
            "input `{}` has failed: {}; with --keep-order, its output follows that of the earlier inputs",
            failure.input, failure.error
        ));
    }

    pub fn print_stderr(&self, output: &Output) {
        stdout::print_stderr(&self.report, &output.stderr);
    }

    /// Removes and returns the buffered lines of `input`.
    pub fn take_unprinted(&mut self, input: Option<u64>) -> Output {
        self.unprinted.remove(&input).unwrap_or_default()
    }

    /// Prints the output `lines` of a running task if it is that task's turn to print, and otherwise buffers them.
    pub fn on_lines(
        &mut self,
        input: Option<u64>,
        lines: &Output,
        store: &mut Store,
        stopper: &mut Stopper,
    ) {
        match store.ledger.step(store.ledger.position(input)) {
            Step::Discard => {}
            Step::Print if self.print(lines, store, stopper) => {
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
    pub fn print_due_lines(&mut self, store: &mut Store, stopper: &mut Stopper) {
        let ledger = &store.ledger;
        let is_due = |input: &&Option<u64>| ledger.step(ledger.position(**input)) == Step::Print;
        if let Some(input) = self.unprinted.keys().find(is_due).copied() {
            let lines = self.take_unprinted(input);
            self.on_lines(input, &lines, store, stopper);
        }
    }

    /// Prints `output`, and returns whether its stdout was written.
    fn print(&mut self, output: &Output, store: &mut Store, stopper: &mut Stopper) -> bool {
        if !output.stdout.is_empty() {
            let is_meter = output.stdout.ends_with_return();
            let print = || stdout::print(&self.report, is_meter, |to| output.stdout.copy_to(to));
            if let Err(error) = stopper.room.retry_stdout(print) {
                self.lose_stdout(&error, store, stopper);
                return false;
            }
            self.after_output(store);
        }

        self.print_stderr(output);
        true
    }

    /// Prints the stored outputs that need not wait for an earlier input, and records that they are printed.
    pub fn print_due(&mut self, store: &mut Store, stopper: &mut Stopper) -> io::Result<()> {
        while let Some((position, ending)) = store.ledger.next_due() {
            let size = store.journal.held(position)?.1;
            let printed = stopper.room.retry_stdout(|| {
                let (mut output, size) = store.journal.held(position)?;
                stdout::print_held(&self.report, &mut output, size)
            });
            if let Err(error) = printed {
                self.lose_stdout(&error, store, stopper);
                break;
            }

            let has_stdout = size.total > size.stderr;
            if has_stdout {
                self.after_output(store);
            }
            self.count_partial_output(position, ending, has_stdout);
            self.held_errors.remove(&position);

            let entry = Entry::settled(position, ending);
            store.add(&entry, &Output::default(), &stopper.room)?;
            store.journal.release(size);
        }
        Ok(())
    }

    /// Prints the stderr of failed and unfinished inputs that `--keep-order` has held back. It would otherwise never be
    /// printed, because resuming the job runs those inputs again.
    pub fn print_remaining_errors(&mut self, journal: &mut Journal) {
        for position in std::mem::take(&mut self.held_errors) {
            if let Ok((mut output, size)) = journal.held(position) {
                stdout::print_held_stderr(&self.report, &mut output, size);
            }
        }

        for (_, lines) in self.unprinted.drain() {
            stdout::print_stderr(&self.report, &lines.stderr);
        }
    }

    /// Takes back the output behind `safe_size`, whose successes the journal has lost through the `failure`, if that is
    /// safe. Returns whether such output remains.
    pub fn take_back_unsynced(&self, failure: &SyncFailure, safe_size: u64) -> bool {
        // A second run of a command may be unable to print its output again. So intact output stays, unless the file must
        // get each output only once, and stderr has got a copy.
        let is_expendable = failure.is_of_stdout()
            || self.diverts_failed_output && stdout::copy_to_stderr(safe_size).is_ok();
        if is_expendable && let Some(initial_size) = self.initial_size {
            stdout::take_back_since(initial_size, safe_size);
        }

        stdout::size().is_some_and(|size| size > safe_size)
    }

    fn after_output(&mut self, store: &Store) {
        if self.has_printed {
            return;
        }
        self.has_printed = true;

        destination::remember(&store.job, &store.ledger);
        if self.warns_about_overwriting {
            destination::warn_about_overwriting(&self.report);
        }
    }

    /// Handles a write `error` on stdout. All further output is stored for the job's next run. If stdout is a terminal,
    /// or a pipe that Ctrl+C has closed, the signal (SIGHUP or SIGINT) decides whether the run stops. Any other closed
    /// pipe terminates the running tasks. After any other error, running tasks finish and no further task starts.
    fn lose_stdout(&self, error: &io::Error, store: &mut Store, stopper: &mut Stopper) {
        store.ledger.on_stdout_lost();
        let fault = stdout_fault(error);
        if self.report.is_terminal() {
            return;
        }

        if fault.kind != Kind::StdoutClosed {
            stopper.fail(HaltAction::Drain, fault);
        } else if sleep_until(Instant::now() + SIGNAL_DELAY, &self.signal).is_ok() {
            stopper.fail(HaltAction::Terminate, fault);
        }
    }
}
