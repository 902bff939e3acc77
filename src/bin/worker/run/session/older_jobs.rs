//! Marks the older jobs of an `--output` line as done, once a later call has found that their work is done.
//!
//! Only the same line, in the same directory, completes an older job. A failed input, and every input of a job with
//! `--force`, needs a file that was made after that job began. In doubt, the job stays open.

use super::count_with_workers;
use super::unfinished_inputs::UnfinishedInputs;
use std::collections::{HashMap, HashSet};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_job::broker::with_connection;
use wq_job::cleanup::prune::KEPT_JOBS;
use wq_job::next_step::is_paused;
use wq_job::outputs;
use wq_job::progress::made_files::MadeFiles;
use wq_job::record::transition::{Outcome, Transition};
use wq_job::record::{End, Record};
use wq_job::store::{Job, Lock};
use wq_ledger::matching::Digest;
use wq_ledger::{Entry, Ledger};
use wq_options::name::Name;
use wq_slots::sink::Ending;

/// The inputs that have succeeded in a job, and when their outputs were made, in milliseconds since 1970.
struct Made<'a> {
    record: &'a Record,
    /// Each input with its output, unless it owns none.
    inputs: HashMap<(Digest, Option<Digest>), u64>,
    outputs: HashMap<Digest, u64>,
}

/// An older job that has nothing left to make.
struct Covered {
    job: Job,
    _lock: Lock,
    edited_rows: HashSet<u64>,
    /// What the user must be told about the job's completion.
    note: Option<String>,
}

/// Returns the older jobs that a run of `job` may complete.
pub fn candidates(job: &Job) -> Vec<Job> {
    let mut older = job.store().jobs();
    older.retain(|old| may_stand_in_for(&job.record, old));

    // The limit bounds the cost for a line that has failed every night for a year.
    older.truncate(KEPT_JOBS);
    older
}

/// Completes the older jobs that have nothing left to make after `job`. The caller must hold the lock of `job`.
/// `connect` is called only if there is such a job.
pub fn complete(
    job: &Job,
    files: &MadeFiles,
    connect: impl FnOnce() -> Option<Connector>,
    report: &Report,
) -> Result<(), Fault> {
    let made = Made::by(job, files)?;

    // A job whose files are damaged must not hold up the other jobs.
    let mut covered: Vec<Covered> = candidates(job)
        .iter()
        .filter_map(|old| lock_if_covered(old, &made).ok()?)
        .collect();

    // A job that has ended with outdated inputs has no tasks.
    for mut old in covered.extract_if(.., |old| old.job.record.end.is_some()) {
        let successes = record_successes(&old.job)?;
        record_end(&mut old.job, successes)?;
    }
    if covered.is_empty() {
        return Ok(());
    }
    let Some(connector) = &connect() else {
        return Ok(());
    };

    let mut finish_all = || {
        with_connection(connector, report, |connection| {
            connection.hide_latency();
            let open = covered
                .iter_mut()
                .filter(|old| old.job.record.end.is_none());
            connection.batch(open, finish);
            Ok(())
        })
    };
    let result = connector
        .options
        .route
        .within_channel_limit(&mut finish_all)
        .unwrap_or_else(finish_all);

    for note in covered.into_iter().filter_map(|old| old.note) {
        report.note(&note);
    }
    result
}

/// Whether `old_job` is an open or outdated job of the same line and directory that has not run since the job `new` began.
fn may_stand_in_for(new: &Record, old_job: &Job) -> bool {
    let old = &old_job.record;
    let has_outdated_outputs = old.has_succeeded() && !old.keeps_ledger && old.successes < old.sent;
    let is_open = (old.end.is_none() || has_outdated_outputs)
        && old.sent.is_some()
        && old.started_ms < new.started_ms;

    is_open
        && old.has_line_of(new)
        && (new.work().has(Name::Force) || !old.work().has(Name::Force))
        && old
            .commands_place()
            .is_same_directory(&new.commands_place())
        && old_job.is_unchanged_since(new.started_ms)
}

fn lock_if_covered(shown: &Job, made: &Made) -> Result<Option<Covered>, Fault> {
    let Some(lock) = shown.try_lock()? else {
        return Ok(None);
    };
    let Some(job) = shown
        .reload()?
        .filter(|old| may_stand_in_for(made.record, old))
    else {
        return Ok(None);
    };

    let ledger = job.read_ledger()?;
    let totals = ledger.totals();
    if totals.held_successes > 0 || totals.is_shared {
        return Ok(None);
    }

    Ok(made.cover(&job, &ledger)?.map(|edited_rows| Covered {
        job,
        _lock: lock,
        edited_rows,
        note: None,
    }))
}

