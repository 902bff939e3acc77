//! Records the outcomes of a running job in its ledger, for the workers and the thread that sends the inputs. `state`
//! prints or stores each output as the ledger decides, and waits for `full_disk` if a disk is full.

mod full_disk;
mod state;

pub use state::SIGNAL_DELAY;

use super::carry_over;
use super::halting::{Halted, Halting};
use super::older_jobs;
use super::review::Review;
use crate::run::line::job_args::JobArgs;
use crate::run::reporting::failures::Failures;
use crate::run::reporting::joblog::JobLog;
use crate::run::reporting::stdout;
use wq_job::input_check::input_check;
use wq_job::progress::arrivals::{Arrival, Arrivals};
use wq_job::progress::made_files::MadeFiles;
use wq_job::progress::other_workers::{Others, Successes};
use wq_job::progress::restarts::Restarts;
use wq_job::store::Job;
use wq_ledger::matching::Removed;
use wq_ledger::{Entry, Journal, Ledger, SyncFailure, Totals};

use crate::run::reporting::summary::{Earlier, Observed};
use crossbeam_channel::{Receiver, Sender, unbounded};
use full_disk::Room;
use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use wq_base::disk::note_if_slow;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind, WhenInterrupted, interrupt_handle, lock};
use wq_files::transfer::InputCheck;
use wq_sender::ListRecord;
use wq_slots::sink::{
    Ending, HaltAction, JobSettings, MAX_RANGES, Notice, OutcomeSink, Output, Progress, Receipt,
    TaskOutcome, Waker, WantedFiles,
};

/// Receives the task outcomes of a running job, prints their output, and stores them in the job's ledger file. The
/// thread that sends the inputs has a clone.
#[derive(Clone)]
pub struct LedgerSink {
    settings: JobSettings,
    state: Arc<Mutex<State>>,
    /// The review of this run's input list, if it has a list.
    review: Arc<OnceLock<Review>>,
}

