//! Deletes old jobs that have succeeded, and the records of jobs that the user has deleted.

use super::broker::{admin_config, store};
use super::store::Job;
use crate::admin;
use work_queue::amqp::connector::Connector;
use work_queue::base::Fault;
use work_queue::cli::Common;
use work_queue::output::Report;

/// So many of the latest jobs are kept, whatever their outcome.
pub const KEPT_JOBS: usize = 20;

/// Makes room for a new job. `earlier` has the latest first. A job that cannot be deleted now is tried again
/// by the next run.
pub fn prune(earlier: &[Job], connector: &Connector, report: &mut Report) {
    let connector = connector.without_retries();
    let old = earlier.iter().skip(KEPT_JOBS - 1);
    for job in old.filter(|job| job.record.has_succeeded()) {
        if delete(job, &connector, report).is_err_and(|fault| fault.is_transient()) {
            return;
        }
    }
}

fn delete(job: &Job, connector: &Connector, report: &mut Report) -> Result<(), Fault> {
    let Some(lock) = job.try_lock()? else {
        return Ok(());
    };
    // The name may belong to a new job by now.
    let is_same = job
        .reload()?
        .is_some_and(|now| now.record.batch == job.record.batch);
    if is_same && admin::delete_if_empty(&admin_config(connector, &job.name)?, report)? {
        job.remove(lock);
    }
    Ok(())
}

/// Whether another process has deleted `job` since it was read, or is doing so.
pub fn is_pruned(job: &Job) -> bool {
    (job.record.has_succeeded() && job.is_running()) || matches!(job.reload(), Ok(None))
}

/// Removes the record of the job, if any, whose queue `worker delete` has just deleted.
pub fn forget(common: &Common, report: &Report) {
    let name = common.work_queue().name;
    let job = store(&common.url(), report).and_then(|store| store.find(&name));
    if let Ok(Some(job)) = job {
        if let Ok(Some(lock)) = job.try_lock() {
            job.remove(lock);
        }
    }
}
