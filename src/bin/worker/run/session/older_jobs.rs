//! Marks the older jobs of an `--output` line as done, once a later call has made all the files that they lacked.

use super::count_with_workers;
use super::unfinished_inputs::UnfinishedInputs;
use crate::run::job::broker::with_connection;
use crate::run::job::cleanup::prune::KEPT_JOBS;
use crate::run::job::outputs;
use crate::run::job::record::transition::{Outcome, Transition};
use crate::run::job::record::{End, Kinship, Record};
use crate::run::job::store::Job;
use crate::run::line::name::Name;
use std::collections::HashSet;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::Fault;
use wq_base::output::Report;
use wq_ledger::matching::Digest;
use wq_ledger::{Entry, Ledger};
use wq_slots::sink::Ending;

/// The inputs that have succeeded in a job, and their outputs.
struct Made<'a> {
    record: &'a Record,
    inputs: HashSet<Digest>,
    outputs: HashSet<Digest>,
}

/// Completes the older jobs that have nothing left to make after `job`. The caller must hold the lock of `job`.
pub fn complete(job: &Job, connector: &Connector, report: &Report) -> Result<(), Fault> {
    if job.record.output().is_none() {
        return Ok(());
    }

    // The limit bounds the cost for a line that has failed every night for a year.
    let mut older = job.store().jobs();
    older.retain(|old| may_stand_in_for(&job.record, &old.record));
    older.truncate(KEPT_JOBS);
    if older.is_empty() {
        return Ok(());
    }

    let made = Made::by(job)?;
    for old in older {
        // A job whose files are damaged must not hold up the other jobs.
        match complete_if_made(&old, &made, connector, report) {
            Err(fault) if fault.is_transient() => return Err(fault),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

/// Whether an input that has succeeded in the job `new` would be up to date if the job `old` were resumed.
fn may_stand_in_for(new: &Record, old: &Record) -> bool {
    let is_open = old.end.is_none() && old.sent.is_some() && old.started_ms < new.started_ms;
    if !is_open || !old.has_outputs_of(new) || !old.treats_inputs_like(new) {
        return false;
    }

    // A job with several lists may have successes from before `old`, unless the outcomes of `old` have corrected them.
    let has_consulted_old = new.consults_others && old.kinship(new) == Some(Kinship::SameLine);
    let are_successes_later = new.queues.later_lists == 0 || has_consulted_old;
    let has_files_to_force = old.work().has(Name::Force) && !new.work().has(Name::Force);
    are_successes_later && !has_files_to_force
}

fn complete_if_made(
    shown: &Job,
    made: &Made,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let Some(_lock) = shown.try_lock()? else {
        return Ok(());
    };
    let Some(mut old) = shown
        .reload()?
        .filter(|old| may_stand_in_for(made.record, &old.record))
    else {
        return Ok(());
    };

    let ledger = old.read_ledger()?;
    let totals = ledger.totals();
    if totals.held_successes > 0
        || totals.is_shared
        || !made.has_all_that_is_lacking(&old, &ledger)?
    {
        return Ok(());
    }

    if with_connection(connector, report, |connection| {
        discard_tasks(&old, connection)
    })? {
        record_as_done(&mut old)?;
    }
    Ok(())
}

impl<'a> Made<'a> {
    fn by(job: &'a Job) -> Result<Self, Fault> {
        let ledger = job.read_ledger()?;
        let if_done = |(position, digest)| ledger.has_succeeded(position).then_some(digest);

        let inputs =
            job.read_digests(|digests| (1..).zip(digests).filter_map(if_done).collect())?;
        let outputs = outputs::by_position(job).unwrap_or_default();
        Ok(Self {
            record: &job.record,
            inputs,
            outputs: outputs.into_iter().filter_map(if_done).collect(),
        })
    }

    /// Whether each input of `old` has succeeded, there or here. `ledger` has the outcomes of `old`.
    fn has_all_that_is_lacking(&self, old: &Job, ledger: &Ledger) -> Result<bool, Fault> {
        // A corrected row of a CSV file is another input with the same output.
        let sources = old.record.source.as_ref().zip(self.record.source.as_ref());
        let has_same_file = sources.is_some_and(|(old, new)| old.has_csv_file_of(new));
        let row_outputs = if has_same_file {
            outputs::by_position(old).ok()
        } else {
            None
        };
        let has_output = |position| {
            let output = row_outputs
                .as_ref()
                .and_then(|outputs| outputs.get(&position));
            output.is_some_and(|output| self.outputs.contains(output))
        };

        old.read_digests(|digests| {
            (1..=ledger.last_input()).all(|position| {
                let has_input = digests
                    .next()
                    .is_some_and(|input| self.inputs.contains(&input));
                has_input || ledger.has_succeeded(position) || has_output(position)
            })
        })
    }
}

/// Empties the queues of `job`, and returns whether it has done so. They stay as they are if they have a worker, or a
/// task from outside the job's list.
fn discard_tasks(job: &Job, connection: &mut Connection) -> Result<bool, Fault> {
    let (has_workers, _) = count_with_workers(connection, &job.name)?;
    if has_workers {
        return Ok(false);
    }
    UnfinishedInputs::discard(job, connection)
}

fn record_as_done(job: &mut Job) -> Result<(), Fault> {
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

    job.advance(Transition::Concluded(Outcome {
        end: Some(End::Succeeded),
        successes: Some(ledger.totals().inputs.done),
        stale_tasks: Some(0),
        ..Outcome::default()
    }))
}
