//! Deletes old jobs that have succeeded. If `--resume` may still need a job's outcomes, only its queues are deleted.

use super::{Extent, superseded};
use crate::broker::deletion_config;
use crate::record::Record;
use crate::record::transition::Transition;
use crate::store::Job;
use std::collections::HashSet;
use wq_admin as admin;
use wq_amqp::connector::Connector;
use wq_base::Fault;
use wq_base::output::Report;

/// The number of latest jobs that are kept, whatever their outcome.
pub const KEPT_JOBS: usize = 20;

/// Deletes the old successful jobs among `earlier`, which must be sorted latest first. `new` is the record of the job
/// that is starting. If a job cannot be deleted now, the next run tries again. Without a `connector`, only the jobs
/// without queues are deleted.
pub fn prune(earlier: &[Job], new: &Record, connector: Option<&Connector>, report: &Report) {
    // The new job is one of the `KEPT_JOBS`.
    let old = earlier.iter().skip(KEPT_JOBS - 1);
    let old: Vec<&Job> = old.filter(|job| job.record.has_succeeded()).collect();
    let superseded: HashSet<&str> = lines_to_check(&old, new)
        .into_iter()
        .flat_map(|line| superseded::of_line(line, earlier))
        .map(|job| job.name.as_str())
        .collect();

    let connector = connector.map(Connector::without_retries);
    for job in old {
        let Some(extent) = extent_to_delete(job, &superseded, earlier) else {
            continue;
        };

        // After a transient error, such as a lost connection, the remaining deletions would fail too.
        let deleted = delete(job, extent, connector.as_ref(), report);
        if deleted.is_err_and(|fault| fault.is_transient()) {
            return;
        }
    }
}

/// Returns how much of the old `job` is to be deleted, or `None` if nothing is. `superseded` has the names of the jobs
/// whose inputs are all decided by newer jobs.
fn extent_to_delete(job: &Job, superseded: &HashSet<&str>, earlier: &[Job]) -> Option<Extent> {
    if superseded.contains(job.name.as_str()) {
        return Some(Extent::WholeJob);
    }

    // A job whose ledger a later `--resume` needs loses only its queues.
    if job.record.keeps_ledger {
        let has_queues = !job.record.queues.is_pruned;
        return has_queues.then_some(Extent::Queues);
    }
    if is_small_rerun(job, earlier) {
        return Some(Extent::Queues);
    }

    Some(Extent::WholeJob)
}

/// Returns a record for each command line whose `old` jobs may have become superseded. That check reads the hashes of
/// all inputs of the line, so it is made only when a job has just become old, or when its line gets the `new` job.
fn lines_to_check<'a>(old: &[&'a Job], new: &Record) -> Vec<&'a Record> {
    let mut lines: Vec<&Record> = Vec::new();
    for job in old.iter().filter(|job| job.record.keeps_ledger) {
        let is_of = |line: &Record| job.record.has_line_of(line);
        let is_due = !job.record.queues.is_pruned || is_of(new);
        if is_due && !lines.iter().any(|line| is_of(line)) {
            lines.push(&job.record);
        }
    }
    lines
}

/// Whether `job` is a small rerun, made without `--resume`, of a command line that an older job in `earlier` ran with
/// `--resume`. The next `--resume` of that line needs the rerun's outcomes, so they must be kept. "Small" means at most
/// half as many inputs as the older job: larger reruns may happen daily, and their outcomes would pile up.
fn is_small_rerun(job: &Job, earlier: &[Job]) -> bool {
    let own = &job.record;
    earlier.iter().map(|other| &other.record).any(|line| {
        line.keeps_ledger
            && line.started_ms < own.started_ms
            && own
                .sent
                .zip(line.sent)
                .is_none_or(|(own, all)| own <= all / 2)
            && line.has_line_of(own)
    })
}

/// Deletes the queues of `job` and, for [`Extent::WholeJob`], its files too. Does nothing if the job is locked, has
/// been started again meanwhile, or has queues that are not empty.
fn delete(
    job: &Job,
    extent: Extent,
    connector: Option<&Connector>,
    report: &Report,
) -> Result<(), Fault> {
    let Some(lock) = job.try_lock()? else {
        return Ok(());
    };

    // Read the job's record again, and skip the job if its start time has changed. In that case a new job has taken the
    // name, or the job was resumed with a new input list.
    let has_same_start = |reloaded: &Job| reloaded.record.started_ms == job.record.started_ms;
    let Some(mut job) = job.reload()?.filter(has_same_start) else {
        return Ok(());
    };

    let has_queues = !job.record.queues.is_pruned;
    if has_queues {
        let Some(connector) = connector else {
            return Ok(());
        };
        let config = deletion_config(connector, &job, report)?;
        let are_deleted = admin::delete_if_empty(&config, report)?;
        if !are_deleted {
            return Ok(());
        }
    }

    match extent {
        Extent::Queues => job.advance(Transition::Pruned)?,
        Extent::WholeJob => job.remove(lock),
    }
    Ok(())
}

/// Whether another process has deleted `job` since it was read, or is doing so.
pub(crate) fn is_pruned(job: &Job) -> bool {
    (job.record.has_succeeded() && job.is_running()) || matches!(job.reload(), Ok(None))
}
