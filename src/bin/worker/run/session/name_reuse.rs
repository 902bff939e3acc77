//! Lets a line with `-q NAME` and `--output` be called again. The output files are the state of such a job, so the new
//! job replaces the old one.

use super::count_with_workers;
use super::later_list::await_hosts;
use crate::run::job::broker::{Broker, admin_config, with_connection};
use crate::run::job::cleanup::delete::delete_remaining_queues;
use crate::run::job::record::Record;
use crate::run::job::store::Job;
use crate::run::line::name::Name;
use crossbeam_channel::never;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_amqp::{Connection, ConsumeOptions, ConsumerEvent};
use wq_base::output::Report;
use wq_base::{Fault, counted};
use wq_observer::observe::Leftovers;
use wq_queue::queues::QueueName;
use wq_queue::task::Task;

/// How many tasks one consumer examines. A quorum queue gives a consumer no more than 2,000.
const TASKS_PER_CONSUMER: u16 = 2000;

/// A queue that delivers nothing for this long is not examined further.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Deletes the job `name` if the job of `line` may replace it. Otherwise the name stays in use.
pub fn free_name(
    name: &QueueName,
    line: &Record,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let Some(shown) = broker
        .store
        .find(name)?
        .filter(|job| has_same_files(&job.record, line))
    else {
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

    let (has_workers, leftovers) = count()?;
    let leftovers = leftovers.unwrap_or_default();
    let check = |connection: &mut _| has_only_own_tasks(&job, leftovers, connection);
    if has_workers || !with_connection(connector, report, check)? {
        return Ok(());
    }

    if let left @ 1.. = leftovers.tasks + leftovers.dead {
        let inputs = counted(left, "unfinished input");
        report.warn_always(&format!(
            "replacing job {name}, which has {inputs}; only those in the new list run"
        ));
    }
    delete_remaining_queues(&job, connector, report)?;
    job.remove(lock);
    Ok(())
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

/// Whether all `leftovers` of `job` come from its own list, as opposed to `new_task`.
fn has_only_own_tasks(
    job: &Job,
    leftovers: Leftovers,
    connection: &mut Connection,
) -> Result<bool, Fault> {
    // Delayed tasks cannot be examined, so they count as retries only if nothing suggests otherwise.
    if leftovers.delayed > 0 {
        let ledger = job.read_ledger()?;
        let totals = ledger.totals();
        let inputs = job.record.sent.unwrap_or(u64::MAX);
        let is_shared = totals.is_shared || job.record.work().has(Name::PassUrl);
        if is_shared || leftovers.tasks + leftovers.dead > inputs.saturating_sub(totals.inputs.done)
        {
            return Ok(false);
        }
    }

    let ready = leftovers.tasks - leftovers.delayed;
    Ok(are_own_tasks(job, &job.name, ready, connection)?
        && are_own_tasks(job, &job.name.dead_letters(), leftovers.dead, connection)?)
}

/// Whether the `count` tasks in `queue` all come from a list of `job`. The tasks stay in the queue.
fn are_own_tasks(
    job: &Job,
    queue: &QueueName,
    count: u64,
    connection: &mut Connection,
) -> Result<bool, Fault> {
    let batches = job.record.batches();
    let channel = connection.channel()?;

    let mut left = count;
    while left > 0 {
        let prefetch =
            u16::try_from(left).map_or(TASKS_PER_CONSUMER, |left| left.min(TASKS_PER_CONSUMER));
        let mut consumer = channel.consume(
            connection,
            queue.as_str(),
            ConsumeOptions::new(prefetch.into()),
        )?;

        for _ in 0..prefetch {
            let ConsumerEvent::Delivery(delivery) = consumer.wait::<()>(&never(), DELIVERY_TIMEOUT)
            else {
                return Ok(false);
            };
            if batches
                .position_in_any_list(&Task::from(delivery))
                .is_none()
            {
                return Ok(false);
            }
        }

        consumer.cancel()?;
        left -= u64::from(prefetch);
    }
    Ok(true)
}
