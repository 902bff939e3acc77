//! Runs this executable as one of its own helper processes, if it was started in such a role.

use std::io::{self, Write as _};
use std::process::ExitCode;
use wq_base::helper;
use wq_base::helper::Role;

/// If this process was started as a helper of another `worker` process, performs that role and returns the exit code.
/// Otherwise returns `None`.
pub fn run_if_helper() -> Option<ExitCode> {
    let (role, arguments) = Role::of_this_process()?;
    let result = match role {
        Role::Agent => wq_ssh::serve_launcher(),
        Role::Daemon => helper::exec_as_daemon(&arguments),
        Role::Dependent => helper::exec_as_dependent(&arguments),
        Role::EndScript => wq_slots::end_script(),
        Role::Keeper => {
            wq_ssh::keep_connections();
            Ok(())
        }
    };

    let Err(error) = result else {
        return Some(ExitCode::SUCCESS);
    };
    let _ = writeln!(io::stderr(), "{error:#}");
    Some(ExitCode::FAILURE)
}
