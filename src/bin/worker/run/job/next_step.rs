//! Prints how to continue a stopped job, for `worker status` and `worker jobs`.

use super::broker::{Broker, admin_config};
use super::figures::{Figures, State};
use super::store::Job;
use crate::admin;
use work_queue::amqp::connector::Connector;
use work_queue::output::Report;

/// Says why `job` has stopped and how to continue it, unless it is running or has ended.
pub(super) fn note(job: &Job, figures: Figures, has_queue: bool, broker: &Broker, report: &Report) {
    let name = &job.name;
    let text = match (figures.state, &job.record.stop_reason) {
        _ if job.record.end.is_some() || report.is_json() => return,
        (State::Running | State::Done, _) => return,
        (State::Failed, _) => format!("job {name} has failed inputs; to run them again:"),
        (_, Some(reason)) => format!("job {name} has stopped, because {reason}; to continue:"),
        (_, None) => format!("job {name} has stopped; to continue:"),
    };
    let is_gone = figures.state == State::Failed && figures.dead == 0;
    let needs_list = is_gone || !has_queue || figures.state == State::Incomplete;
    let line = broker.next_line(job, needs_list);
    report.note(&text);
    report.line_on_stderr(&format!("  {line}"));
    if let Some(placeholder) = ["<INPUTS>", "<LIST>"]
        .into_iter()
        .find(|it| line.contains(it))
    {
        report.note(&format!(
            "replace {placeholder} with the job's whole list, which the job does not keep"
        ));
    }
}

/// Prints how many inputs of `job` are waiting for a retry, because the table of `worker jobs` has no column for that.
pub(super) fn note_retries(
    job: &Job,
    figures: Figures,
    broker: &Broker,
    connector: &Connector,
    report: &Report,
) {
    let is_wanted = figures.left > 0 && !report.is_json() && !report.is_quiet();
    let Some(Ok(config)) = is_wanted.then(|| admin_config(connector, &job.name)) else {
        return;
    };
    let lists = (job.record.queues.later_lists > 0).then(|| job.record.batches());
    if let count @ 1.. = admin::awaiting_retry(&config, lists).min(figures.left) {
        let hint = broker.job_hint("history list --failed", &job.name);
        admin::note_awaiting_retry(count, "input", &hint, report);
    }
}