impl<'a> Made<'a> {
    fn by(job: &'a Job, files: &MadeFiles) -> Result<Self, Fault> {
        let ledger = job.read_ledger()?;
        let outputs = outputs::by_position(job)?;
        let mut made = Self {
            record: &job.record,
            inputs: HashMap::new(),
            outputs: HashMap::new(),
        };

        job.read_digests(|digests| {
            for (position, input) in (1..).zip(digests) {
                if ledger.has_succeeded(position) {
                    made.add(
                        input,
                        outputs.get(&position).copied(),
                        files.time_ms(position),
                    );
                }
            }
        })?;
        Ok(made)
    }

    fn add(&mut self, input: Digest, output: Option<Digest>, time_ms: u64) {
        self.inputs.insert((input, output), time_ms);
        if let Some(output) = output {
            self.outputs.insert(output, time_ms);
        }
    }

    /// Returns `None` unless each input of `old` has the file that it needs, or a success in its `ledger`. Otherwise returns
    /// the positions of the rows of a CSV file that have succeeded only after an edit, as another input with the same output.
    fn cover(&self, old: &Job, ledger: &Ledger) -> Result<Option<HashSet<u64>>, Fault> {
        let sources = old.record.source.as_ref().zip(self.record.source.as_ref());
        let has_same_file = sources.is_some_and(|(old, new)| old.has_csv_file_of(new));
        let outputs = outputs::by_position(old)?;
        let is_forced = old.record.work().has(Name::Force);
        let is_new = |time_ms: Option<&u64>| time_ms > Some(&old.record.started_ms);

        old.read_digests(|digests| {
            let mut edited_rows = HashSet::new();
            for position in 1..=ledger.last_input() {
                let input = digests.next()?;
                let output = outputs.get(&position).copied();

                let time_ms = self.inputs.get(&(input, output));
                let has_file = if is_forced || ledger.has_failed(position) {
                    is_new(time_ms)
                } else {
                    time_ms.is_some()
                };
                if ledger.has_succeeded(position) || has_file {
                    continue;
                }

                if !has_same_file || !is_new(self.outputs.get(&output?)) {
                    return None;
                }
                edited_rows.insert(position);
            }
            Some(edited_rows)
        })
    }
}

/// Records the `old` job as done, and removes its tasks. Does nothing if it has a worker, a pause, or a task from
/// outside its list.
fn finish(connection: &mut Connection, old: &mut Covered) -> Result<(), Fault> {
    let job = &mut old.job;
    let (has_workers, _) = count_with_workers(connection, &job.name)?;
    if has_workers || is_paused(job, connection) {
        return Ok(());
    }

    let channel = connection.channel()?;
    let Some(mut unfinished) = UnfinishedInputs::read_on(&channel, job, connection)? else {
        return Ok(());
    };

    // What looks like an edited row may be other work that has the same output.
    unfinished
        .bodies
        .retain(|position, _| old.edited_rows.contains(position));
    if !unfinished.bodies.is_empty() {
        let place = unfinished.write(job)?;
        let rows = counted(unfinished.bodies.len() as u64, "edited row");
        old.note = Some(format!(
            "job {} is done too; its version of {rows} is saved {place}",
            job.name
        ));
    }

    // Unlike a purge, acknowledging spares a task that is sent meanwhile.
    let successes = record_successes(job)?;
    channel.ack_all(unfinished.tokens)?;

    // Closing the channel shows that the acknowledgements have arrived.
    if let Some(fault) = channel.close_reason() {
        return Err(fault);
    }

    record_end(job, successes)
}

fn record_end(job: &mut Job, successes: u64) -> Result<(), Fault> {
    job.advance(Transition::Concluded(Outcome {
        end: Some(End::Succeeded),
        successes: Some(successes),
        stale_tasks: Some(0),
        ..Outcome::default()
    }))
}

/// Records every input of `job` as done, and returns their number.
fn record_successes(job: &Job) -> Result<u64, Fault> {
    let (mut ledger, mut journal) = job.open_ledger()?;
    for position in 1..=ledger.last_input() {
        if !ledger.has_succeeded(position) {
            ledger.apply(&Entry::settled(position, Ending::Done));
        }
    }

    let written = journal
        .rewrite(&ledger)
        .and_then(|()| journal.close(&ledger));
    written.map_err(|error| job.cannot_write(&error))?;
    Ok(ledger.totals().inputs.done)
}
