//! Starts other programs: RabbitMQ for `worker broker`, and `ssh` for `worker -S`.
//!
//! - [`broker`] finds an installed RabbitMQ, and runs it as the current user.
//! - [`remote`] runs a worker on each host. It relays a worker's output, in which [`work_queue::output::marked`]
//!   identifies the worker's own messages, and asks the broker only about free and lost workers.
//! - `helper` lets both run this executable in another role, and `login` lets them check a broker.

pub mod broker;
mod helper;
mod login;
pub mod remote;

use helper::Role;
use std::io::{self, Write as _};
use std::process::ExitCode;

/// Acts as a helper process if this process was started as one, and returns its exit code.
pub fn run_if_helper() -> Option<ExitCode> {
    let (role, arguments) = Role::of_this_process()?;
    let result = match role {
        Role::Agent => remote::serve_launcher(),
        Role::Daemon => helper::exec_as_daemon(&arguments),
        Role::Dependent => helper::exec_as_dependent(&arguments),
        Role::Keeper => {
            remote::keep_connections();
            Ok(())
        }
    };
    let Err(error) = result else {
        return Some(ExitCode::SUCCESS);
    };
    let _ = writeln!(io::stderr(), "{error:#}");
    Some(ExitCode::FAILURE)
}
