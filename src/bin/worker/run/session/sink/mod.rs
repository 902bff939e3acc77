//! Records the outcomes of a running job in its ledger, for the workers and the thread that sends the inputs. `state`
//! takes each outcome through these parts, and writes the job log:
//!
//! | part | job |
//! | --- | --- |
//! | `store` | the ledger and its file |
//! | `printer` | stdout and stderr |
//! | `stopper` | halting, and the end of the job |
//! | `remote_files` | the `--output` files of hosts |
//! | `attempts` | the facts for the summary |
//! | `new_list` | the list that `--resume COMMAND` gives an existing job |
//!
//! Their writes wait in `full_disk` if a disk is full. Before all of them, `shared_growth` may correct an outcome.

mod attempts;
mod full_disk;
mod new_list;
mod printer;
mod remote_files;
mod shared_growth;
mod state;
mod stopper;
mod store;

pub use printer::SIGNAL_DELAY;

use super::halting::Halted;
use super::review::Review;
use crate::run::line::job_args::JobArgs;
use crate::run::reporting::failures::Failures;
use crate::run::reporting::joblog::JobLog;
use crate::run::reporting::summary::{Earlier, Observed};
use attempts::Attempts;
use crossbeam_channel::{Receiver, unbounded};
use new_list::NewList;
use printer::Printer;
use remote_files::RemoteFiles;
use shared_growth::SharedGrowth;
use state::State;
use std::collections::VecDeque;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use stopper::Stopper;
use store::Store;
use wq_base::output::Report;
use wq_base::{Fault, Kind, WhenInterrupted, interrupt_handle, lock};
use wq_files::output_file::Skip;
use wq_files::transfer::InputCheck;
use wq_job::input_check::input_check;
use wq_job::progress::arrivals::Arrival;
use wq_job::progress::made_files::MadeFiles;
use wq_job::progress::other_workers::{Others, Successes};
use wq_job::progress::restarts::Restarts;
use wq_job::store::Job;
use wq_ledger::matching::Removed;
use wq_ledger::{Ledger, Totals};
use wq_sender::ListRecord;
use wq_slots::sink::{
    HaltAction, JobSettings, MAX_RANGES, Notice, OutcomeSink, Output, Progress, Receipt,
    TaskOutcome, Waker, WantedFiles,
};

/// Receives the task outcomes of a running job, prints their output, and stores them in the job's ledger file. The
/// thread that sends the inputs has a clone.
#[derive(Clone)]
pub struct LedgerSink {
    settings: JobSettings,
    state: Arc<Mutex<State>>,
    /// The review of the files that this run's inputs name.
    review: Arc<OnceLock<Review>>,
    /// Whether this run gives an existing job a new list. A job's first list simply has all inputs in order.
    has_later_list: bool,
    shared_growth: SharedGrowth,
}

/// Returns which `--output` files the workers must report, so that the sink can check that they are visible here.
fn wanted_files(options: &JobArgs) -> WantedFiles {
    let has_output = options.worker.command.output().is_some();
    // `--transfer` brings the files to this machine, so they need no check.
    if has_output && !options.worker.transfers() {
        WantedFiles::OfHosts
    } else {
        WantedFiles::None
    }
}

impl LedgerSink {
    /// Loads the stored outcomes of `job`, and opens their file for this run.
    pub fn open(
        job: &Job,
        options: &JobArgs,
        joblog: Option<JobLog>,
        signal: &WhenInterrupted,
        report: &Report,
    ) -> Result<Self, Fault> {
        let store = Store::open(job, report)?;
        let attempts = Attempts::new(job, options, store.ledger.totals(), report);

        let has_terminal = report.is_terminal() && !report.is_json();
        let settings = JobSettings {
            wants_attempts: joblog.is_some() || attempts.made_files.is_some(),
            wants_starts: attempts.restarts.is_some(),
            wanted_files: wanted_files(options),
            ..options.run.settings(job.record.batches(), has_terminal)
        };

        let state = State {
            remote_files: RemoteFiles::new(&store, report),
            store,
            printer: Printer::new(signal, report),
            joblog,
            stopper: Stopper::new(options.run.halt(), signal, report),
            attempts,
            new_list: NewList::new(job),
        };
        Ok(Self {
            settings,
            state: Arc::new(Mutex::new(state)),
            review: Arc::default(),
            has_later_list: false,
            shared_growth: SharedGrowth::new(job, options),
        })
    }

    /// Like [`Self::open`], for a call that starts no worker and only prints stored output and records skipped inputs.
    pub fn open_without_workers(
        job: &Job,
        options: &JobArgs,
        joblog: Option<JobLog>,
        report: &Report,
    ) -> Result<Self, Fault> {
        let (_handle, never) = interrupt_handle();
        Self::open(job, options, joblog, &never, report)
    }

    /// Prints the stored task outputs that need not wait for an earlier input.
    pub fn print_held(&self) {
        self.state().update(State::print_due);
    }

    pub fn report_successes_to(&self, review: Review) {
        let _ = self.review.set(review);
    }

