//! Runs this executable as a helper process, if it was started as one.

use crate::helper::{self, Role};
use crate::ssh;
use std::io::{self, Write as _};
use std::process::ExitCode;

/// Acts as a helper process if this process was started as one, and returns its exit code.
pub fn run_if_helper() -> Option<ExitCode> {
    let (role, arguments) = Role::of_this_process()?;
    let result = match role {
        Role::Agent => ssh::serve_launcher(),
        Role::Daemon => helper::exec_as_daemon(&arguments),
        Role::Dependent => helper::exec_as_dependent(&arguments),
        Role::Keeper => {
            ssh::keep_connections();
            Ok(())
        }
    };
    let Err(error) = result else {
        return Some(ExitCode::SUCCESS);
    };
    let _ = writeln!(io::stderr(), "{error:#}");
    Some(ExitCode::FAILURE)
}
