//! `worker run` and `worker jobs`: a whole job in one command.
//!
//! This module does what a careful script would: choose a broker and a new queue, send the list, work
//! until the job is done, report, and clean up. The sender and the worker run in this process, from
//! command lines that `plan` writes for them.
//!
//! - `args` has the command lines, `spellings` adds those of GNU parallel, and each option has a `scope`.
//! - `plan` follows from the `inputs` and the `command`, and a `dry_run` prints it. `habits` has the advice
//!   for what is refused, and `doubts` the warnings for what may surprise.
//! - `broker` chooses the broker, and its `store` keeps a `record` and a [`ledger`] per job. The ledger
//!   decides what is done; `sink` carries that out on `stdout` and in the `joblog`, and `others` adds the
//!   history's outcomes.
//! - `start` and `resume`, after its `choice` of a job and any `relocation`, each prepare a `session`, in which
//!   `sending` and the worker run. Its `conclusion` draws the `figures`, chooses the exit code, and prints a `summary`.
//! - `options` has what only a run offers: `halting`, tags and live output. `failures` lists failed inputs.
//! - `prune` deletes old jobs that are done, `delete` those that the user asks for, and `jobs` lists the others.
//!   `lookup` finds the job of `--job`.

mod args;
mod broker;
mod choice;
mod command;
mod conclusion;
mod delete;
mod doubts;
mod dry_run;
mod failures;
mod figures;
mod habits;
mod halting;
mod inputs;
mod joblog;
mod jobs;
pub mod ledger;
mod lookup;
mod options;
mod others;
mod plan;
mod prune;
mod record;
mod relocation;
mod resume;
mod scope;
mod sending;
mod session;
mod signals;
mod sink;
mod spellings;
mod start;
mod stdout;
mod store;
mod summary;

pub use args::{JobsArgs, RunArgs};
pub use jobs::list_jobs;
pub use lookup::{has_jobs, select_job};
pub use prune::forget;
pub use spellings::tip;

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