    /// Like [`Self::report_successes_to`], for a run without a list. The review then learns the inputs from their outcomes.
    pub fn report_inputs_to(&mut self, review: Review) {
        self.settings.wants_attempts = true;
        self.report_successes_to(review);
    }

    pub fn expect_later_list(&mut self) {
        self.has_later_list = true;
    }

    pub fn warn_about_overwriting(&self) {
        self.state().printer.warns_about_overwriting = true;
    }

    /// Prints the stdout of failed inputs to stderr, so that stdout gets each input's output only once, when it succeeds.
    pub fn divert_failed_output(&self) {
        self.state().printer.diverts_failed_output = true;
    }

    /// Arranges for a note at the first retry, which says that an input may be retried up to `retries` times.
    pub fn announce_retries(&self, retries: u32) {
        self.state().attempts.unannounced_retries = Some(retries);
    }

    /// Records that the job's new input list continues with `records`, and removes from `records` the inputs that have
    /// succeeded or are still running. `removed` describes the finished inputs that the caller has already left out.
    pub fn admit(&self, records: &mut VecDeque<ListRecord>, removed: &Removed) {
        if !self.has_later_list {
            return;
        }

        let state = &mut *self.state();
        let entries = state.new_list.admit(records, removed, &state.store.ledger);

        state.update(|state| {
            for entry in entries {
                let room = &state.stopper.room;
                state.store.add(&entry, &Output::default(), room)?;
            }
            state.print_due()
        });
    }

    /// Records the outcomes of the `skipped` inputs, whose outputs make a task needless.
    pub fn settle_skipped(&self, skipped: &[(ListRecord, Skip)]) {
        if skipped.is_empty() {
            return;
        }

        let state = &mut *self.state();
        state.update(|state| state.settle_skipped(skipped, self.settings.wants_attempts));
    }

    /// Returns how many inputs of this run's list are outdated because their files or groups have changed, if the run has a list.
    pub fn changed_inputs(&self) -> Option<u64> {
        let review = self.review.get().filter(|_| self.has_later_list)?;
        Some(review.outdated().count())
    }

    /// Returns the IDs of the carried tasks that the job's new list has no use for. Call this after the list's end.
    pub fn unlisted_tasks(&self) -> Vec<String> {
        let state = self.state();
        state.new_list.unlisted_tasks(&state.store.ledger)
    }

    /// Waits until the entries that say which inputs the job's new list has (written by [`Self::admit`]) are on disk.
    /// If a crash lost such an entry, its input would count as no longer in the list.
    pub fn sync_list(&self) -> Result<(), Fault> {
        let state = self.state();
        // If a write has already failed, the end of the run reports that error. Do not report it a second time.
        if state.store.is_closed && state.stopper.fault.is_some() {
            return Err(Fault::interrupted());
        }
        state.store.sync()
    }

    /// Returns what had succeeded before this run, or `None` unless this run has given an existing job a new input
    /// list.
    pub fn earlier(&self) -> Option<Earlier> {
        self.state().new_list.earlier()
    }

    /// Records that the whole list has been sent, and that the job now has `length` inputs.
    pub fn set_length(&self, length: u64) {
        let mut state = self.state();
        state.store.ledger.set_length(length);
        state.stop_if_due();
        state.stopper.wake();
    }

    /// Tells the workers that an added worker has found the job finished.
    pub fn on_finished_elsewhere(&self) {
        let state = self.state();
        state.stopper.notify(Notice::FinishedElsewhere);
        state.stopper.wake();
    }

    /// Whether every input has an outcome, and no other task is known.
    pub fn is_complete(&self) -> bool {
        let state = self.state();
        state.stopper.is_complete(&state.store.ledger)
    }

    /// Whether the most recently started workers were told to exit because every input has an outcome. If so, they have
    /// exited without checking that the queue is empty.
    pub fn was_complete(&self) -> bool {
        self.state().stopper.was_complete
    }

    pub fn is_halted(&self) -> bool {
        self.state().stopper.is_halted()
    }

    /// Leaves it to the workers to detect the end of the job, because the queue may have tasks from outside the input
    /// list.
    pub fn expect_other_tasks(&self) {
        self.state().stopper.may_end_job = false;
    }

    /// Returns the reason and the exit code if `--halt` has applied.
    pub fn halted(&self) -> Option<Halted> {
        let state = self.state();
        state
            .stopper
            .halted(state.attempts.observed.tally.results())
    }

    pub fn failures(&self) -> Failures {
        self.state().attempts.failures.clone()
    }

    /// Returns the facts for the final summary that are not among the job's stored outcomes. Call this only once,
    /// because it marks the restarted inputs as reported, and a second call would leave them out.
    pub fn observed(&self) -> Observed {
        let changed = self.review.get().map(Review::outdated);
        let state = self.state();
        let mut outdated = state.attempts.observed.outdated.clone();
        outdated.extend(changed.unwrap_or_default());

        Observed {
            outdated,
            restarted: state.attempts.restarts.as_ref().and_then(Restarts::take),
            missing: state.remote_files.arrivals.missing.clone(),
            diverted_outputs: state.printer.diverted_outputs,
            partial_outputs: state.printer.partial_outputs,
            ..state.attempts.observed.clone()
        }
    }

