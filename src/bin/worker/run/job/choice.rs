//! Chooses the job that `--resume` continues.

use super::broker::Broker;
use super::record::{display, is_inside_task};
use super::store::Job;
use crate::admin::columns::compact;
use crate::broker as private;
use crate::observe::{Leftovers, hold_time};
use crate::run::output::summary::INCOMPLETE;
use std::io::{self, IsTerminal as _};
use std::thread;
use std::time::Duration;
use work_queue::amqp::Connection;
use work_queue::base::{Fault, Kind, working_directory};
use work_queue::output::Report;
use work_queue::queues::{Auxiliary, QueueName, inspect_briefly};

const COUNTDOWN_SECONDS: u32 = 5;

const WHERE_TO_LOOK: &str =
    "`worker jobs` lists yours; a job on another broker needs the same --url or AMQP_URL again";

pub struct Choice {
    pub job: Job,
    pub leftovers: Leftovers,
    /// A newer job of the directory that has finished, so that the user may have forgotten this one.
    pub finished_since: Option<QueueName>,
}

pub fn named(
    name: &QueueName,
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Choice, Fault> {
    let missing = |text| Fault::new(Kind::Queue, text);
    let job = broker.store.find(name)?;
    let job = job.ok_or_else(|| missing(format!("there is no job `{name}`; {WHERE_TO_LOOK}")))?;
    let leftovers = count(&job, broker, connection, report)?;
    let leftovers =
        leftovers.ok_or_else(|| missing(format!("the queue of job `{name}` is gone")))?;
    Ok(Choice {
        job,
        leftovers,
        finished_since: None,
    })
}

/// This directory's latest job with tasks or output left, or else its latest, which then says how it has ended.
pub fn latest(
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Choice, Fault> {
    let directory = working_directory()?;
    let (mut latest, mut finished_since, mut cut_short) = (None, None, Vec::new());
    for job in broker.store.jobs() {
        let has_ended = job.record.end.is_some();
        let is_foreign = job.record.is_nested && !is_inside_task();
        if is_foreign || !job.record.runs_in(&directory) || (has_ended && finished_since.is_some())
        {
            continue;
        }
        let Some(leftovers) = count(&job, broker, connection, report)? else {
            continue;
        };
        if !has_ended && (!leftovers.is_empty() || job.read_ledger()?.totals().held > 0) {
            for name in cut_short {
                report.warn_always(&format!(
                    "skipping the newer job {name}, which has no tasks left: {INCOMPLETE}"
                ));
            }
            return Ok(Choice {
                job,
                leftovers,
                finished_since,
            });
        }
        match job.record.sent {
            Some(_) => finished_since = finished_since.or(Some(job.name.clone())),
            None => cut_short.push(job.name.clone()),
        }
        latest = latest.or(Some(Choice {
            job,
            leftovers,
            finished_since: None,
        }));
    }
    let text = format!(
        "no job was started in this directory; if it has moved, add the job's name and `--workdir .`; {WHERE_TO_LOOK}"
    );
    latest.ok_or_else(|| Fault::new(Kind::Queue, text))
}

/// Counts what a job has left, once the private broker can no longer hide a retry.
fn count(
    job: &Job,
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Option<Leftovers>, Fault> {
    let uptime = private::uptime(report).filter(|_| broker.is_private && job.record.end.is_none());
    if let Some(rest) = uptime.and_then(|uptime| hold_time(connection).checked_sub(uptime)) {
        if inspect_briefly(connection, &Auxiliary::DelayIndex.name(&job.name))?.is_some() {
            report.note(&format!(
                "waiting {}s, because a broker that has just started may hold back retries",
                rest.as_secs() + 1
            ));
            thread::sleep(rest);
        }
    }
    Leftovers::count(connection, &job.name)
}

/// Names a job that the user may not mean, and gives a person time to interrupt.
pub fn announce_old_job(job: &Job, newer: &QueueName, report: &Report) {
    report.warn_always(&format!(
        "job {newer} has finished; going back to job {}, started {} ago: {}",
        job.name,
        compact(job.record.age()),
        display(&job.record.command)
    ));
    if io::stderr().is_terminal() {
        for seconds in (1..=COUNTDOWN_SECONDS).rev() {
            report.warn_always(&format!(
                "starting in {seconds}s; Ctrl+C leaves the job as it is"
            ));
            thread::sleep(Duration::from_secs(1));
        }
    }
}
