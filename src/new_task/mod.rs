//! The command line of `new_task`. It is in the library because `worker` needs it too: `worker run` accepts the
//! options for lists, and on a host of `-S` the copy of `worker` also acts as `new_task`.

mod args;

pub use args::{ListArgs, NewTaskArgs};

use wq_base::ExitCode;
use wq_base::output::Report;

/// Sends one task or a list, or collects results.
pub fn run(args: &NewTaskArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    args.check_files()?;
    args.warn(report);

    let config = args.config();
    let connection_name = format!("new_task {}", report.worker_id());
    let connector = |when_interrupted| args.connector(connection_name.clone(), when_interrupted);

    Ok(wq_sender::run(&config, &connector, report)?)
}
