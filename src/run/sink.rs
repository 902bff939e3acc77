//! Carries out the ledger's decisions: prints or holds each output, records the outcome, and steers the worker.

use super::joblog::JobLog;
use super::ledger::{Entry, Journal, Ledger, Room, Step, Totals};
use super::others::Others;
use super::stdout;
use super::store::Job;
use crate::base::{Fault, Kind, WhenInterrupted, sleep_until};
use crate::output::sink::{Halt, Notice, OutcomeSink, Receipt, TaskOutcome, Waker};
use crate::output::{Report, SpillBuffer, Verbosity, stdout_fault};
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::io;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// Ctrl+C also ends the other programs of a pipeline, and may reach this one so much later.
pub(super) const SIGNAL_DELAY: Duration = Duration::from_millis(100);

/// The ledger of a running session. The sender's thread has a clone.
#[derive(Clone)]
pub(super) struct LedgerSink {
    batch: String,
    state: Arc<Mutex<State>>,
}

struct State {
    job: Job,
    ledger: Ledger,
    journal: Journal,
    joblog: Option<JobLog>,
    report: Report,
    signal: WhenInterrupted,
    subscriber: Option<(Sender<Notice>, Waker)>,
    /// The ledger may end the job, because it seems to know all tasks.
    may_end_job: bool,
    /// The subscriber has been told so.
    was_complete: bool,
    halt: Option<Halt>,
    /// The journal may end in a torn entry, so nothing may follow.
    is_closed: bool,
    /// Why the job was halted.
    fault: Option<Fault>,
}

impl LedgerSink {
    /// Restores the job's ledger, and prints the held output that is due.
    pub fn open(job: &Job, signal: &WhenInterrupted, report: &Report) -> Result<Self, Fault> {
        let (ledger, journal) = job.open_ledger()?;
        let mut state = State {
            job: job.clone(),
            ledger,
            journal,
            joblog: None,
            report: report.for_thread(Verbosity::Verbose),
            signal: signal.clone(),
            subscriber: None,
            may_end_job: true,
            was_complete: false,
            halt: None,
            is_closed: false,
            fault: None,
        };
        state.update(State::print_due);
        Ok(Self {
            batch: job.record.batch.clone(),
            state: Arc::new(Mutex::new(state)),
        })
    }

    pub fn set_joblog(&self, joblog: Option<JobLog>) {
        self.state().joblog = joblog;
    }

    /// Records that the whole list has been sent.
    pub fn set_length(&self, length: u64) {
        let mut state = self.state();
        state.ledger.set_length(length);
        state.announce_if_complete();
        if let Some((_, wake)) = &state.subscriber {
            wake();
        }
    }

    /// Whether every input has an outcome, and no other task is known.
    pub fn is_complete(&self) -> bool {
        self.state().is_complete()
    }

    /// Whether the latest workers were told that the job is complete, so that their exit proves nothing.
    pub fn was_complete(&self) -> bool {
        self.state().was_complete
    }

    pub fn is_halted(&self) -> bool {
        self.state().halt.is_some()
    }

    /// Leaves the end of the job to the workers' general rule.
    pub fn expect_other_tasks(&self) {
        self.state().may_end_job = false;
    }

    pub fn totals(&self) -> Totals {
        self.state().ledger.totals()
    }

    /// Prints all held output. Call this when no further outcome can come.
    pub fn finish(&self) {
        let mut state = self.state();
        state.ledger.on_job_finished();
        state.update(State::print_due);
    }

    pub fn enter(&self, others: &Others) {
        self.state().update(|state| {
            let mut stored = Ok(());
            others.enter(&mut state.ledger, &mut |entry| {
                if stored.is_ok() {
                    stored = state.journal.append(entry, &SpillBuffer::default());
                }
            });
            stored
        });
    }

