//! Chooses the job that `--resume` continues.

use super::{jobs_elsewhere, on_other_machine};
use crate::broker::Broker;
use crate::progress::figures::INCOMPLETE;
use crate::shown_command::after_colon;
use crate::store::Job;
use std::io::{self, IsTerminal as _};
use std::thread;
use std::time::Duration;
use wq_admin::columns::compact;
use wq_amqp::Connection;
use wq_base::output::Report;
use wq_base::{Fault, Kind, quoted, working_directory};
use wq_observer::observe::{Leftovers, hold_time};
use wq_private_broker as private;
use wq_queue::queues::{Auxiliary, QueueName, inspect_briefly};

const TIME_TO_INTERRUPT: Duration = Duration::from_secs(5);

const WHERE_TO_LOOK: &str =
    "`worker jobs` lists your jobs; a job on another broker needs the same --url or AMQP_URL again";

pub struct Choice {
    pub job: Job,
    /// The counts of the job's tasks that are still in the broker, or `None` if the job's queue no longer exists.
    pub leftovers: Option<Leftovers>,
    /// The name of a newer job in the same working directory that has finished, if any. It is used for a warning,
    /// because the user may have forgotten about the older `job` and not mean to resume it.
    pub finished_since: Option<QueueName>,
}

/// Checks that `broker` has a job to resume: the job `name` or, without a name, any job of the working directory. Warns
/// if another machine has a newer unfinished job that also matches. This reads only the job records on disk, so the
/// broker need not be running.
pub fn check_store(
    name: Option<&QueueName>,
    broker: &Broker,
    url: Option<&str>,
    report: &Report,
) -> Result<(), Fault> {
    let directory = working_directory();
    let is_meant = |job: &Job| match name {
        Some(name) => job.name == *name,
        None => directory
            .as_ref()
            .is_ok_and(|directory| job.record.belongs_to(directory)),
    };

    let job_here = match name {
        Some(name) => broker.store.find(name)?,
        None => broker.store.jobs().into_iter().find(is_meant),
    };
    let job_elsewhere = jobs_elsewhere(url, report)?.into_iter().find(is_meant);

    let Some(job_here) = job_here else {
        return Err(match job_elsewhere {
            Some(job) if job.is_running() => broker.already_running_fault(&job),
            Some(job) => on_other_machine(&job, Kind::Queue),
            None => no_job(name),
        });
    };

    if let Some(job_elsewhere) = job_elsewhere {
        warn_if_newer_and_unfinished(&job_elsewhere, &job_here, report);
    }
    Ok(())
}

fn warn_if_newer_and_unfinished(job_elsewhere: &Job, job_here: &Job, report: &Report) {
    let is_newer = job_elsewhere.record.started_ms > job_here.record.started_ms;
    if is_newer && job_elsewhere.record.end.is_none() {
        // The warning reuses the text of the fault, which starts with "job NAME".
        let fault = on_other_machine(job_elsewhere, Kind::Queue);
        report.warn_always(&format!("the newer {fault} {}", fault.commands().concat()));
    }
}

fn no_job(name: Option<&QueueName>) -> Fault {
    let text = match name {
        Some(name) => format!(
            "there is no job `{name}`; {WHERE_TO_LOOK}; {}",
            as_command(name.as_str())
        ),
        None => format!(
            "no job was started in this directory; if the job's directory has moved here, add the job's name and \
             `--workdir .`; {WHERE_TO_LOOK}"
        ),
    };
    Fault::new(Kind::Queue, text)
}

/// Returns the advice for a `word` after `--resume` that is no job's name.
pub fn as_command(word: &str) -> String {
    let word = quoted(word.as_bytes());
    format!("if that word is the command to run, write: worker run --resume -- {word}")
}

