//! Deletes the jobs that the user asks for, whatever their state, and whether or not a broker has their queues.

use super::Extent;
use crate::broker::{admin_config, deletion_config, store_of, with_connection};
use crate::lookup::{Reach, find_job};
use crate::progress::other_workers::{ArgumentCheck, Others};
use crate::record::transition::Transition;
use crate::store::{Job, Lock};
use serde_json::json;
use wq_admin::{self as admin, AdminAction, Consent};
use wq_amqp::connector::Connector;
use wq_base::output::Report;
use wq_base::output::progress::SendBar;
use wq_base::{ExitCode, Fault, Kind, counted};
use wq_observer::observe::Leftovers;
use wq_options::name::Name;
use wq_queue::queues::QueueName;

/// Deletes `jobs`, which the caller has just shown to the user. If a job is in use, the other jobs are still deleted.
pub(crate) fn delete_jobs(
    jobs: &[&Job],
    extent: Extent,
    consent: Consent,
    takes_argument: ArgumentCheck,
    connector: &Connector,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    if jobs.is_empty() {
        report.note("no job is that old");
        return Ok(ExitCode::DONE);
    }

    if consent == Consent::Missing {
        let count = counted(jobs.len() as u64, "job");
        let what = match extent {
            Extent::Queues => {
                format!("the queues of {count}, but not their lists of finished inputs")
            }
            Extent::WholeJob => {
                warn_about_ledgers(jobs, report);
                format!("{count} with their queues and lists of finished inputs")
            }
        };
        let text = format!("nothing was deleted; to delete {what}, add --yes");
        return Err(Fault::new(Kind::Other, text));
    }

    let mut code = ExitCode::DONE;
    let mut bar = SendBar::new(report.is_quiet());
    for (done, job) in (0..).zip(jobs) {
        let name = &job.name;
        bar.count(done, jobs.len() as u64, "jobs deleted");
        match delete(job, extent, takes_argument, connector, report) {
            Ok(()) => bar.suspend(|| report_deletion(name, extent, report)),
            Err(fault) if fault.is_transient() || fault.kind == Kind::Interrupted => {
                return Err(fault);
            }
            Err(fault) => {
                code = fault.exit_code();
                let error = anyhow::Error::from(fault).context(format!("keeping job {name}"));
                bar.suspend(|| report.error(&error));
            }
        }
    }

    if extent == Extent::Queues {
        let text = "the broker was short of open files, so the jobs have kept their lists of finished inputs";
        bar.suspend(|| report.note(text));
    }
    report.result().map(|()| code)
}

/// Warns if `jobs`, which are about to be deleted, include finished jobs that were run with `--resume COMMAND`.
/// Repeating such a command line skips the finished inputs only as long as its job exists.
fn warn_about_ledgers(jobs: &[&Job], report: &Report) {
    let is_relied_on = |job: &&&Job| job.record.keeps_ledger && job.record.has_succeeded();
    let mut relied_on = jobs.iter().filter(is_relied_on);
    if let Some(first) = relied_on.next() {
        report.warn_always(&format!(
            "this includes {} that --resume has used, such as {}; after the deletion, the command line of such a job \
             runs all its inputs again, even with --resume",
            counted(1 + relied_on.count() as u64, "finished job"),
            first.name
        ));
    }
}

/// Deletes the queues of a job and, for [`Extent::WholeJob`], its files too. `shown` is the job as the user has seen
/// it. Fails if the job has been started again meanwhile, or if tasks from outside its input list would be lost
/// unexpectedly.
fn delete(
    shown: &Job,
    extent: Extent,
    takes_argument: ArgumentCheck,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let (lock, mut current) = lock_unless_restarted(shown)?;

    // The user does not expect tasks in a job that was shown as done.
    if shown.record.has_succeeded() && has_added_tasks(shown, connector, report)? {
        let text = "its queue has tasks that were added later; `worker delete` deletes the job together with those \
            tasks";
        return Err(Fault::new(Kind::Other, text));
    }

    // The history is deleted with the queues, so first copy the outcomes that only the history has into the ledger.
    if extent == Extent::Queues && current.record.end.is_none() {
        complete_ledger(&current, takes_argument, connector, report)?;
    }
    delete_remaining_queues(shown, connector, report)?;

    match extent {
        Extent::Queues => current.advance(Transition::QueuesDeleted)?,
        Extent::WholeJob => shown.remove(lock),
    }
    Ok(())
}

/// Locks `job`, and returns the job as it is now. Fails if the job is running, if a new job has taken its name, or if
/// it has been resumed with a new input list.
fn lock_unless_restarted(job: &Job) -> Result<(Lock, Job), Fault> {
    let lock = job.lock()?;
    match (lock, job.reload()?) {
        (Some(lock), Some(current)) if current.record.started_ms == job.record.started_ms => {
            Ok((lock, current))
        }
        _ => Err(Fault::new(Kind::Other, "it has been started meanwhile")),
    }
}