    /// Waits for the disk, and returns what has gone wrong during the session.
    pub fn close(&self) -> Option<Fault> {
        let state = &mut *self.state();
        let closed = state.journal.close(&state.ledger);
        let failure = closed.err().map(|error| state.job.cannot_write(&error));
        state.fault.take().or(failure)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl OutcomeSink for LedgerSink {
    fn batch(&self) -> &str {
        &self.batch
    }

    fn wants_attempts(&self) -> bool {
        self.state().joblog.is_some()
    }

    fn finished(&self) -> Vec<Range<u64>> {
        self.state().ledger.finished()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let (mut state, (sender, notices)) = (self.state(), unbounded());
        (state.subscriber, state.was_complete) = (Some((sender, wake)), false);
        state.announce_if_complete();
        notices
    }

    fn record(&self, outcome: &TaskOutcome, stdout: &SpillBuffer) -> Receipt {
        let mut state = self.state();
        state.update(|state| state.record(outcome, stdout));
        if state.is_closed {
            return Receipt::Pending;
        }
        state.announce_if_complete();
        Receipt::Recorded
    }

    fn on_added_task(&self) {
        self.state().ledger.on_added_task();
    }
}

impl State {
    /// Runs `change`, whose errors are those of the journal, and halts the job if the disk is full.
    fn update(&mut self, change: impl FnOnce(&mut Self) -> io::Result<()>) {
        if self.is_closed {
            return;
        }
        let (error, halt) = match change(self).map(|()| self.journal.maintain(&self.ledger)) {
            Ok(Room::Enough) => return,
            Ok(Room::Low(error)) => (error, Halt::Drain),
            Err(error) => {
                self.is_closed = true;
                self.notify(Notice::Closed);
                (error, Halt::Terminate)
            }
        };
        self.halt(halt, self.job.cannot_write(&error));
    }

    fn record(&mut self, outcome: &TaskOutcome, output: &SpillBuffer) -> io::Result<()> {
        let position = self.ledger.position(outcome.position);
        let entry = match self.ledger.step(position) {
            Step::Discard => return Ok(()),
            Step::Print if self.print(output) => Entry::settled(position, outcome.ending),
            Step::Print | Step::Hold => Entry::Held(position, outcome.ending),
        };
        self.log(position, outcome, output);
        self.journal.append(&entry, output)?;
        self.ledger.apply(&entry);
        self.print_due()
    }

    /// Precedes the ledger's entry, so that a crash may repeat a line of the job log, but never skips one.
    fn log(&mut self, position: u64, outcome: &TaskOutcome, output: &SpillBuffer) {
        let Some((joblog, attempt)) = self.joblog.as_mut().zip(outcome.attempt.as_ref()) else {
            return;
        };
        if let Err(fault) = joblog.add(position, attempt, output.size().unwrap_or(0)) {
            self.halt(Halt::Drain, fault);
        }
    }

    /// Returns whether the output is written.
    fn print(&mut self, output: &SpillBuffer) -> bool {
        if output.is_empty() {
            return true;
        }
        let printed = stdout::print(&self.report, |to| output.write(to));
        printed.map_err(|error| self.lose_stdout(&error)).is_ok()
    }

    fn print_due(&mut self) -> io::Result<()> {
        while let Some((position, ending)) = self.ledger.next_due() {
            let (mut output, size) = self.journal.held(position)?;
            let printed = stdout::print(&self.report, |to| io::copy(&mut output, to).map(drop));
            drop(output);
            if let Err(error) = printed {
                self.lose_stdout(&error);
                break;
            }
            let entry = Entry::settled(position, ending);
            self.journal.append(&entry, &SpillBuffer::default())?;
            self.journal.release(size);
            self.ledger.apply(&entry);
        }
        Ok(())
    }

    /// A closed terminal stops nothing: SIGHUP decides that. A closed pipe ends the run at once, unless the
    /// same Ctrl+C has asked for a drain.
    fn lose_stdout(&mut self, error: &io::Error) {
        self.ledger.on_stdout_lost();
        let fault = stdout_fault(error);
        if self.report.is_terminal() {
            return;
        }
        if fault.kind != Kind::StdoutClosed {
            self.halt(Halt::Drain, fault);
        } else if sleep_until(Instant::now() + SIGNAL_DELAY, &self.signal).is_ok() {
            self.halt(Halt::Terminate, fault);
        }
    }

    fn halt(&mut self, halt: Halt, fault: Fault) {
        // The error itself comes only after the running tasks.
        if halt == Halt::Drain && self.halt.is_none() {
            let text = format!("{fault}; starting no further task");
            self.report.warn_always(&text);
        }
        self.fault.get_or_insert(fault);
        if Some(halt) > self.halt {
            self.halt = Some(halt);
            self.notify(Notice::Halt(halt));
        }
    }

    fn is_complete(&self) -> bool {
        self.may_end_job && self.ledger.is_complete() && !self.ledger.totals().is_shared
    }

    fn announce_if_complete(&mut self) {
        if self.is_complete() && !std::mem::replace(&mut self.was_complete, true) {
            self.notify(Notice::Complete);
        }
    }

    fn notify(&self, notice: Notice) {
        if let Some((subscriber, _)) = &self.subscriber {
            let _ = subscriber.send(notice);
        }
    }
}
