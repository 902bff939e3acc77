//! Tells the reader of `worker status` or `worker jobs` how a job that has stopped goes on.

use super::broker::Broker;
use super::counts::{Figures, State};
use super::store::Job;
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
    report.note(&text);
    report.line_on_stderr(&format!("  {}", broker.next_line(job, needs_list)));
}
