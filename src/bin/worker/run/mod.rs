//! `worker run` and `worker jobs`: a whole job in one command.
//!
//! This module does what a careful script would: choose a broker and a new queue, send the list, work
//! until the job is done, report, and clean up. The sender and the worker run in this process, from
//! command lines that `line::plan` writes for them.
//!
//! - [`mod@line`]: what the user typed, and the plan that follows from it.
//! - [`job`]: what is stored, and how jobs are found, listed and deleted.
//! - [`session`]: one start or continuation of a job.
//! - [`output`]: stdout, the job log and the summary.

pub mod job;
mod line;
mod output;
mod session;

pub use job::list::list_jobs;
pub use job::lookup::{has_jobs, select_job};
pub use job::prune::forget;
pub use line::args::{JobsArgs, RunArgs};
pub use line::spellings::tip;

use line::spellings;
use session::{resume, start};
use work_queue::base::{ExitCode, Fault, Kind, keep_hangup_ignored};
use work_queue::cli::Common;
use work_queue::output::Report;
use work_queue::queues::QueueName;

/// Starts or resumes a job. `job` is the one that `--job` has selected.
pub fn run(
    args: &RunArgs,
    job: Option<&QueueName>,
    common: &Common,
    report: &mut Report,
) -> anyhow::Result<ExitCode> {
    // Until a job exists, a signal simply ends this process.
    keep_hangup_ignored();
    if spellings::lacks_url(&args.given) {
        return Err(Fault::new(Kind::Config, spellings::UNGROUP_TIP).into());
    }
    match &args.resume {
        None => start::start(args, common, report),
        Some(name) => resume::resume(args, name.as_ref().or(job), common, report),
    }
}
