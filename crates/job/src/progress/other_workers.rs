//! Reads the outcomes of workers that `worker run` did not start from the job's history stream and from the files of
//! `added_workers`, and adds them to the job's ledger (its stored outcomes).

use super::added_workers::AddedWorkers;
use super::arrivals::{Arrivals, MissingFiles};
use crate::record::Record;
use crate::record::work::Work;
use crate::store::Job;
use std::collections::{BTreeSet, HashMap};
use wq_admin as admin;
use wq_base::number_map::NumberMap;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, Kind, counted, refusal};
use wq_ledger::{Entry, Ledger};
use wq_queue::history::{Attempt, Header, Outcome};
use wq_queue::task::{MAX_POSITION_OF_ID, position_of_id};
use wq_slots::sink::Ending;

/// A function that says whether a job's command gets its input in an argument. That depends on the command's parsed
/// options, and only the program can parse them.
pub type ArgumentCheck = fn(&Work) -> bool;

/// The task outcomes that other workers have recorded. If a task has several outcomes, a success wins.
#[derive(Default)]
pub struct Others {
    inputs: NumberMap<Option<Ending>>,
    /// For each input, whether a worker that has done it may have printed stdout for it.
    printed: NumberMap<bool>,
    added: HashMap<u128, Ending>,
    /// The hosts whose workers have passed an input to the command on stdin.
    stdin_hosts: BTreeSet<String>,
    /// Whether the job is known to pass its inputs as arguments.
    expects_argument: bool,
    pub missing: MissingFiles,
}

/// The number of successful inputs that [`Others::add_to_ledger`] has added to a ledger.
#[derive(Clone, Copy, Default)]
pub struct Successes {
    all: u64,
    /// The number of successes for which another worker may have printed stdout.
    printed: u64,
}

impl Others {
    /// Reads the outcomes in order to count them.
    pub fn read(job: &Job, config: &admin::Config, report: &Report) -> Result<Self, Fault> {
        let others = Self::read_history(job, config, report)?;
        Ok(others.with_added_workers(job))
    }

    /// Like [`Self::read`], for a caller that stores the outcomes, and then calls [`Self::warn_about_output`].
    pub fn read_to_store(
        job: &Job,
        takes_argument: ArgumentCheck,
        config: &admin::Config,
        report: &Report,
    ) -> Result<Self, Fault> {
        let mut others = Self::read(job, config, report)?;
        others.expects_argument = takes_argument(&job.record.work());
        Ok(others)
    }

    /// Adds the successes that added workers have recorded in the state directory of `job`. The history lacks the last
    /// successes of a worker that was killed.
    pub fn with_added_workers(mut self, job: &Job) -> Self {
        let mut arrivals = Arrivals::new(job);
        for success in AddedWorkers::of(job).successes() {
            self.inputs.set(success.position, Some(Ending::Done));
            if success.has_stdout {
                self.printed.set(success.position, true);
            }
            if let Some(file) = &success.file {
                arrivals.check_late(success.position, file);
            }
        }

        for position in arrivals.take_misplaced() {
            self.inputs.set(position, None);
        }
        self.missing = arrivals.missing;
        self
    }

    /// Reads the task outcomes from the job's history, a stream on the broker in which workers log their attempts. If
    /// the job has had several input lists, only the inputs of the latest list count. If the stream is missing, lost or
    /// not accessible, the result is empty. Says why it waits, and warns if an existing stream cannot be read.
    fn read_history(job: &Job, config: &admin::Config, report: &Report) -> Result<Self, Fault> {
        // A task ID encodes its input's position only up to `MAX_POSITION_OF_ID`. In a longer list, the encoded
        // positions repeat, so outcomes cannot be assigned to inputs.
        if job.record.sent > Some(MAX_POSITION_OF_ID) {
            return Ok(Self::default());
        }

        let mut others = Self::default();
        let Err(fault) = others.note_history(job, config, report) else {
            return Ok(others);
        };

        if config.is_history_lost(&fault) {
            report.warn(&unreadable(&fault));
            return Ok(Self::default());
        }
        if fault.is_transient() || fault.kind == Kind::Interrupted {
            return Err(fault);
        }

        // After any other fault, the outcomes that were read before it still count.
        if fault.reply().is_some_and(refusal::lacks_replica) {
            report.warn_always(&unreadable(&fault));
        } else if fault.kind == Kind::Refused {
            // A restricted account gets this refusal at every call, which is not worth a mail from cron.
            report.warn(&unreadable(&fault));
        }
        Ok(others)
    }