struct State {
    job: Job,
    ledger: Ledger,
    journal: Journal,
    joblog: Option<JobLog>,
    /// The output lines of running tasks that cannot be printed yet, by position.
    unprinted: HashMap<Option<u64>, Output>,
    /// The positions of the inputs that have failed in this run, and whose stderr is stored and not printed yet.
    held_errors: BTreeSet<u64>,
    /// The positions of the unfinished inputs of which some stdout has been printed.
    partly_printed: BTreeSet<u64>,
    /// Where the stdout of a failed input goes.
    failed_output: FailedOutput,
    failures: Failures,
    observed: Observed,
    /// Tracks the inputs that are started again after an interruption. `None` if the job has `--output` or a persistent
    /// command (`--lines`, `--json-lines`), or if the file for tracking cannot be opened.
    restarts: Option<Restarts>,
    arrivals: Arrivals,
    made_files: Option<MadeFiles>,
    halting: Halting,
    /// The counts of the input list that `--resume COMMAND` has given an existing job. `None` in any other run.
    later: Option<Later>,
    /// The IDs of the carried tasks whose inputs the new list has not named yet, by position.
    carried: BTreeMap<u64, String>,
    /// Whether this run has begun to write task output to stdout.
    has_printed: bool,
    /// The size of stdout before this run, if it is a regular file.
    initial_stdout_size: Option<u64>,
    report: Report,
    signal: WhenInterrupted,
    room: Room,
    subscriber: Option<(Sender<Notice>, Waker)>,
    /// Whether the job counts as finished once every input has an outcome. False if the queue may have other tasks too.
    may_end_job: bool,
    /// Whether the workers (`subscriber`) have been notified that every input has an outcome.
    was_complete: bool,
    halt: Option<HaltAction>,
    /// Whether a write to `journal` has failed. The file may then end in an incomplete entry, so nothing may be
    /// appended.
    is_closed: bool,
    /// The first error that has halted the job.
    fault: Option<Fault>,
    /// Whether to warn that repeating the command line would truncate the file to which `>` redirects stdout. This is
    /// true only in the first run that uses `--resume COMMAND` on a job.
    warns_about_overwriting: bool,
    /// The maximum number of retries per input, to be mentioned in a note at the first retry. `None` if no note is due.
    unannounced_retries: Option<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum FailedOutput {
    Stdout,
    Stderr,
}

struct Later {
    length: u64,
    earlier: Earlier,
}

/// Starts tracking the inputs that run again after an interruption, unless the job has `--output` or a persistent
/// command.
fn open_restarts(job: &Job, options: &JobArgs) -> Option<Restarts> {
    let command = &options.worker.command;
    if command.output().is_some() || command.is_persistent() {
        return None;
    }
    Restarts::open(job)
}

/// Starts noting when the `--output` files were made, if they may complete an older job.
fn watch_made_files(job: &Job, options: &JobArgs) -> Option<MadeFiles> {
    let template = options.worker.command.output()?;
    if older_jobs::candidates(job).is_empty() {
        return None;
    }
    Some(MadeFiles::new(job, template))
}

/// Whether a failed input gets no retry, although the user has not asked for that.
fn lacks_retries(options: &JobArgs) -> bool {
    options.worker.retries() == 0 && options.has_default_retries && !options.run.may_halt()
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
        let (ledger, journal) = job.open_ledger()?;

        let restarts = open_restarts(job, options);
        let made_files = watch_made_files(job, options);
        let arrivals = Arrivals::resume(job, &ledger, report);
        let observed = Observed {
            before: ledger.totals(),
            lacks_retries: lacks_retries(options),
            ..Observed::default()
        };

        let has_terminal = report.is_terminal() && !report.is_json();
        let settings = JobSettings {
            wants_attempts: joblog.is_some() || made_files.is_some(),
            wants_starts: restarts.is_some(),
            wanted_files: wanted_files(options),
            ..options.run.settings(job.record.batches(), has_terminal)
        };

        let state = State {
            job: job.clone(),
            ledger,
            journal,
            joblog,
            unprinted: HashMap::new(),
            held_errors: BTreeSet::new(),
            partly_printed: BTreeSet::new(),
            failed_output: FailedOutput::Stdout,
            failures: Failures::default(),
            observed,
            restarts,
            arrivals,
            made_files,
            halting: Halting::new(options.run.halt()),
            report: report.for_thread(Verbosity::Verbose),
            signal: signal.clone(),
            room: Room::new(signal, report),
            subscriber: None,
            may_end_job: true,
            was_complete: false,
            halt: None,
            is_closed: false,
            fault: None,
            later: None,
            carried: carry_over::by_position(job),
            has_printed: false,
            initial_stdout_size: stdout::size(),
            warns_about_overwriting: false,
            unannounced_retries: None,
        };
        Ok(Self {
            settings,
            state: Arc::new(Mutex::new(state)),
            review: Arc::default(),
        })
    }

    /// Like [`Self::open`], for a call that starts no worker and only prints stored output.
    pub fn open_without_workers(
        job: &Job,
        options: &JobArgs,
        report: &Report,
    ) -> Result<Self, Fault> {
        let (_handle, never) = interrupt_handle();
        Self::open(job, options, None, &never, report)
    }

    /// Prints the stored task outputs that need not wait for an earlier input.
    pub fn print_held(&self) {
        self.state().update(State::print_due);
    }

    pub fn report_successes_to(&self, review: Review) {
        let _ = self.review.set(review);
    }

    pub fn warn_about_overwriting(&self) {
        self.state().warns_about_overwriting = true;
    }

    /// Prints the stdout of failed inputs to stderr, so that stdout gets each input's output only once, when it succeeds.
    pub fn divert_failed_output(&self) {
        self.state().failed_output = FailedOutput::Stderr;
    }

