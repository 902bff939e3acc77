//! Marks the older jobs of an `--output` line as done, once a later call has made all the files that they lacked.

use super::count_with_workers;
use super::unfinished_inputs::UnfinishedInputs;
use crate::run::job::broker::with_connection;
use crate::run::job::cleanup::prune::KEPT_JOBS;
use crate::run::job::next_step::is_paused;
use crate::run::job::outputs;
use crate::run::job::record::transition::{Outcome, Transition};
use crate::run::job::record::{End, Kinship, Record};
use crate::run::job::store::Job;
use crate::run::line::name::Name;
use std::collections::HashSet;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_ledger::matching::Digest;
use wq_ledger::{Entry, Ledger};
use wq_slots::sink::Ending;

/// The inputs that have succeeded in a job, and their outputs.
struct Made<'a> {
    record: &'a Record,
    /// Each input with its output, unless it owns none.
    inputs: HashSet<(Digest, Option<Digest>)>,
    outputs: HashSet<Digest>,
}

/// Completes the older jobs that have nothing left to make after `job`. The caller must hold the lock of `job`.
pub fn complete(job: &Job, connector: &Connector, report: &Report) -> Result<(), Fault> {
    if job.record.output().is_none() {
        return Ok(());
    }

    // The limit bounds the cost for a line that has failed every night for a year.
    let mut older = job.store().jobs();
    older.retain(|old| may_stand_in_for(&job.record, old));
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

/// Whether a success in the job `new` does the work that `old_job` has left undone for the same input.
fn may_stand_in_for(new: &Record, old_job: &Job) -> bool {
    let old = &old_job.record;
    let is_open = old.end.is_none() && old.sent.is_some() && old.started_ms < new.started_ms;
    if !is_open || !old.has_outputs_of(new) || !old.treats_inputs_like(new) {
        return false;
    }

    // Without `--force`, the file of any command would be up to date if `old` were resumed.
    let is_same_line = old.kinship(new) == Some(Kinship::SameLine);
    if old.work().has(Name::Force) && !(is_same_line && new.work().has(Name::Force)) {
        return false;
    }

    // A success must not outweigh a later failure. Those of an earlier list count only if `old` has corrected them.
    let has_consulted_old = new.consults_others && is_same_line;
    (new.queues.later_lists == 0 || has_consulted_old) && old_job.is_unchanged_since(new.started_ms)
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
        .filter(|old| may_stand_in_for(made.record, old))
    else {
        return Ok(());
    };

    let ledger = old.read_ledger()?;
    let totals = ledger.totals();
    if totals.held_successes > 0 || totals.is_shared {
        return Ok(());
    }
    let Some(edited_rows) = made.cover(&old, &ledger)? else {
        return Ok(());
    };

    with_connection(connector, report, |connection| {
        finish(&mut old, &edited_rows, connection, report)
    })
}

impl<'a> Made<'a> {
    fn by(job: &'a Job) -> Result<Self, Fault> {
        let ledger = job.read_ledger()?;
        let outputs = outputs::by_position(job)?;

        let inputs: HashSet<_> = job.read_digests(|digests| {
            let done = (1..)
                .zip(digests)
                .filter(|(position, _)| ledger.has_succeeded(*position));
            done.map(|(position, input)| (input, outputs.get(&position).copied()))
                .collect()
        })?;
        Ok(Self {
            record: &job.record,
            outputs: inputs.iter().filter_map(|(_, output)| *output).collect(),
            inputs,
        })
    }

    /// Returns `None` unless each input of `old` has succeeded, here or according to its `ledger`. Otherwise returns the
    /// positions of the rows of a CSV file that have succeeded only after an edit, as another input with the same output.
    fn cover(&self, old: &Job, ledger: &Ledger) -> Result<Option<HashSet<u64>>, Fault> {
        let sources = old.record.source.as_ref().zip(self.record.source.as_ref());
        let has_same_file = sources.is_some_and(|(old, new)| old.has_csv_file_of(new));
        let outputs = outputs::by_position(old)?;

        old.read_digests(|digests| {
            let mut edited_rows = HashSet::new();
            for position in 1..=ledger.last_input() {
                let input = digests.next()?;
                let output = outputs.get(&position).copied();
                if ledger.has_succeeded(position) || self.inputs.contains(&(input, output)) {
                    continue;
                }

                if !has_same_file || !self.outputs.contains(&output?) {
                    return None;
                }
                edited_rows.insert(position);
            }
            Some(edited_rows)
        })
    }
}

/// Records `job` as done, and removes its tasks. Does nothing if it has a worker, a pause, or a task from outside its
/// list.
fn finish(
    job: &mut Job,
    edited_rows: &HashSet<u64>,
    connection: &mut Connection,
    report: &Report,
) -> Result<(), Fault> {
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
        .retain(|position, _| edited_rows.contains(position));
    if !unfinished.bodies.is_empty() {
        let place = unfinished.write(job)?;
        let rows = counted(unfinished.bodies.len() as u64, "edited row");
        report.note(&format!(
            "job {} is done too; its version of {rows} is saved {place}",
            job.name
        ));
    }

    // Unlike a purge, acknowledging spares a task that is sent meanwhile.
    let successes = record_successes(job)?;
    channel.ack_all(unfinished.tokens)?;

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
