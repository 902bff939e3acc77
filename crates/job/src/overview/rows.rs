//! Works out the figures of the listed jobs, from their ledgers and their queues.

use super::running::{Delivered, has_workers};
use crate::broker::admin_config;
use crate::cleanup::prune::is_pruned;
use crate::progress::figures::{Figures, Progress};
use crate::progress::other_workers::Others;
use crate::store::Job;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::Fault;
use wq_base::output::Report;
use wq_ledger::Ledger;
use wq_observer::observe::{Count, Leftovers};

pub(super) struct Row {
    pub job: Job,
    pub figures: Figures,
    /// The figures to print, which count the inputs of groups.
    pub shown: Figures,
    pub has_queue: bool,
    /// The number of running tasks. It is unknown until the job's workers, if it has any, were asked.
    pub running: Count,
}

impl Row {
    /// Returns the row of a job whose queue is gone or cannot be counted.
    pub(super) fn from_ledger(job: &Job, ledger: &Ledger, progress: Progress) -> Self {
        let leftovers = Leftovers::default();
        let figures = Figures::new(&job.record, ledger.totals(), leftovers, progress);
        Self {
            job: job.clone(),
            figures,
            shown: shown_figures(job, figures, ledger),
            has_queue: false,
            running: running_before_asking(progress, leftovers),
        }
    }
}

fn shown_figures(job: &Job, figures: Figures, ledger: &Ledger) -> Figures {
    let sizes = job.group_sizes();
    sizes.map_or(figures, |sizes| figures.in_inputs(&sizes, ledger))
}

/// Returns a row for each of the `recorded` jobs that still exists, the oldest first.
pub(super) fn with_figures(
    recorded: Vec<Job>,
    connector: &Connector,
    connection: &mut Connection,
    report: &Report,
) -> Result<Vec<Row>, Fault> {
    let mut jobs: Vec<Row> = Vec::new();
    for job in recorded.into_iter().rev() {
        // Most jobs of a long list have given up their queues, and a request for a missing queue is slow.
        let row = if job.record.has_succeeded() && job.record.queues.is_pruned {
            row_without_queue(&job, false, report)
        } else {
            row_of(&job, connector, connection, report)
        };

        match row {
            Ok(row) => jobs.extend(row),
            Err(_) if connection.is_alive() && is_pruned(&job) => {}
            Err(fault) => return Err(fault),
        }
    }

    let busy: Vec<&mut Row> = jobs
        .iter_mut()
        .filter(|row| row.running.exact().is_none())
        .collect();
    let names: Vec<_> = busy.iter().map(|row| &row.job.name).collect();
    let replies = Delivered::ask_all(&names, connector);
    for (row, delivered) in busy.into_iter().zip(replies) {
        row.running = delivered.running;
    }
    Ok(jobs)
}

/// Returns the row that describes `job`, or `None` if nothing is left of the job.
pub(super) fn row_of(
    job: &Job,
    connector: &Connector,
    connection: &mut Connection,
    report: &Report,
) -> Result<Option<Row>, Fault> {
    // A job that has succeeded is not running even if it is locked: `worker run` also locks old jobs to delete them.
    let is_running = !job.record.has_succeeded() && job.is_running();
    let Some(leftovers) = Leftovers::count(connection, &job.name)? else {
        return row_without_queue(job, is_running, report);
    };

    let mut ledger = job.read_ledger()?;
    // Add the outcomes of other workers from the job's history. This changes the ledger only in memory.
    if Figures::lacks_outcomes(&job.record, ledger.totals(), leftovers) {
        let config = admin_config(connector, &job.name)?;
        let others = Others::read(job, &config, report).unwrap_or_default();
        others.add_to_ledger(&mut ledger, &mut |_| {});
    }

    let progress = if is_running {
        Progress::Running
    } else if leftovers.has_no_tasks() {
        Progress::Exhausted
    } else {
        Progress::Stopped
    };
    let figures = Figures::new(&job.record, ledger.totals(), leftovers, progress);

    // An added worker outlives the job's run.
    let may_have_tasks = figures.left + figures.discarded > 0;
    let running = if may_have_tasks && has_workers(&job.name, connection) {
        Count::AtLeast(0)
    } else {
        running_before_asking(progress, leftovers)
    };

    Ok(Some(Row {
        job: job.clone(),
        figures,
        shown: shown_figures(job, figures, &ledger),
        has_queue: true,
        running,
    }))
}

/// Returns what is known about a job's running tasks without a request to its workers.
fn running_before_asking(progress: Progress, leftovers: Leftovers) -> Count {
    if progress == Progress::Running || leftovers.consumers > 0 {
        Count::AtLeast(0)
    } else {
        Count::Exactly(0)
    }
}

/// Returns the row of a job whose queue is gone. If the job has ended and its outcomes are not kept for `--resume`,
/// returns `None`, and removes the job provided that it is unlocked and was started on this machine. Also returns
/// `None` if another process has deleted the job.
fn row_without_queue(job: &Job, is_running: bool, report: &Report) -> Result<Option<Row>, Fault> {
    if !job.record.outlives_queues() {
        remove_if_started_here(job, report)?;
        return Ok(None);
    }

    let progress = if is_running {
        Progress::Running
    } else {
        Progress::Stopped
    };
    let row = Row::from_ledger(job, &job.read_ledger()?, progress);

    // Another process may have deleted the job meanwhile.
    let still_exists = job.reload()?.is_some();
    Ok(still_exists.then_some(row))
}

/// Removes the files of `job`, unless it is locked or was started on another machine. For another machine that shares
/// the home directory, `localhost` is a different broker, which may still have the job's queue.
fn remove_if_started_here(job: &Job, report: &Report) -> Result<(), Fault> {
    let Some(lock) = job.try_lock()? else {
        return Ok(());
    };

    if job.record.host == report.host() {
        job.remove(lock);
    }
    Ok(())
}