pub fn named(
    name: &QueueName,
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Choice, Fault> {
    let job = broker.store.find(name)?.ok_or_else(|| no_job(Some(name)))?;
    let leftovers = wait_and_count_leftovers(&job, broker, connection, report)?;

    Ok(Choice {
        job,
        leftovers,
        finished_since: None,
    })
}

/// Chooses the working directory's latest job that still has tasks to run or stored output to print. If there is none,
/// chooses the latest job, so that the caller can report how that job ended.
pub fn latest(
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Choice, Fault> {
    let directory = working_directory()?;
    let mut newer = NewerJobs::default();

    // Jobs come latest first.
    for job in broker.store.jobs() {
        if !job.record.belongs_to(&directory) || !newer.is_of_interest(&job) {
            continue;
        }

        let leftovers = wait_and_count_leftovers(&job, broker, connection, report)?;
        if can_resume(&job, leftovers)? {
            newer.warn_about_unfinished(report);
            return Ok(Choice {
                job,
                leftovers,
                finished_since: newer.latest_finished,
            });
        }
        newer.add(job, leftovers);
    }

    newer.latest.ok_or_else(|| no_job(None))
}

/// Whether `job` has not ended, and has tasks to run or stored output to print.
fn can_resume(job: &Job, leftovers: Option<Leftovers>) -> Result<bool, Fault> {
    if job.record.end.is_some() {
        return Ok(false);
    }

    let has_tasks = leftovers.is_some_and(|leftovers| !leftovers.is_empty());
    Ok(has_tasks || job.read_ledger()?.totals().held > 0)
}

/// The jobs that [`latest`] has passed over, because they have nothing to resume.
#[derive(Default)]
struct NewerJobs {
    latest: Option<Choice>,
    latest_finished: Option<QueueName>,
    /// The jobs that have not finished, each with the reason why it has no inputs left.
    unfinished: Vec<(QueueName, &'static str)>,
}

impl NewerJobs {
    /// Once a finished job has been seen, an `older` job that has ended is of no interest.
    fn is_of_interest(&self, older: &Job) -> bool {
        self.latest_finished.is_none() || older.record.end.is_none()
    }

    /// Adds a job that is older than all jobs added so far.
    fn add(&mut self, job: Job, leftovers: Option<Leftovers>) {
        let name = job.name.clone();
        let is_queue_lost = leftovers.is_none() && job.record.end.is_none();
        let is_list_incomplete = job.record.sent.is_none();
        if is_queue_lost {
            self.unfinished.push((name, "its queue is gone"));
        } else if is_list_incomplete {
            self.unfinished.push((name, INCOMPLETE));
        } else if self.latest_finished.is_none() {
            self.latest_finished = Some(name);
        }

        if self.latest.is_none() {
            self.latest = Some(Choice {
                job,
                leftovers,
                finished_since: None,
            });
        }
    }

    fn warn_about_unfinished(&self, report: &Report) {
        for (name, reason) in &self.unfinished {
            report.warn_always(&format!(
                "skipping the newer job {name}, which has no inputs left: {reason}"
            ));
        }
    }
}

/// Counts the tasks that `job` has left in the broker. If the user's private local broker has just started, this first
/// sleeps for a while, because such a broker may leave tasks that wait for a retry out of its counts.
fn wait_and_count_leftovers(
    job: &Job,
    broker: &Broker,
    connection: &mut Connection,
    report: &Report,
) -> Result<Option<Leftovers>, Fault> {
    let uptime = private::uptime(report).filter(|_| broker.is_private && job.record.end.is_none());
    if let Some(rest) = uptime.and_then(|uptime| hold_time(connection).checked_sub(uptime))
        && inspect_briefly(connection, &Auxiliary::DelayIndex.name(&job.name))?.is_some()
    {
        report.note(&format!(
            "waiting {}s, because a broker that has just started may hold back retries",
            rest.as_secs() + 1
        ));
        thread::sleep(rest);
    }

    Leftovers::count(connection, &job.name)
}

/// Warns that `job` is resumed although the `newer` job has finished. On a terminal, waits so that the user can
/// interrupt.
pub fn announce_old_job(job: &Job, newer: &QueueName, report: &Report) {
    report.warn_always(&format!(
        "job {newer} has finished; going back to job {}, started {} ago{}",
        job.name,
        compact(job.record.age()),
        after_colon(&job.record.command)
    ));

    if io::stderr().is_terminal() {
        report.warn_always(&format!(
            "starting in {}s; Ctrl+C leaves the job as it is",
            TIME_TO_INTERRUPT.as_secs()
        ));
        thread::sleep(TIME_TO_INTERRUPT);
    }
}
