//! `worker broker` and `worker -S`. `scripts/check-launch` has the slow checks, and those of conda-forge's RabbitMQ.

/// Subcommands that name neither a broker nor a queue.
mod bare_subcommands;

/// `worker broker`, with the installed RabbitMQ.
mod broker;

/// A private broker that dies, is stopped or idles, and homes in which it cannot work.
mod broker_care;

/// The directory and the failed starts of `worker broker`, with a fake RabbitMQ.
mod broker_directory;

/// The effective settings of the private broker, on each series.
mod broker_settings;

/// What `-S` accepts and refuses before it connects.
mod command_line;

/// What a job exits with after losses, and whatever its commands print.
mod exit_codes;

/// Hosts that cannot be started, are lost or hang, and a launcher that is stopped.
mod failures;

/// The fixture: hosts with a real sshd.
mod hosts;

/// Hosts that join a job, leave it and come back, and the files that they make.
mod growing;

/// What runs on the hosts, and how its output arrives.
mod jobs;

/// The fixture: a user with a private broker.
pub mod owner;

/// Links that fall silent, and a launcher that is suspended.
mod silence;

/// Logins, host files and settings as people have them.
mod sites;

use crate::env;
use std::process::Command;

/// Installs RabbitMQ if it is missing. The shared broker may be a container or run elsewhere.
pub fn require_rabbitmq() {
    let mut setup = Command::new(env::root().join("scripts/setup"));
    let output = setup.arg("broker").env_remove("AMQP_URL").output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
