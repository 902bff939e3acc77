//! The options of a worker that runs tasks.

mod command;
mod failures;
mod job;
mod launch;
mod remote;
mod work;

use clap::Args;
pub use command::{CHANGED_ACTIONS, CommandArgs};
pub use job::BrokerArgs;
pub use remote::HOST_LIST_TIP;
use remote::RemoteArgs;
pub use work::WorkArgs;
use work_queue::cli::Common;
use wq_amqp::connector::RetryFor;
use wq_base::Fault;
use wq_base::output::Report;
use wq_observer::observe::JobQueues;
use wq_options::GivenOption;
use wq_slots::sink::Hosted;

#[derive(Args, Debug)]
pub struct WorkerArgs {
    #[command(flatten)]
    pub command: CommandArgs,

    #[command(flatten, next_help_heading = None)]
    pub(super) work: WorkArgs,

    #[command(flatten, next_help_heading = None)]
    pub remote: RemoteArgs,

    /// What `-S` tells the worker that it starts
    #[arg(long = "internal-hosted", hide = true)]
    pub(super) hosted: Option<Hosted>,

    /// With -S: the options for the hosts.
    #[arg(skip)]
    given: Vec<GivenOption>,

    /// Retry for DUR, or `forever`, while the broker is unreachable [default: forever]
    ///
    /// For subcommands other than `run`, `wait` and `status --watch`, the default is 10s.
    #[arg(long, value_name = "DUR", help_heading = "Broker")]
    pub retry_for: Option<RetryFor>,

    #[command(flatten, next_help_heading = "Broker")]
    pub common: Common,
}

impl WorkerArgs {
    /// Returns a usage error that clap cannot detect, if these options have such an error.
    pub fn mistake(&self) -> Option<String> {
        if self.has_hosts() && self.work.has_metrics_socket() {
            let text = "--metrics cannot name a Unix socket with -S, as hosts may share the path";
            return Some(text.to_owned());
        }

        self.work.mistake().or_else(|| self.command.mistake())
    }

    /// Stores the options as the user typed them, so that they can be passed on to the workers on the SSH hosts.
    pub fn keep_options(&mut self, options: Vec<GivenOption>) {
        self.given = options;
    }

    /// Warns if `TASK_HISTORY` has an unknown value, unless the worker records history anyway.
    pub(super) fn check_history_variable(&self, report: &Report) {
        if !self.work.needs_history {
            self.common.check_history_variable(report);
        }
    }

    /// Whether the launcher starts the workers. It does so for the hosts of `-S`, and for a worker on this machine that
    /// is added to a job with `--transfer`.
    pub fn has_hosts(&self) -> bool {
        self.remote.has_hosts() || self.transfers()
    }

    /// Whether this process serves the files of `--transfer`. A worker on a host has the option too, and fetches them.
    pub fn transfers(&self) -> bool {
        self.command.transfer && self.hosted.is_none()
    }

    /// Fails if the command is to run on this machine, and its program is missing.
    pub fn check_program(&self) -> Result<(), Fault> {
        if self.has_hosts() {
            return Ok(());
        }
        self.command.check_program()
    }

    /// Whether `--pass-url` gives commands the broker's URL, so that they can send tasks.
    pub fn passes_url(&self) -> bool {
        self.command.pass_url
    }

    pub fn slots(&self) -> usize {
        self.work.concurrency.get().into()
    }

    pub fn retries(&self) -> u32 {
        self.work.failures.retries
    }

    pub fn has_command(&self) -> bool {
        self.command.is_given()
    }

    /// Returns what identifies the queues of a job: the work queue that `common` names, plus the dead-letter queue and
    /// the retry delays that these options select.
    pub fn job_queues(&self, common: &Common) -> Result<JobQueues, Fault> {
        let work = common.work_queue().name;
        Ok(JobQueues {
            dead_letters: self.work.dead_letters(&work)?,
            retry_delays: self.work.retry_delays(),
            work,
        })
    }
}
