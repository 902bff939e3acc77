//! The entry point of the `worker` command, which dispatches a command line to a subcommand or to the worker itself.

mod admin_args;
mod administer;
mod args;
mod broker_args;
mod guesses;
mod help_subcommand;
mod helpers;
mod likely_job;

pub use args::EntryArgs;
pub use helpers::run_if_helper;

use crate::consume::{WorkerArgs, refusals};
use crate::{consume, run};
use administer::administer;
use args::WorkerCommand;
use std::env;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use work_queue::{cli, new_task};
use wq_admin::{Config, ProgressDisplay};
use wq_amqp::connector::RetryFor;
use wq_base::output::Report;
use wq_base::{ExitCode, inherited, interrupt_handle, keep_hangup_ignored};

/// Acts as `new_task` if this process was started under that name, and returns its exit code. This way, `worker -S` has
/// to copy only one executable to a remote host.
pub fn run_if_new_task() -> Option<std::process::ExitCode> {
    let name = PathBuf::from(env::args_os().next()?);
    if !name.ends_with("new_task") {
        return None;
    }
    Some(cli::main(new_task::run))
}

/// Runs a subcommand, or a worker.
pub fn run(args: &EntryArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    inherited::keep_exit_statuses();
    let may_keep_state = args.subcommand.is_some() || args.job.is_some();
    if may_keep_state {
        inherited::keep_owner_access();
    }

    match &args.subcommand {
        Some(WorkerCommand::Run(run)) => run::run(run, &args.worker.common, report),
        Some(WorkerCommand::Admin(subcommand)) => {
            administer(subcommand.clone().into_action(), args, report)
        }
        Some(WorkerCommand::Jobs(jobs_args)) => {
            let common = &args.worker.common;
            let Some(name) = &args.job else {
                return run::list_jobs(jobs_args, None, common, args.call(), report);
            };
            let (job, _, job_common) = run::locate_job(name, common, &args.given, report)?;
            run::list_jobs(jobs_args, Some(&job.name), &job_common, args.call(), report)
        }
        Some(WorkerCommand::Broker(args)) => wq_private_broker::run(args.action(), report),
        // Without a subcommand, this process is a worker.
        None => {
            if let Some(name) = &args.job {
                refusals::check_options(&args.given)?;
                return run::join(name, args.call(), &args.worker.common, report);
            }
            refusals::check_worker(&args.worker, &args.given)?;
            let _progress = progress_of_hosts(&args.worker, report);
            consume::run(&args.worker, report)
        }
    }
}

/// Starts the progress display for `-S`, whose remote workers cannot show their own progress. Returns `None` if the
/// options are invalid, because that error is reported when the remote workers are started.
fn progress_of_hosts(args: &WorkerArgs, report: &Report) -> Option<ProgressDisplay> {
    if !args.has_hosts() || !io::stderr().is_terminal() {
        return None;
    }

    keep_hangup_ignored();
    let (_handle, interrupt) = interrupt_handle();
    let name = format!("worker {}", report.worker_id());
    let connector = args
        .common
        .connector(name, RetryFor::Forever, interrupt, None);

    let config = Config::new(
        args.common.work_queue(),
        args.job_queues(&args.common).ok()?,
        connector.ok()?,
        None,
    );
    ProgressDisplay::start(config.ok()?, true, report)
}
