//! The part of `worker`'s command line that selects an administrative command.

mod batch;
mod flags;
mod history_options;
mod since;
mod subcommands;

pub use flags::AdminFlags;
pub use subcommands::AdminCommand;
