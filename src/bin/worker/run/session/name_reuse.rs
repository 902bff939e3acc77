//! Lets a line with `-q NAME` and `--output` be called again. The output files are the state of such a job, so the new
//! job replaces the old one.

use super::count_with_workers;
use super::later_list::await_hosts;
use super::unfinished_inputs::UnfinishedInputs;
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::{Fault, Kind};
use wq_job::broker::{Broker, admin_config, with_connection};
use wq_job::cleanup::delete::delete_remaining_queues;
use wq_job::outputs::remove_claims;
use wq_job::record::Record;
use wq_job::store::{Job, Lock};
use wq_options::name::Name;
use wq_queue::control::stream::pause_state;
use wq_queue::queues::QueueName;

/// Returns the job `name`, if the job of `line` is one that could replace it.
pub fn predecessor(name: &QueueName, line: &Record, broker: &Broker) -> Result<Option<Job>, Fault> {
    let job = broker.store.find(name)?;
    Ok(job.filter(|job| has_same_files(&job.record, line)))
}

/// Deletes the job `name` if the job of `line` may replace it. Otherwise the name stays in use.
pub fn free_name(
    name: &QueueName,
    line: &Record,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let Some(shown) = predecessor(name, line, broker)? else {
        return Ok(());
    };
    let Some(lock) = shown.lock()? else {
        return Ok(());
    };
    let Some(job) = shown
        .reload()?
        .filter(|job| has_same_files(&job.record, line))
    else {
        return Ok(());
    };
    if has_other_state(&job, line)? {
        return Ok(());
    }

    // The workers on the hosts of a killed run leave by themselves.
    let count = || {
        with_connection(connector, report, |connection| {
            count_with_workers(connection, name)
        })
    };
    if job.record.work().has_hosts() && count()?.0 {
        await_hosts(&admin_config(connector, name)?, report)?;
    }

    let (has_workers, _) = count()?;
    if has_workers {
        return Ok(());
    }
    if job.record.end.is_none() {
        refuse_if_paused(name, broker, connector, report)?;
    }

    let read = |connection: &mut _| UnfinishedInputs::read(&job, connection);
    let Some(unfinished) = with_connection(connector, report, read)? else {
        return Ok(());
    };
    unfinished.save(&job, report)?;

    delete_remaining_queues(&job, connector, report)?;
    job.remove(lock);
    Ok(())
}

/// Records `line` as the job `name`, with the empty queues of the finished job that it replaces. This needs no broker, and is
/// only for a job that sends no task. Returns `None` if there is no such finished job.
pub fn take_over_name(
    name: &QueueName,
    line: &Record,
    broker: &Broker,
) -> Result<Option<(Job, Lock)>, Fault> {
    let Some(old) = predecessor(name, line, broker)? else {
        return Ok(None);
    };
    if !old.record.has_succeeded() || old.record.queues.has_stale_tasks || old.is_running() {
        return Ok(None);
    }

    let mut record = line.clone();
    record.queues.is_pruned = old.record.queues.is_pruned;
    record.queues.are_inherited = true;
    let created = broker.store.create(name, record)?;
    if created.is_some() {
        remove_claims(&old);
    }
    Ok(created)
}

fn has_same_files(old: &Record, line: &Record) -> bool {
    line.output().is_some()
        && !line.keeps_ledger
        && old.output() == line.output()
        && old.workdir() == line.workdir()
        && old.runs_in(&line.directory())
}

/// Whether `job` has stored something that the files do not show, and that the job of `line` would not bring back.
fn has_other_state(job: &Job, line: &Record) -> Result<bool, Fault> {
    let old = &job.record;
    let totals = job.read_ledger()?.totals();

    let is_unfinished = old.end.is_none();
    let has_files_to_force = old.work().has(Name::Force) && !line.work().has(Name::Force);
    Ok(old.keeps_ledger || totals.held > 0 || (is_unfinished && has_files_to_force))
}

/// A pause would be deleted with the job's queues.
fn refuse_if_paused(
    name: &QueueName,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let pause = match with_connection(connector, report, |connection| {
        pause_state(connection, name)
    }) {
        // A job also runs for a broker account that may not read pauses.
        Err(fault) if fault.kind == Kind::Refused => None,
        pause => pause?,
    };
    if pause.is_none() {
        return Ok(());
    }

    let text = format!("job {name} is paused, so nothing has run; to end the pause:");
    Err(Fault::new(Kind::Queue, text).with_commands(vec![broker.job_hint("resume", name)]))
}
