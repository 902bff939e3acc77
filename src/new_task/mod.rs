//! The `new_task` command. Dependencies point down this list:
//!
//! - `args` parses the command line and converts it to the plain structs of `config`. It also has
//!   the defaults, such as that of `--confirm-timeout`.
//! - `single`, `bulk` and `collect` each run one mode and choose its exit code. `embedded` sends the
//!   list of `worker run`.
//! - `send` connects the components to the event loop of [`crate::publisher`].
//! - The components: `input` yields tasks, `recorder` and `batch_progress` store their outcomes, `results`
//!   prints what workers return, and `reporter` renders messages.

mod args;
mod batch_progress;
mod bounded_line;
mod bulk;
mod collect;
mod config;
mod counts;
mod embedded;
mod halt;
mod hints;
mod input;
pub mod joblog;
mod metrics_file;
mod option_files;
mod recorder;
mod reporter;
mod results;
mod send;
mod sent_log;
mod single;
mod unsent;

pub use args::NewTaskArgs;
pub use counts::ResultCounts;
pub use embedded::List;
pub use halt::{Halt, HaltMode};
pub use input::{CombinedList, Filter, Filtered, Link, ListRecord, Lookahead, ValueSource};

use crate::base::ExitCode;
use crate::output::Report;
use config::Mode;

/// Sends one task or a list, or collects results.
pub fn run(args: &NewTaskArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    args.check_files()?;
    args.warn(report);

    let config = args.config();
    let connection_name = format!("new_task {}", report.worker_id());
    let connector = |when_interrupted| args.connector(connection_name.clone(), when_interrupted);

    let code = match &config.mode {
        Mode::Single(body) => single::run(&config, body, &connector, report),
        Mode::Bulk(files) => bulk::run(&config, files, &connector, report),
        Mode::Collect(name) => collect::run(&config, name, &connector, report),
        Mode::Status(name) => collect::print_status(&config, name, &connector, report),
    }?;
    Ok(code)
}
