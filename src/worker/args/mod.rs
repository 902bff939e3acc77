//! The command line of `worker`.

mod command;
mod work;

use super::admin::AdminArgs;
use crate::amqp::connector::RetryFor;
use crate::cli::{CommandLine, Common};
use clap::Parser;
pub use command::CommandArgs;
pub use work::WorkArgs;

/// The forms of the command line.
const USAGE: &str = "worker [OPTIONS] [-- COMMAND [ARG]...]
       worker [OPTIONS] --status [--watch] [--management URL]
       worker [OPTIONS] --cancel ID... | --cancel-batch BATCH | --empty --yes
       worker [OPTIONS] --list-dead | --replay-dead | --drop-dead --yes [--id ID]";

/// Take tasks from a durable queue, one at a time, and run a command for each
///
/// The next task comes only after the last one is done and acknowledged, so busy workers are spared
/// and idle ones are used. Only short tasks are taken ahead, see --prefetch. COMMAND
/// runs without a shell. The task's body replaces every `{}` in its arguments; without any, it is on stdin.
/// Without COMMAND, the worker only pretends to work: one second for each dot in the body.
#[derive(Debug, Parser)]
#[command(name = "worker", version, max_term_width = 100, override_usage = USAGE)]
pub struct WorkerArgs {
    #[command(flatten)]
    pub(super) command: CommandArgs,

    #[command(flatten, next_help_heading = None)]
    pub(super) work: WorkArgs,

    #[command(flatten, next_help_heading = "Administration")]
    pub(super) admin: AdminArgs,

    /// Keep trying for DUR, or `forever`, while the broker cannot be reached [default: forever]
    ///
    /// With the options of Administration the default is 10s.
    #[arg(long, value_name = "DUR", help_heading = "Broker")]
    pub(super) retry_for: Option<RetryFor>,

    #[command(flatten, next_help_heading = "Broker")]
    pub(super) common: Common,
}

impl CommandLine for WorkerArgs {
    const COMMON_OPTIONS: &str = "command concurrency lines exit_when_empty timeout retries fail \
        status list_dead replay_dead url password_file queue";
    const HELP: &'static str = include_str!("../help.txt");

    fn common(&self) -> &Common {
        &self.common
    }

    fn mistake(&self) -> Option<String> {
        self.work.mistake().or_else(|| self.command.mistake())
    }

    fn runs_commands(&self) -> bool {
        self.command.is_given() && !self.admin.is_any()
    }
}
