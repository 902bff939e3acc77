//! `worker broker`. `scripts/check/broker-and-hosts` has the checks of conda-forge's RabbitMQ.

/// Subcommands that name neither a broker nor a queue.
mod bare_subcommands;

/// `worker broker`, with the installed RabbitMQ.
mod commands;

/// A private broker that dies, is stopped or idles, and homes in which it cannot work.
mod care;

/// The directory and the failed starts of `worker broker`, with a fake RabbitMQ.
mod directory;

/// A machine that loses power, or whose only disk is full.
mod disasters;

/// State directories with unusual names, and directories that disappear.
#[cfg(target_os = "linux")]
mod homes;

/// The effective settings of the private broker, on each series.
mod settings;

/// When the private broker reports a failed sync.
#[cfg(target_os = "linux")]
mod syncs;

/// The fixture: a user with a private broker.
pub mod owner;
