//! The command line of `worker broker`.

use clap::{Args, Subcommand};
use wq_private_broker::{Action, IdleStop, Listen};

/// The arguments of `worker broker`.
#[derive(Args, Clone, Debug)]
#[command(
    subcommand_value_name = "SUBCOMMAND",
    subcommand_help_heading = "Subcommands"
)]
pub struct BrokerArgs {
    #[command(subcommand)]
    command: Option<BrokerCommand>,

    /// Also listen on ADDRESS, unencrypted, for workers that are not started by -S
    ///
    /// ADDRESS is a name or an IP address of this machine, optionally with `:PORT`; `0.0.0.0` means all addresses.
    /// The setting is remembered; `--listen 127.0.0.1` undoes it.
    #[arg(long, value_name = "ADDRESS")]
    listen: Option<Listen>,

    /// Set the idle time after which a broker that `worker run` has started stops itself [default: 1h]
    ///
    /// Such a broker stops once no client has been connected for DUR. DUR may be `never`. The setting is
    /// remembered. With this option, `worker broker` only stores the setting: it starts no broker and prints no
    /// URL.
    ///
    /// If you call `worker broker` without this option, DUR no longer applies to the running broker. That broker
    /// runs until `worker broker stop`, even if `worker run` has started it.
    #[arg(long, value_name = "DUR", conflicts_with = "listen")]
    idle_stop: Option<IdleStop>,
}

#[derive(Clone, Debug, Subcommand)]
enum BrokerCommand {
    /// Stop the private broker; it keeps its URL and tasks
    Stop,
    /// Show the private broker's state, version, directory and size; exit with 69 if it is not running
    Status,
}

impl BrokerArgs {
    pub fn action(&self) -> Action {
        match (&self.command, self.idle_stop) {
            (Some(BrokerCommand::Stop), _) => Action::Stop,
            (Some(BrokerCommand::Status), _) => Action::Status,
            (None, Some(idle_stop)) => Action::SetIdleStop(idle_stop),
            (None, None) => Action::Start(self.listen.clone()),
        }
    }
}
