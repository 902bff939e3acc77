//! The command line of both binaries: shared options, parsing, help, completions and manual pages.
//!
//! `common` has the shared options and their defaults. `arguments` hides passwords from `ps`.

mod arguments;
mod artifact;
mod choices;
mod common;
mod definition;
mod generate;
mod home;
mod manual;
mod parse;
mod tab_completion;

pub use artifact::Generate;
pub use choices::Choices;
pub use common::{Common, QUEUE_TYPES};
pub use definition::CommandLine;
pub use home::{home_correction, literal_home};
pub use wq_base::without_password;
pub use wq_options::GivenOption;

use anyhow::Result;
use arguments::secrets;
use std::process::ExitCode as ProcessExitCode;
use wq_amqp::silence_client_panics;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault, inherited, is_pid_1, supervise};

/// Parses the command line, calls `run`, and turns its error into a message and an exit code.
pub fn main<P: CommandLine>(
    run: impl FnOnce(&P, &mut Report) -> Result<ExitCode>,
) -> ProcessExitCode {
    inherited::reset_signal_mask();

    // If an argument contains a password, this first re-executes the process to hide it from `ps`.
    let arguments = arguments::read_and_hide_passwords();
    let (args, note) = parse::parse::<P>(&arguments);

    if args.runs_commands() && is_pid_1() {
        // Act as an init process that reaps orphans, and run the program again as a child. If the child cannot be
        // started, continue in this process.
        if let Ok(code) = supervise(&arguments) {
            return code.into();
        }
    }

    let common = args.common();
    silence_client_panics();
    let mut report = common.report(secrets(&arguments));
    if let Some(note) = note {
        report.note(&note);
    }

    let result = match (common.generate, &common.generate_to) {
        (Some(what), _) => generate::print::<P>(what),
        (None, Some(prefix)) => generate::install::<P>(prefix, &report),
        (None, None) => run(&args, &mut report),
    };

    let code = result.unwrap_or_else(|error| {
        report.error(&error);
        error
            .downcast_ref()
            .map_or(ExitCode::FAILURE, Fault::exit_code)
    });
    code.0.into()
}