    /// Arranges for a note at the first retry, which says that an input may be retried up to `retries` times.
    pub fn announce_retries(&self, retries: u32) {
        self.state().unannounced_retries = Some(retries);
    }

    /// Records that the job's new input list continues with `records`, and removes from `records` the inputs that have
    /// succeeded or are still running. `removed` describes the finished inputs that the caller has already left out.
    pub fn admit(&self, records: &mut VecDeque<ListRecord>, removed: &Removed) {
        let state = &mut *self.state();
        let inherited = removed.inherited.iter();
        let inherited = inherited.map(|position| Entry::settled(*position, Ending::Done));
        let entries = inherited.chain(Entry::listed(records.iter().map(|record| record.number)));

        let length = removed.count + records.len() as u64;
        records.retain(|record| !state.ledger.has_succeeded(record.number));
        state.count_listed(length, records.len() as u64, removed);
        records.retain(|record| state.carried.remove(&record.number).is_none());

        state.update(|state| {
            for entry in entries {
                state.append(&entry, &Output::default())?;
                state.ledger.apply(&entry);
            }
            state.print_due()
        });
    }

    /// Returns the IDs of the carried tasks that the job's new list has no use for. Call this after the list's end.
    pub fn unlisted_tasks(&self) -> Vec<String> {
        let state = self.state();
        let unlisted = state.carried.iter();
        let unfinished = unlisted.filter(|(position, _)| !state.ledger.has_succeeded(**position));
        unfinished.map(|(_, id)| id.clone()).collect()
    }

    /// Waits until the entries that say which inputs the job's new list has (written by [`Self::admit`]) are on disk.
    /// If a crash lost such an entry, its input would count as no longer in the list.
    pub fn sync_list(&self) -> Result<(), Fault> {
        let state = self.state();
        match &state.fault {
            // A write has already failed. The end of the run reports that error, so do not report it a second time.
            Some(_) if state.is_closed => Err(Fault::interrupted()),
            _ => state
                .journal
                .sync()
                .map_err(|error| state.job.cannot_write(&error)),
        }
    }

    /// Returns what had succeeded before this run, or `None` unless this run has given an existing job a new input
    /// list.
    pub fn earlier(&self) -> Option<Earlier> {
        self.state().later.as_ref().map(|later| later.earlier)
    }

    /// Records that the whole list has been sent, and that the job now has `length` inputs.
    pub fn set_length(&self, length: u64) {
        let mut state = self.state();
        state.ledger.set_length(length);
        state.halt_if_due();
        state.announce_if_complete();

        if let Some((_, wake)) = &state.subscriber {
            wake();
        }
    }

    /// Tells the workers that an added worker has found the job finished.
    pub fn on_finished_elsewhere(&self) {
        if let Some((subscriber, wake)) = &self.state().subscriber {
            let _ = subscriber.send(Notice::FinishedElsewhere);
            wake();
        }
    }

    /// Whether every input has an outcome, and no other task is known.
    pub fn is_complete(&self) -> bool {
        self.state().is_complete()
    }

    /// Whether the most recently started workers were told to exit because every input has an outcome. If so, they have
    /// exited without checking that the queue is empty.
    pub fn was_complete(&self) -> bool {
        self.state().was_complete
    }

    pub fn is_halted(&self) -> bool {
        self.state().halt.is_some()
    }

    /// Leaves it to the workers to detect the end of the job, because the queue may have tasks from outside the input
    /// list.
    pub fn expect_other_tasks(&self) {
        self.state().may_end_job = false;
    }

    /// Returns the reason and the exit code if `--halt` has applied.
    pub fn halted(&self) -> Option<Halted> {
        let state = self.state();
        state.halting.halted(state.observed.tally.results())
    }

    pub fn failures(&self) -> Failures {
        self.state().failures.clone()
    }

