//! The environment of the launcher's child processes.

use std::process::Command;
use wq_base::{CONCEALED, systemd};

/// Removes the variables that may reveal the broker's password, or let `command` pose as this process to systemd.
pub(super) fn withhold_variables(command: &mut Command) {
    command.env_remove("AMQP_URL").env_remove(CONCEALED);
    for name in systemd::VARIABLES {
        command.env_remove(name);
    }
}
