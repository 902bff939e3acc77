//! Tells the user how to continue a stopped job, or that nothing is left to do.

use super::broker::{Broker, admin_config, with_connection};
use super::destination::instead_of_log;
use super::progress::figures::{Figures, INCOMPLETE, JobStatus, Progress};
use super::store::Job;
use std::path::PathBuf;
use wq_admin as admin;
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::group::task_noun;
use wq_base::output::Report;
use wq_base::{Fault, Kind, counted};
use wq_observer::observe::Leftovers;
use wq_queue::control::stream::pause_state;

/// How much is said about a stopped job.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Advice {
    NextStep,
    CausesAndNextStep,
}

/// Gives `config` what the administrative commands need to know about `job`.
pub fn add_job_details(config: &mut admin::Config, job: &Job) {
    config.instead_of_log = Some(instead_of_log(job));
    config.lists = job.record.several_lists();
    config.has_hosts = job.record.work().has_hosts();
    config.has_groups = job.record.has_groups();
}

/// Prints the failures of `job` grouped by cause, as the summary of its run has done.
pub(super) fn note_causes(
    job: &Job,
    figures: Figures,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) -> Result<(), Fault> {
    let mut config = admin_config(connector, &job.name)?;
    add_job_details(&mut config, job);

    if figures.dead > 0 {
        admin::note_causes(
            &config,
            figures.dead,
            &broker.job_hint("dead list", &job.name),
            report,
        );
    }
    if figures.left > 0 {
        admin::note_retry_causes(
            &config,
            &broker.job_hint("history list --failed", &job.name),
            report,
        );
    }
    Ok(())
}

/// Says why `job` has stopped and how to continue it, unless it is running or has ended.
pub(super) fn note(job: &Job, figures: Figures, has_queue: bool, broker: &Broker, report: &Report) {
    let name = &job.name;
    let text = match (figures.state, &job.record.stop_reason) {
        _ if job.record.end.is_some() || report.is_json() => return,
        (JobStatus::Running | JobStatus::Outdated | JobStatus::Done, _) => return,
        (JobStatus::Failed, _) if figures.dead == 0 => format!(
            "job {name} has inputs that were cancelled, dropped or lost; to run them again:"
        ),
        (JobStatus::Failed, _) => format!("job {name} has failed inputs; to run them again:"),
        (JobStatus::Incomplete, None) => {
            format!("job {name} has stopped, and {INCOMPLETE}; to continue:")
        }
        (JobStatus::Incomplete, Some(reason)) => {
            format!("job {name} has stopped, because {reason}, and {INCOMPLETE}; to continue:")
        }
        (_, Some(reason)) => format!("job {name} has stopped, because {reason}; to continue:"),
        (_, None) => format!("job {name} has stopped; to continue:"),
    };

    let is_gone = figures.state == JobStatus::Failed && figures.dead == 0;
    let needs_list = is_gone || !has_queue || figures.state == JobStatus::Incomplete;
    let line = broker.next_line(job, needs_list);

    report.note(&text);
    let mut lines = with_caveats(&line, job, broker);
    lines.extend(order_caveat(job, figures.dead > 0));
    report.summary(&lines);
}

/// Fails if the latest list of `job` has had outdated inputs.
pub fn check_not_outdated(job: &Job, broker: &Broker) -> Result<(), Fault> {
    let totals = job.read_ledger()?.totals();
    match Figures::new(
        &job.record,
        totals,
        Leftovers::default(),
        Progress::Exhausted,
    )
    .outdated
    {
        0 => Ok(()),
        count => Err(outdated_earlier(job, count, broker)),
    }
}

/// Returns the error for a call without a list, if an earlier call has found `count` inputs of `job` outdated.
pub fn outdated_earlier(job: &Job, count: u64, broker: &Broker) -> Fault {
    let inputs = counted(count, "outdated input");
    let text = format!(
        "job {} has {inputs}; to see why, run its whole line again, and then add --changed",
        job.name
    );
    match broker.whole_line(job) {
        Some(line) => broker.fault_with_line(Kind::Other, &text, line, job),
        None => Fault::new(Kind::Other, text),
    }
}

