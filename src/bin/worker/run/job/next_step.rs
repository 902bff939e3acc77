//! Tells the reader of `worker status` or `worker jobs` how a job that has stopped goes on.

use super::broker::Broker;
use super::store::Job;
use work_queue::base::Fault;
use work_queue::cli::{Common, GivenOption};
use work_queue::output::Report;

/// Says why `job` has stopped and how to continue it, unless it is running or has ended.
pub(super) fn note(job: &Job, has_queue: bool, broker: &Broker, report: &Report) {
    if job.record.end.is_some() || job.is_running() || report.is_json() {
        return;
    }
    let name = &job.name;
    // Earlier releases have recorded neither a source nor a reason.
    let has_failed = job.record.source.is_some();
    report.note(&match &job.record.stop_reason {
        Some(reason) => format!("job {name} has stopped, because {reason}; to continue:"),
        None if has_failed => format!("job {name} has failed inputs; to run them again:"),
        None => format!("job {name} has stopped; to continue:"),
    });
    report.line_on_stderr(&format!("  {}", broker.next_line(job, has_queue)));
}

/// [`note`] for the job of `--job`, which `common` reaches.
pub fn note_next_step(
    job: &Job,
    has_queue: bool,
    common: &Common,
    given: &[GivenOption],
    report: &Report,
) -> Result<(), Fault> {
    let broker = Broker::offline(common, given, report)?;
    if let Some(job) = job.reload()? {
        note(&job, has_queue, &broker, report);
    }
    Ok(())
}
