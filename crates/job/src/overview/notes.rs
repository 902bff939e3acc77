//! The advice that follows the table of jobs, or a subcommand on one job.

use super::rows::{Row, row_of};
use crate::broker::{Broker, with_connection};
use crate::cleanup::prune::KEPT_JOBS;
use crate::lookup::jobs_elsewhere;
use crate::next_step::{self, Advice};
use crate::progress::figures::JobStatus;
use crate::store::Job;
use std::time::Duration;
use wq_admin::terminal_size;
use wq_amqp::connector::Connector;
use wq_base::Fault;
use wq_base::output::Report;
use wq_options::GivenOption;

const NO_JOBS: &str = "there are no jobs; `worker run` starts one";

/// The age from which `worker jobs` suggests deleting a job.
const OLD: Duration = Duration::from_hours(30 * 24);

/// The maximum number of stopped jobs for which `worker jobs` prints how to continue them. The latest jobs are chosen.
const MAX_EXPLAINED: usize = 3;

/// Prints how to continue `job`, if it has stopped. `url` must be that of the job's broker.
pub fn note_next_step(
    job: &Job,
    advice: Advice,
    url: Option<&str>,
    given: &[GivenOption],
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let is_open = |job: &Job| {
        job.record.end.is_none() && !job.is_running() && !report.is_json() && !report.is_quiet()
    };
    let Some(job) = job.reload()?.filter(is_open) else {
        return Ok(());
    };

    let count = |connection: &mut _| row_of(&job, connector, connection, report);
    if let Some(row) = with_connection(connector, report, count)? {
        let broker = Broker::new(url, given, report)?;
        if advice == Advice::CausesAndNextStep {
            next_step::note_causes(&row.job, row.figures, &broker, connector, report)?;
            with_connection(connector, report, |connection| {
                next_step::warn_if_paused(&job, &broker, connection, report);
                Ok(())
            })?;
        }
        next_step::note(&row.job, row.figures, row.has_queue, &broker, report);
    }
    Ok(())
}

pub(super) fn note_stopped_jobs(
    jobs: &[Row],
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) {
    let has_work = |row: &&Row| {
        matches!(
            row.figures.state,
            JobStatus::Unfinished | JobStatus::Incomplete
        )
    };
    let stopped: Vec<_> = jobs.iter().filter(has_work).collect();
    // On a terminal, more advice would push the table off the screen.
    let explained = if terminal_size().is_some() {
        1
    } else {
        MAX_EXPLAINED
    };
    let (older, latest) = stopped.split_at(stopped.len().saturating_sub(explained));

    for row in latest {
        next_step::note(&row.job, row.figures, row.has_queue, broker, report);
        next_step::note_retries(&row.job, row.figures, broker, connector, report);
    }

    if !older.is_empty() && !report.is_json() {
        let hint = broker.hint("jobs --job NAME");
        report.note(&format!("for an older job, see `{hint}`"));
    }
}

/// Says where the causes are, for the latest failed job and for outdated jobs.
pub(super) fn note_causes(jobs: &[Row], broker: &Broker, report: &Report) {
    if report.is_json() {
        return;
    }
    let latest = |state| jobs.iter().rfind(|row| row.figures.state == state);

    if let Some(row) = latest(JobStatus::Failed) {
        let hint = broker.job_hint("status", &row.job.name);
        report.note(&format!("to see why a job has failed: {hint}"));
    }
    if latest(JobStatus::Outdated).is_some() {
        report.note("to see why a job is outdated, run its line again");
    }
}

/// Warns of each running job that is paused, which its row does not show.
pub(super) fn note_paused_jobs(
    jobs: &[Row],
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let is_running = |row: &&Row| row.figures.state == JobStatus::Running && row.has_queue;
    let running: Vec<&Row> = jobs.iter().filter(is_running).collect();
    if running.is_empty() {
        return Ok(());
    }

    with_connection(connector, report, |connection| {
        for row in &running {
            next_step::warn_if_paused(&row.job, broker, connection, report);
        }
        Ok(())
    })
}

pub(super) fn note_old_jobs(jobs: &[Row], broker: &Broker, report: &Report) {
    let is_old = |row: &Row| row.job.record.age() > OLD && row.figures.state != JobStatus::Running;
    if !jobs.iter().any(is_old) {
        return;
    }

    report.note(&format!(
        "a job is deleted automatically only if it is done and there are {KEPT_JOBS} newer jobs; to delete all old \
         jobs:"
    ));
    let line = broker.hint("jobs --delete-older-than 30d");
    report.line_on_stderr(&format!("  {line}"));
}

/// Prints a note for each job in the private local broker of another machine that shares this home directory, or a note
/// that there are no jobs at all. `listed` is the number of jobs that the caller has already printed.
pub fn note_other_jobs(listed: usize, url: Option<&str>, report: &Report) -> Result<(), Fault> {
    let mut jobs = jobs_elsewhere(url, report)?;
    jobs.retain(|job| job.record.outlives_queues());

    for Job { name, record, .. } in &jobs {
        report.note(&format!(
            "job {name} is in the private broker of {}",
            record.host
        ));
    }
    if listed + jobs.len() == 0 {
        report.note(NO_JOBS);
    }
    Ok(())
}