/// Returns the caveat that a `job` with `--keep-order` cannot put the outputs of its failed inputs in their places.
pub fn order_caveat(job: &Job, has_failed_inputs: bool) -> Option<String> {
    let text = "the output of a failed input then comes after that of later inputs, out of order";
    (job.record.keep_order && has_failed_inputs).then(|| text.to_owned())
}

/// Returns the command `line` that continues `job`, and what the user must know to follow it.
pub fn with_caveats(line: &str, job: &Job, broker: &Broker) -> Vec<String> {
    let mut lines = vec![format!("  {line}")];
    lines.extend(broker.explain_placeholders(line, job));

    // The user may have corrected the failed inputs in the list, which the short line does not read.
    if let Some((file, whole)) = changed_list(job, broker).filter(|(_, whole)| whole != line) {
        let text = format!(
            "{} has changed; to continue with the new list instead",
            file.display()
        );
        lines.push(broker.introduce(&text, &whole, job));
        lines.push(format!("  {whole}"));
    }
    lines
}

/// If a file of the list of `job` has changed, returns that file and the command line that reads it again.
pub fn changed_list(job: &Job, broker: &Broker) -> Option<(PathBuf, String)> {
    let source = job.record.source.as_ref().filter(|_| job.has_digests())?;
    let file = source.changed_file(&job.record.list_directory())?;
    Some((file, broker.next_line(job, true)))
}

/// Prints how many inputs of `job` are waiting for a retry, because the tables count them as waiting.
pub(super) fn note_retries(
    job: &Job,
    figures: Figures,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) {
    if figures.left == 0 || report.is_json() || report.is_quiet() {
        return;
    }
    let Ok(config) = admin_config(connector, &job.name) else {
        return;
    };

    let lists = job.record.several_lists();
    if let count @ 1.. = admin::awaiting_retry(&config, lists).min(figures.left) {
        let hint = broker.job_hint("history list --failed", &job.name);
        admin::note_awaiting_retry(count, task_noun(job.record.has_groups()), &hint, report);
    }
}

/// Prints that `job` is done if its queue has no workers and holds only tasks from a replaced input list, which will
/// never run. Returns whether that was the case.
///
/// Such old tasks remain if every input of the newer list was already done, so that no worker ran, or if they are
/// retries that were not due yet. `worker status` and `worker wait` must not count them as work.
pub fn note_if_done(job: &Job, connector: &Connector, report: &Report) -> bool {
    let queues = &job.record.queues;
    if !job.record.has_succeeded() || !queues.has_stale_tasks {
        return false;
    }

    let count = |connection: &mut _| Leftovers::count(connection, &job.name);
    let leftovers = with_connection(&connector.without_retries(), report, count);
    let idle = leftovers
        .ok()
        .flatten()
        .filter(|queue| queue.consumers == 0);
    let stale = idle.map(|queue| queue.tasks + queue.dead);
    let Some(count) = stale.filter(|count| (1..=queues.stale_tasks).contains(count)) else {
        return false;
    };

    report.note(&format!(
        "job {} is done; its queue still has {} of an earlier list, which will not run",
        job.name,
        counted(count, "task")
    ));
    true
}

/// Whether `job` is known to be paused.
pub fn is_paused(job: &Job, connection: &mut Connection) -> bool {
    matches!(pause_state(connection, &job.name), Ok(Some(_)))
}

pub fn warn_if_paused(job: &Job, broker: &Broker, connection: &mut Connection, report: &Report) {
    if job.record.end.is_none() && is_paused(job, connection) {
        let hint = broker.job_hint("resume", &job.name);
        report.warn(&format!(
            "job {} is paused; to end the pause: {hint}",
            job.name
        ));
    }
}

/// Warns if the pause of `job` holds nothing back. Only a line with `--resume` continues a finished job.
pub fn warn_of_useless_pause(job: &Job, report: &Report) {
    if job.record.end.is_some() && !job.record.keeps_ledger {
        report.warn_always(&format!(
            "job {} has finished, so the pause does not hold back the next call of its line; to skip \
             that call, turn off what starts it",
            job.name
        ));
    }
}
