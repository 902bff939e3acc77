//! The command line of `worker`.

mod command;
mod failures;
mod work;

use crate::admin::management::{Address, Management};
use crate::admin::{Action, AdminCommand, AdminFlags, Config, Refresh};
use crate::amqp::connector::RetryFor;
use crate::base::{Fault, WhenInterrupted};
use crate::cli::{CommandLine, Common, GivenOption};
use crate::launch::broker::BrokerArgs;
use crate::launch::remote::{self, Host};
use clap::{Parser, Subcommand, ValueHint};
pub use command::CommandArgs;
use std::time::Duration;
pub use work::WorkArgs;

const USAGE: &str = "worker [OPTIONS] [-- COMMAND [ARG]...]
       worker SUBCOMMAND [OPTIONS]";

/// The default of `--retry-for` in administrative commands, for which a person is usually waiting.
const ADMIN_RETRY_FOR: RetryFor = RetryFor::AtMost(Duration::from_secs(10));

/// Run a command for each task in a durable queue
///
/// Any number of workers can share a queue. Tasks go to workers with a free slot, and only short
/// tasks are prefetched. A task is acknowledged after its command has finished, so it is
/// redelivered if its worker dies.
///
/// COMMAND runs without a shell. The task's body replaces each `{}` in its arguments; if there is no
/// placeholder, the body is on stdin. Without COMMAND, the worker simulates work, one second per
/// dot in the body, and the tasks leave the queue.
#[derive(Debug, Parser)]
#[command(name = "worker", version, max_term_width = 100, override_usage = USAGE)]
#[command(
    disable_help_subcommand = true,
    subcommand_help_heading = "Subcommands"
)]
pub struct WorkerArgs {
    #[command(subcommand)]
    subcommand: Option<WorkerCommand>,

    #[command(flatten)]
    pub(super) command: CommandArgs,

    #[command(flatten, next_help_heading = None)]
    pub(super) work: WorkArgs,

    /// Run this worker on each of HOSTS through ssh, as in `node1,8/node2`
    ///
    /// HOSTS are separated by commas, and the option may be repeated. `8/node2` gives that host eight
    /// slots, and `:` is this machine. The worker copies itself to each host, and runs there in the
    /// same directory, with the same options and TASK_ variables. A broker on this machine's loopback
    /// address is reached through ssh. A lost host is tried again while the job lasts.
    #[arg(short = 'S', long, value_name = "HOSTS", value_delimiter = ',', conflicts_with = "administers", value_hint = ValueHint::Hostname)]
    sshlogin: Vec<Host>,

    /// With -S: the options for the hosts.
    #[arg(skip)]
    given: Vec<GivenOption>,

    #[command(flatten)]
    admin_flags: AdminFlags,

    /// Retry for DUR, or `forever`, while the broker is unreachable [default: forever]
    ///
    /// For subcommands other than `wait` and `status --watch`, the default is 10s.
    #[arg(long, value_name = "DUR", help_heading = "Broker")]
    pub(super) retry_for: Option<RetryFor>,

    #[command(flatten, next_help_heading = "Broker")]
    pub(super) common: Common,
}

#[derive(Debug, Subcommand)]
enum WorkerCommand {
    #[command(flatten)]
    Admin(AdminCommand),

    /// Start a private RabbitMQ unless it is running, and print its URL
    ///
    /// Use it as `export AMQP_URL=$(worker broker)`. The broker runs as you, listens on loopback, and
    /// outlives the terminal. After a stop or a reboot, the next call brings it back with the same URL
    /// and tasks. RabbitMQ 3.10 or newer must be installed, from apt, conda-forge or Homebrew.
    Broker(BrokerArgs),
}

impl CommandLine for WorkerArgs {
    const COMMON_OPTIONS: &str = "concurrency fields colsep lines json_lines exit_when_empty until_done \
        timeout retries rate log_dir sshlogin url queue quiet";
    const FIRST_EXAMPLES: &str = concat!(
        "  worker -j 4 -- gzip -kf {}             # the task replaces {}; without {}, it is on stdin\n",
        "  worker -- ffmpeg -y -i {} {.}.mp4      # {.} no extension, {/} file name, {//} directory\n",
        "  worker --fields -- cp {file} {folder}  # for JSON tasks, as from `new_task --csv`",
    );
    const GLOBAL_OPTIONS: &[&str] = &[
        "retry-for",
        "dead-letter-queue",
        "retries",
        "backoff",
        "backoff-max",
    ];
    const STANDALONE_SUBCOMMANDS: &[&str] = &["broker"];
    const HELP: &'static str = include_str!("../help.txt");