    /// Notes the final outcomes in the job's history, until the history ends or cannot be read further. These are the
    /// outcomes of the inputs that other workers have run, and of the tasks that were added from outside the list.
    fn note_history(
        &mut self,
        job: &Job,
        config: &admin::Config,
        report: &Report,
    ) -> Result<(), Fault> {
        let record = &job.record;
        let has_restarted = AddedWorkers::of(job).precede_restart();
        let mut notes = report.for_thread(Verbosity::Normal);
        let batches = record.batches();
        let has_replaced_list = record.keeps_ledger && record.queues.later_lists > 0;
        let lists = has_replaced_list.then(|| batches.clone());

        admin::attempts(config, lists, &mut notes, |header, attempt| {
            let Some(ending) = ending_of(attempt) else {
                return;
            };

            let Some(position) = position_of_id(&attempt.id, batches.latest()) else {
                if counts_as_added(attempt, record) {
                    self.note_added_task(attempt.task_number(), ending);
                }
                return;
            };

            // `worker run` records the outcomes of its own workers directly. If it has missed such an outcome, it has
            // also lost the output, so the input must run again.
            let is_from_own_worker = header.run;
            if is_from_own_worker {
                return;
            }

            // After a power cut, only the file of an added worker shows which of its successes have reached the disk.
            if header.added && has_restarted && ending == Ending::Done {
                return;
            }

            self.note_use_of_stdin(header, ending);
            self.note_input(position, ending, attempt);
        })
    }

    /// Notes the host of the worker with this `header`, if that worker has succeeded with an input on stdin.
    fn note_use_of_stdin(&mut self, header: &Header, ending: Ending) {
        if header.stdin && ending == Ending::Done {
            self.stdin_hosts.insert(header.host.clone());
        }
    }

    /// Notes that `attempt` has ended the input at `position` with `ending`, and whether it has printed stdout.
    fn note_input(&mut self, position: u64, ending: Ending, attempt: &Attempt<'_>) {
        if ending == Ending::Done && !attempt.silent {
            self.printed.set(position, true);
        }

        let earlier = self.inputs.get(position);
        self.inputs
            .set(position, Some(prefer_success(earlier, ending)));
    }

    /// Notes the `ending` of a task that was added from outside the input list.
    fn note_added_task(&mut self, task_number: u128, ending: Ending) {
        let earlier = self.added.get(&task_number).copied();
        self.added
            .insert(task_number, prefer_success(earlier, ending));
    }

    /// Warns if other workers have printed the stdout of `successes`, which this run therefore cannot print. Also warns
    /// if such a worker passed inputs on stdin instead of as arguments, which makes its results doubtful.
    pub fn warn_about_output(&self, successes: Successes, report: &Report) {
        if successes.all > 0 && self.expects_argument && !self.stdin_hosts.is_empty() {
            let hosts = Vec::from_iter(self.stdin_hosts.clone()).join(", ");
            report.warn_always(&format!(
                "this job passes each input as an argument, but a worker on {hosts} has passed inputs on stdin; those \
                 inputs count as done, so check their results"
            ));
        }

        if successes.printed > 0 {
            report.warn_always(&format!(
                "another worker has printed the stdout of {}, so this run does not print it",
                counted(successes.printed, "successful input")
            ));
        }
    }