/// Deletes the queues of `job` without any message. Succeeds if they are already gone.
pub fn delete_remaining_queues(
    job: &Job,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let config = deletion_config(connector, job, report)?;
    match admin::delete(&config, report) {
        Ok(()) => Ok(()),
        Err(fault) if has_no_queue(&fault) => Ok(()),
        Err(fault) => Err(fault),
    }
}

/// Prepares the unfinished `job` for the loss of its queues, by storing the outcomes that only its history has. Fails
/// if the job may have tasks from outside its list, which no later call could send again.
fn complete_ledger(
    job: &Job,
    takes_argument: ArgumentCheck,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let config = admin_config(connector, &job.name)?;
    let others = Others::read_to_store(job, takes_argument, &config, report)?;
    let (mut ledger, mut journal) = job.open_ledger()?;
    let successes = others.add_to_ledger(&mut ledger, &mut |_| {});

    if ledger.totals().is_shared || job.record.work().has(Name::PassUrl) {
        let text = "it is unfinished, and its queue may have tasks that are not in its list; finish the job, or delete \
            it together with those tasks with `worker delete`";
        return Err(Fault::new(Kind::Other, text));
    }

    others.warn_about_output(successes, report);
    let written = journal.rewrite(&ledger);
    written.map_err(|error| job.cannot_write(&error))
}

/// Whether the queues of `job` hold more than the retries and dead letters that are left from its earlier input lists.
fn has_added_tasks(job: &Job, connector: &Connector, report: &Report) -> Result<bool, Fault> {
    let queues = &job.record.queues;
    let stale = if queues.has_stale_tasks {
        queues.stale_tasks
    } else {
        0
    };

    let count = |connection: &mut _| Leftovers::count(connection, &job.name);
    let leftovers = with_connection(connector, report, count)?;
    Ok(leftovers.is_some_and(|leftovers| leftovers.tasks + leftovers.dead > stale))
}

/// Runs `worker delete`, and also removes the record of the queue's job if there is one. `url` is the broker's.
pub fn delete_queue(
    config: &admin::Config,
    consent: Consent,
    url: &str,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let result = admin::run(AdminAction::Delete(consent), config, report);
    let job = store_of(Some(url), report).and_then(|store| store.find(&config.queue.name));

    match (&result, job) {
        (Err(fault), Ok(Some(job))) if has_no_queue(fault) => delete_record(&job, consent, report)?,
        (Ok(_), Ok(Some(job))) => {
            if let Ok(Some(lock)) = job.try_lock() {
                job.remove(lock);
            }
        }
        _ => return result,
    }
    Ok(ExitCode::DONE)
}

/// Deletes the record of the job `name` if the job's queue is in the private local broker of another machine that
/// shares this home directory. Returns whether the record was deleted.
pub fn delete_if_elsewhere(
    name: &QueueName,
    consent: Consent,
    url: Option<&str>,
    report: &mut Report,
) -> Result<bool, Fault> {
    let Some((job, Reach::OtherMachine)) = find_job(name, url, report)? else {
        return Ok(false);
    };

    delete_record(&job, consent, report)?;
    report.note(&format!(
        "the job's queues stay in the private broker of {}",
        job.record.host
    ));
    Ok(true)
}

fn delete_record(job: &Job, consent: Consent, report: &mut Report) -> Result<(), Fault> {
    let refusal = |text| Err(Fault::new(Kind::Other, text));
    let name = &job.name;
    match (consent, job.lock()?) {
        (_, None) => return refusal(format!("cannot delete job {name}: it is running")),
        (Consent::Missing, _) => {
            return refusal(format!(
                "nothing was deleted; to delete job {name} and its list of finished inputs, add --yes"
            ));
        }
        (Consent::Given, Some(lock)) => job.remove(lock),
    }

    report_deletion(name, Extent::WholeJob, report);
    report.result()
}

/// Whether `fault` means that there was no queue to delete, rather than that the broker refused the deletion.
fn has_no_queue(fault: &Fault) -> bool {
    fault.kind == Kind::Queue && fault.reply().is_none()
}

fn report_deletion(name: &QueueName, extent: Extent, report: &mut Report) {
    let (kind, noun) = match extent {
        Extent::Queues => ("job_queues", "the queues of job"),
        Extent::WholeJob => ("job", "job"),
    };

    let fields = || json!({ "kind": kind, "name": name.as_str(), "messages": null });
    report.event("deleted", || Some(format!("Deleted {noun} {name}")), fields);
    report.flush();
}