    fn common(&self) -> &Common {
        &self.common
    }

    fn mistake(&self) -> Option<String> {
        if !self.sshlogin.is_empty() && self.work.has_metrics_socket() {
            let text = "--metrics cannot name a Unix socket with -S, as hosts may share the path";
            return Some(text.to_owned());
        }
        self.work.mistake().or_else(|| self.command.mistake())
    }

    fn keep_options(&mut self, options: impl FnOnce() -> Vec<GivenOption>) {
        if !self.sshlogin.is_empty() {
            self.given = options();
        }
    }

    fn runs_commands(&self) -> bool {
        self.command.is_given()
    }
}

impl WorkerArgs {
    /// The arguments of `worker broker`, if that is the subcommand.
    pub(super) fn broker(&self) -> Option<&BrokerArgs> {
        match &self.subcommand {
            Some(WorkerCommand::Broker(args)) => Some(args),
            _ => None,
        }
    }

    /// The settings for `-S`, if workers are to run on hosts.
    pub(super) fn remote_config(&self) -> Option<remote::Config<'_>> {
        let is_remote = !self.sshlogin.is_empty() && self.command.dry_run.is_none();
        let retry_for = self.retry_for.unwrap_or(RetryFor::Forever);
        is_remote.then(|| remote::Config {
            hosts: &self.sshlogin,
            options: &self.given,
            command: self.command.words(),
            common: &self.common,
            settings: self
                .work
                .remote_settings(self.command.closing_time(), retry_for),
        })
    }

    fn admin_command(&self) -> Option<&AdminCommand> {
        match &self.subcommand {
            Some(WorkerCommand::Admin(command)) => Some(command),
            _ => None,
        }
    }

    /// The administrative command, or `None` if this process is to run tasks.
    pub(super) fn admin_action(&self) -> Option<Action> {
        match self.admin_command() {
            Some(subcommand) => Some(subcommand.clone().into_action()),
            None => self.admin_flags.action(),
        }
    }

    /// The settings for `action`. Reads the password file.
    pub(super) fn admin_config(
        &self,
        action: &Action,
        connection_name: String,
        interrupt: WhenInterrupted,
    ) -> Result<Config, Fault> {
        let address = self.management_address(action)?;
        let scheme = address.as_ref().map(Address::scheme);
        let retry_for = self.retry_for.unwrap_or(match action {
            Action::Wait(_) | Action::Status(Refresh::Watch) => RetryFor::Forever,
            _ => ADMIN_RETRY_FOR,
        });
        let connector = self
            .common
            .connector(connection_name, retry_for, interrupt, scheme)?;
        if matches!(action, Action::Status(_) | Action::Wait(_)) {
            connector.prefer_responsive_node();
        }
        let management = match (address, connector.endpoints.first()) {
            (Some(address), Some(node)) => {
                Some(Management::new(&address, node, &connector.options)?)
            }
            _ => None,
        };
        let queue = self.common.work_queue();
        let dead_letters = self.work.dead_letters(&queue.name)?;
        Ok(Config {
            queue,
            dead_letters,
            retry_delays: self.work.retry_delays(),
            connector,
            management,
        })
    }

    /// The address of the management API, if one is given and `action` uses it.
    fn management_address(&self, action: &Action) -> Result<Option<Address>, Fault> {
        let option = match action {
            Action::StatusLine(_) => self.admin_flags.management.clone(),
            Action::Status(_) | Action::Wait(_) => {
                self.admin_command().and_then(AdminCommand::management)
            }
            _ => return Ok(None),
        };
        let url = option.or_else(|| std::env::var("AMQP_MANAGEMENT_URL").ok());
        let url = url.filter(|url| !url.is_empty());
        url.as_deref().map(Address::parse).transpose()
    }
}
