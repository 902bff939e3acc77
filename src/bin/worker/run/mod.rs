//! `worker run` and `worker jobs`: a whole job in one command.
//!
//! This module does what a careful script would: choose a broker and a new queue, send the list, work
//! until the job is done, report, and clean up. The sender and the worker run in this process, with
//! the settings of `line::plan`. [`wq_job`] has what a job stores.
//!
//! - [`mod@line`]: what the user typed, and the plan that follows from it.
//! - [`selection`] and [`client`]: the options that lead to a job, and the way to its broker.
//! - [`session`]: one start or continuation of a job.
//! - [`mod@join`]: `worker --job`, a further worker for a running job.
//! - [`jobs`]: `worker jobs`.
//! - [`reporting`]: stdout, the job log and the summary.

mod client;
mod jobs;
mod join;
mod line;
mod reporting;
mod selection;
mod session;

pub use client::{Call, given_url};
pub use jobs::list_jobs;
pub use join::{join, join_mistake};
pub use line::args::{JobsArgs, RunArgs};
pub use line::form::disambiguate;
pub use line::help::describe;
pub use line::spellings::tip;
pub use selection::{locate_job, select_job};

use line::plan::Plan;
use line::request::{Form, RunRequest};
use line::{refusals, spellings};
use session::{long_form, resume, start};
use work_queue::cli::Common;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, Kind, check_room_for_threads, keep_hangup_ignored, terms};

/// The number of threads that `worker run` needs to send its list. Its slots are checked when they start.
const SENDER_THREADS: usize = 16;

/// Starts or resumes a job.
pub fn run(args: &RunArgs, common: &Common, report: &mut Report) -> anyhow::Result<ExitCode> {
    // Until a job has been created or opened, SIGINT and SIGTERM need no handler and simply terminate this process.
    keep_hangup_ignored();
    terms::use_for_job(report);
    wq_job::destination::note_size();

    let request = &RunRequest::new(args);
    let plan = Plan::of_typed_line(request)?;
    if spellings::lacks_url(&args.given) {
        return Err(Fault::new(Kind::Config, spellings::UNGROUP_TIP).into());
    }

    refusals::check_request(request)?;
    if !request.is_dry_run {
        check_room_for_threads(SENDER_THREADS)?;
    }

    match (request.form, plan) {
        (Form::New, Some(plan)) => start::start(request, plan, common, report),
        (Form::Long, plan) => long_form::run(request, plan, common, report),
        _ => resume::resume(request, common, report),
    }
}