    /// Adds the other workers' outcomes that `ledger` lacks to it, and passes each new entry to `store`. Returns how
    /// many successful inputs were added.
    pub fn add_to_ledger(&self, ledger: &mut Ledger, store: &mut dyn FnMut(&Entry)) -> Successes {
        let successes = self.settle_inputs(ledger, store);
        self.settle_added_tasks(ledger, store);
        successes
    }

    fn settle_inputs(&self, ledger: &mut Ledger, store: &mut dyn FnMut(&Entry)) -> Successes {
        let mut successes = Successes::default();
        for (position, ending) in self.inputs.iter_from(0) {
            let Some(ending) = ending else {
                continue;
            };
            if !ledger.is_in_list(position) || ledger.is_finished(position) {
                continue;
            }

            let entry = Entry::settled(position, ending);
            store(&entry);
            ledger.apply(&entry);
            successes.all += u64::from(ending == Ending::Done);
            successes.printed += u64::from(self.printed.get(position));
        }
        successes
    }

    /// Tasks from outside the list have no fixed position, so this brings only their number up to date.
    fn settle_added_tasks(&self, ledger: &mut Ledger, store: &mut dyn FnMut(&Entry)) {
        let recorded = ledger.totals().added;
        let missing_done = self.count_added(Ending::Done).saturating_sub(recorded.done);
        let missing_discarded = self
            .count_added(Ending::Discarded)
            .saturating_sub(recorded.discarded);

        for (ending, missing) in [
            (Ending::Done, missing_done),
            (Ending::Discarded, missing_discarded),
        ] {
            for _ in 0..missing {
                let next_free_position = ledger.position(None);
                let entry = Entry::settled(next_free_position, ending);
                store(&entry);
                ledger.apply(&entry);
            }
        }
    }

    fn count_added(&self, ending: Ending) -> u64 {
        self.added
            .values()
            .filter(|added| **added == ending)
            .count() as u64
    }
}

/// Returns how `attempt` has ended its task, or `None` if the task may still run again.
fn ending_of(attempt: &Attempt<'_>) -> Option<Ending> {
    match attempt.outcome {
        Outcome::Done => Some(Ending::Done),
        Outcome::Dropped | Outcome::Cancelled => Some(Ending::Discarded),
        Outcome::Dead | Outcome::Failed | Outcome::Interrupted => None,
    }
}

/// Returns the `later` ending of a task, unless its `earlier` ending is a success, which is final.
fn prefer_success(earlier: Option<Ending>, later: Ending) -> Ending {
    match earlier {
        Some(Ending::Done) => Ending::Done,
        _ => later,
    }
}

fn unreadable(fault: &Fault) -> String {
    format!(
        "cannot read the job's history, so inputs that other workers have done are not counted: {fault}"
    )
}

/// Whether the task of `attempt`, which is not an input of the job's latest list, counts as added from outside.
fn counts_as_added(attempt: &Attempt<'_>, record: &Record) -> bool {
    if !record.keeps_ledger {
        return true;
    }

    // The job may have had earlier lists. Leave out their inputs, and any task that ended before the latest list.
    let is_of_earlier_list = attempt
        .batch()
        .is_some_and(|batch| record.batches().is_replaced(&batch));
    !is_of_earlier_list && attempt.end_ms() >= record.started_ms
}

/// Whether the history (the log of attempts) of the queue in `config` has a task with one of the batch IDs in the job's
/// `record`. Batch IDs are random, so such a task proves that the queue belongs to the job.
pub fn is_in_history(
    record: &Record,
    config: &admin::Config,
    report: &Report,
) -> Result<bool, Fault> {
    let batches = record.batches();
    let is_own = |batch: &str| batch == batches.latest() || batches.is_replaced(batch);

    let mut silent = report.for_thread(Verbosity::Quiet);
    let mut is_found = false;
    let read = admin::attempts(config, None, &mut silent, |_, attempt| {
        is_found = is_found || attempt.batch().is_some_and(|batch| is_own(&batch));
    });

    match read {
        Err(fault) if fault.kind == Kind::Interrupted => Err(fault),
        _ => Ok(is_found),
    }
}
