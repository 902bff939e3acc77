//! `worker jobs --delete-older-than`: deletes old jobs, whatever their state.

use super::broker::{admin_config, with_connection};
use super::store::Job;
use crate::admin::{self, Action, Consent};
use crate::observe::Leftovers;
use serde_json::json;
use work_queue::amqp::connector::Connector;
use work_queue::base::{ExitCode, Fault, Kind, counted};
use work_queue::output::{Report, Verbosity};

/// Deletes the `jobs`, which have just been listed. One that is in use does not keep the others.
pub fn delete_jobs(
    jobs: &[&Job],
    consent: Consent,
    connector: &Connector,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    if jobs.is_empty() {
        report.note("no job is that old");
        return Ok(ExitCode::DONE);
    }
    if consent == Consent::Missing {
        let jobs = counted(jobs.len() as u64, "job");
        let text = format!("nothing was deleted; to delete {jobs} with all tasks, add --yes");
        return Err(Fault::new(Kind::Other, text));
    }
    let mut code = ExitCode::DONE;
    for job in jobs {
        let name = &job.name;
        match delete(job, connector, report) {
            Ok(()) => {
                let fields = || json!({ "kind": "job", "name": name.as_str(), "messages": null });
                report.event("deleted", || Some(format!("Deleted job {name}")), fields);
                report.flush();
            }
            Err(fault) if fault.is_transient() || fault.kind == Kind::Interrupted => {
                return Err(fault);
            }
            Err(fault) => {
                code = fault.exit_code();
                report.error(&anyhow::Error::from(fault).context(format!("keeping job {name}")));
            }
        }
    }
    report.result().map(|()| code)
}

fn delete(job: &Job, connector: &Connector, report: &Report) -> Result<(), Fault> {
    let lock = job.lock()?;
    // The name may belong to a new job by now.
    let is_same = |now: Job| now.record.batch == job.record.batch;
    let (Some(lock), true) = (lock, job.reload()?.is_some_and(is_same)) else {
        return Err(Fault::new(Kind::Other, "it has been started meanwhile"));
    };
    let count = |connection: &mut _| Leftovers::count(connection, &job.name);
    let has_tasks = |it: Leftovers| it.tasks + it.dead > 0;
    if job.record.has_succeeded()
        && with_connection(connector, report, count)?.is_some_and(has_tasks)
    {
        let text = "its queue has tasks that were added later; `worker delete` deletes those too";
        return Err(Fault::new(Kind::Other, text));
    }
    let config = admin_config(connector, &job.name)?;
    let mut silent = report.for_thread(Verbosity::Quiet);
    admin::run(Action::Delete(Consent::Given), &config, &mut silent)?;
    job.remove(lock);
    Ok(())
}
