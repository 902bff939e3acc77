//! The part of `worker`'s command line that selects an administrative command.

mod batch;
mod history_options;
mod since;
mod subcommands;

pub use subcommands::AdminCommand;
