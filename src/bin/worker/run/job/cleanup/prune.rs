//! Deletes old jobs that have succeeded. If `--resume` may still need a job's outcomes, only its queues are deleted.

use crate::admin;
use crate::run::job::broker::deletion_config;
use crate::run::job::record::Kinship;
use crate::run::job::record::transition::Transition;
use crate::run::job::store::Job;
use work_queue::amqp::connector::Connector;
use work_queue::base::Fault;
use work_queue::output::Report;

/// The number of latest jobs that are kept, whatever their outcome.
pub const KEPT_JOBS: usize = 20;

/// Deletes the old successful jobs among `earlier`, which must be sorted latest first. If a job cannot be deleted now,
/// the next run tries again.
pub fn prune(earlier: &[Job], connector: &Connector, report: &mut Report) {
    let connector = connector.without_retries();
    let old = earlier.iter().skip(KEPT_JOBS - 1);
    for job in old.filter(|job| job.record.has_succeeded() && !job.record.queues.is_pruned) {
        let deleted = delete(job, amends_line(job, earlier), &connector, report);
        if deleted.is_err_and(|fault| fault.is_transient()) {
            return;
        }
    }
}

/// Whether `job` is a small rerun, made without `--resume`, of a command line that an older job in `earlier` ran with
/// `--resume`. The next `--resume` of that line needs the rerun's outcomes, so they must be kept. "Small" means at most
/// half as many inputs as the older job: larger reruns may happen daily, and their outcomes would pile up.
fn amends_line(job: &Job, earlier: &[Job]) -> bool {
    let own = &job.record;
    earlier.iter().map(|other| &other.record).any(|line| {
        line.keeps_ledger
            && line.started_ms < own.started_ms
            && own
                .sent
                .zip(line.sent)
                .is_none_or(|(own, all)| own <= all / 2)
            && line.kinship(own) == Some(Kinship::SameLine)
    })
}

fn delete(
    job: &Job,
    amends_line: bool,
    connector: &Connector,
    report: &mut Report,
) -> Result<(), Fault> {
    let Some(lock) = job.try_lock()? else {
        return Ok(());
    };

    // Read the job's record again, and skip the job if its start time has changed. In that case a new job has taken the
    // name, or the job was resumed with a new input list.
    let is_same = |now: &Job| now.record.started_ms == job.record.started_ms;
    let Some(mut job) = job.reload()?.filter(is_same) else {
        return Ok(());
    };

    if !admin::delete_if_empty(&deletion_config(connector, &job, report)?, report)? {
        return Ok(());
    }

    if job.record.keeps_ledger || amends_line {
        return job.advance(Transition::Pruned);
    }
    job.remove(lock);
    Ok(())
}

/// Whether another process has deleted `job` since it was read, or is doing so.
pub fn is_pruned(job: &Job) -> bool {
    (job.record.has_succeeded() && job.is_running()) || matches!(job.reload(), Ok(None))
}