    /// Returns the facts for the final summary that are not among the job's stored outcomes. Call this only once,
    /// because it marks the restarted inputs as reported, and a second call would leave them out.
    pub fn observed(&self) -> Observed {
        let state = self.state();
        Observed {
            restarted: state.restarts.as_ref().and_then(Restarts::take),
            missing: state.arrivals.missing.clone(),
            ..state.observed.clone()
        }
    }

    /// Returns when the `--output` files were made, or `None` if they can complete no older job.
    pub fn take_made_files(&self) -> Option<MadeFiles> {
        self.state().made_files.take()
    }

    pub fn totals(&self) -> Totals {
        self.state().ledger.totals()
    }

    /// Prints all stored task output, without waiting for earlier inputs. Call this when no further outcome can come.
    pub fn finish(&self) {
        let mut state = self.state();
        state.ledger.on_job_finished();
        state.update(State::print_due);
    }

    pub fn record_other_outcomes(&self, others: &Others) -> Successes {
        let mut successes = Successes::default();
        self.state().update(|state| {
            let mut stored = Ok(());
            successes = others.add_to_ledger(&mut state.ledger, &mut |entry| {
                if stored.is_ok() {
                    stored = state.journal.append(entry, &Output::default());
                }
            });
            stored
        });

        let state = &mut *self.state();
        state.arrivals.missing.extend(&others.missing);
        state.arrivals.missing.warn(&state.report);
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
        let state = &mut *self.state();
        state.print_remaining_errors();

        let closed = note_if_slow(&state.report, || state.journal.close(&state.ledger));
        if let Err(error) = closed {
            if let Some(failure) = SyncFailure::behind(&error) {
                state.forget_unsynced(failure);
            }
            state.fault.get_or_insert(state.job.cannot_write(&error));
        }
        state.fault.take()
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
        self.state().ledger.finished()
    }

    fn subscribe(&self, wake: Waker) -> Receiver<Notice> {
        let mut state = self.state();
        let (sender, notices) = unbounded();
        for positions in state.ledger.failed_earlier().chunks(MAX_RANGES) {
            let _ = sender.send(Notice::FailedEarlier(positions.to_vec()));
        }

        state.subscriber = Some((sender, wake));
        state.was_complete = false;
        state.announce_if_complete();
        notices
    }

    /// Records the `outcome` of a task with its `output`, and then checks whether the job must halt or is complete. The
    /// receipt tells the worker whether it may acknowledge the task.
    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt {
        // The review comes first, or a crash could leave a success with the fingerprints of an earlier success.
        if let (Some(review), Some(position)) = (self.review.get(), outcome.position)
            && outcome.ending.is_success()
        {
            review.on_success(position);
        }

        let mut state = self.state();
        let is_directory_shared = match state.check_file(outcome) {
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
        if state.is_closed {
            return Receipt::Pending;
        }

        state.halt_if_due();
        state.announce_if_complete();
        Receipt::Recorded
    }

    fn input_check(&self) -> Option<InputCheck> {
        Some(input_check(&self.state().job))
    }

    fn report(&self, progress: &Progress, output: &Output) {
        let state = &mut *self.state();
        match progress {
            Progress::Added => state.ledger.on_added_task(),
            Progress::Started(position, input) => {
                if let Some(restarts) = &mut state.restarts {
                    restarts.on_start(*position, input);
                }
            }
            Progress::Hosts(fates) => state.observed.tally.hosts.extend(fates),
            Progress::Transferred(bytes) => state.observed.tally.transferred.add(*bytes),
            Progress::FullDisk(text) => {
                state.fail(HaltAction::Drain, Fault::new(Kind::InputOutput, text));
            }
            Progress::Lines(input) => state.on_lines(*input, output),
            Progress::Suspect(positions) => state.update(|state| state.revoke_suspects(positions)),
            Progress::Retry(input, failure) => state.on_retry(*input, failure.as_deref(), output),
        }
    }
}