    /// Returns when the `--output` files were made, or `None` if they can complete no older job.
    pub fn take_made_files(&self) -> Option<MadeFiles> {
        self.state().attempts.made_files.take()
    }

    pub fn totals(&self) -> Totals {
        self.state().store.ledger.totals()
    }

    pub fn read_ledger<T>(&self, read: impl FnOnce(&Ledger) -> T) -> T {
        read(&self.state().store.ledger)
    }

    /// Returns the positions of the groups that have succeeded on this run's own workers.
    pub fn take_successful_groups(&self) -> Vec<u64> {
        let groups = self.state().attempts.successful_groups.take();
        groups.unwrap_or_default()
    }

    /// Prints all stored task output, without waiting for earlier inputs. Call this when no further outcome can come.
    pub fn finish(&self) {
        let mut state = self.state();
        state.store.ledger.on_job_finished();
        state.update(State::print_due);
    }

    pub fn record_other_outcomes(&self, others: &Others) -> Successes {
        let mut successes = Successes::default();
        self.state().update(|state| {
            let mut stored = Ok(());
            successes = others.add_to_ledger(&mut state.store.ledger, &mut |entry| {
                if stored.is_ok() {
                    stored = state.store.journal.append(entry, &Output::default());
                }
            });
            stored
        });

        let state = &mut *self.state();
        state.remote_files.on_missing_elsewhere(others);
        state.update(State::revoke_misplaced);
        successes
    }

    /// Revokes the successes whose files are missing, if another call has meanwhile seen the files of another host.
    pub fn revoke_misplaced(&self) {
        self.state().update(State::revoke_misplaced);
    }

    /// Prints any remaining stderr, and syncs the results and the stored outcomes to disk. Returns the first error of this
    /// run, if any.
    pub fn close(&self) -> Option<Fault> {
        self.state().close()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }
}

impl OutcomeSink for LedgerSink {
    fn settings(&self) -> &JobSettings {
        &self.settings
    }

    fn finished(&self) -> Vec<Range<u64>> {
        self.state().store.ledger.finished()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let state = &mut *self.state();
        let (sender, notices) = unbounded();
        for positions in state.store.ledger.failed_earlier().chunks(MAX_RANGES) {
            let _ = sender.send(Notice::FailedEarlier(positions.to_vec()));
        }

        state.stopper.subscribe(sender, wake);
        state.stopper.announce_if_complete(&state.store.ledger);
        notices
    }

    /// Records the `outcome` of a task with its `output`, and then checks whether the job must halt or is complete. The
    /// receipt tells the worker whether it may acknowledge the task.
    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt {
        let excused = self
            .review
            .get()
            .and_then(|review| self.shared_growth.excuse(outcome, review));
        let outcome = excused.as_ref().unwrap_or(outcome);

        // The review comes first, or a crash could leave a success with the fingerprints of an earlier success.
        if let (Some(review), Some(position)) = (self.review.get(), outcome.position)
            && outcome.ending.is_success()
        {
            review.on_success(position, outcome.whole_body());
        }

        let state = &mut *self.state();
        let is_directory_shared = match state.remote_files.check(outcome, &state.store.ledger) {
            // The output file is not visible here, although the files of other hosts are.
            Some(Arrival::Misplaced) => return Receipt::Rejected,
            Some(Arrival::Here) => true,
            Some(Arrival::Missing) | None => false,
        };

        state.update(|state| state.record(outcome, output));
        if is_directory_shared {
            // The files that other hosts have failed to deliver are now known to be misplaced.
            state.update(State::revoke_misplaced);
        }

        // If the outcome could not be stored, the worker must not acknowledge the task.
        if state.store.is_closed {
            return Receipt::Pending;
        }

        state.stop_if_due();
        Receipt::Recorded
    }

    fn input_check(&self) -> Option<InputCheck> {
        Some(input_check(&self.state().store.job))
    }

    fn report(&self, progress: &Progress, output: &Output) {
        let state = &mut *self.state();
        match progress {
            Progress::Added => state.store.ledger.on_added_task(),
            Progress::Started(position, input) => {
                if let Some(restarts) = &mut state.attempts.restarts {
                    restarts.on_start(*position, input);
                }
            }
            Progress::Hosts(fates) => state.attempts.observed.tally.hosts.extend(fates),
            Progress::Transferred(bytes) => state.attempts.observed.tally.transferred.add(*bytes),
            Progress::FullDisk(text) => {
                state
                    .stopper
                    .fail(HaltAction::Drain, Fault::new(Kind::InputOutput, text));
            }
            Progress::ExtraFiles(text) => {
                state.attempts.observed.has_extra_files = true;
                state
                    .stopper
                    .stop_for_extra_files(Fault::new(Kind::Other, text));
            }
            Progress::Lines(input) => {
                let (store, stopper) = (&mut state.store, &mut state.stopper);
                state.printer.on_lines(*input, output, store, stopper);
            }
            Progress::Suspect(positions) => state.update(|state| state.revoke_suspects(positions)),
            Progress::Retry(input, failure) => state.on_retry(*input, failure.as_deref(), output),
        }
    }
}
