//! The typed options with which a call works on a job.

use super::options::RunOptions;
use crate::consume::WorkerArgs;
use clap::Args;
use std::path::PathBuf;
use work_queue::cli::{Common, parse_options};
use wq_amqp::connector::RetryFor;
use wq_base::{Fault, Kind};
use wq_job::record::work::Work;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_queue::queues::QueueName;

/// The exit codes with which a shell reports a program that is unusable or missing.
const NO_PROGRAM_CODES: [u8; 2] = [126, 127];

/// The options of this call that concern the connection and logging.
#[derive(Args)]
pub struct BrokerOptions {
    #[arg(long, value_name = "DUR")]
    pub retry_for: Option<RetryFor>,

    #[command(flatten)]
    pub common: Common,

    /// These options as the user typed them, for the job's workers.
    #[arg(skip)]
    given: Vec<GivenOption>,
}

impl BrokerOptions {
    /// Picks these options from the `given` options. `url` replaces any `--url` among them.
    pub fn new(given: &[GivenOption], url: &str) -> Result<Self, Fault> {
        let given = within(given, &[Scope::Credentials, Scope::Call]);
        let mut options: Self = parse_options(&given, &[]).map_err(unusable)?;

        options.common.set_url(url);
        options.given = given;
        Ok(options)
    }
}

/// The options of a job, parsed once from the words of its record and of this call.
pub struct CallOptions {
    pub worker: WorkerArgs,
    pub run: RunOptions,
    /// Whether the user has left it to the defaults what happens to a failed input.
    pub has_default_retries: bool,
}

impl CallOptions {
    /// Returns the options for workers that do `work` on `queue`. The `broker_options` say how they connect.
    pub fn new(
        work: &Work,
        broker_options: &BrokerOptions,
        queue: &QueueName,
    ) -> Result<Self, Fault> {
        let mut options = Self::parse(work, &broker_options.given).map_err(unusable)?;
        options.worker.set_url(&broker_options.common.url());
        for variable in work.function_variables() {
            options.worker.add_variable(&variable);
        }
        options.worker.set_queue(queue);

        // A job with hosts does retry a task whose program is missing, because another host may have the program.
        if work.runs_in_shell() && !work.has_hosts() {
            options.worker.add_fatal_exits(&NO_PROGRAM_CODES);
        }

        options.with_defaults(work).map_err(unusable)
    }

    /// Like [`Self::new`], for workers on this machine that run their commands in `directory`. They inherit all shell
    /// functions, and retry a task whose program is missing, because a host of the job may have the program.
    pub fn in_directory(
        work: &Work,
        broker_options: &BrokerOptions,
        queue: &QueueName,
        directory: PathBuf,
    ) -> Result<Self, Fault> {
        let mut options = Self::parse(work, &broker_options.given).map_err(unusable)?;
        options.worker.set_url(&broker_options.common.url());
        options.worker.set_queue(queue);
        options.worker.remote.set_workdir(directory);

        options.with_defaults(work).map_err(unusable)
    }

    /// Returns only the options that `work` has itself, which do not suffice to start a worker. Fails with a usage
    /// error.
    pub fn recorded(work: &Work) -> Result<Self, String> {
        Self::parse(work, &[])?.checked()
    }

    fn parse(work: &Work, of_call: &[GivenOption]) -> Result<Self, String> {
        let run = RunOptions::parse(&within(&work.options, &[Scope::Run]))?;

        let mut words = within(&work.options, &Scope::OF_WORKERS);
        words.extend_from_slice(of_call);
        let mut worker: WorkerArgs = parse_options(&words, &work.command)?;
        worker.keep_options(words);

        Ok(Self {
            worker,
            run,
            has_default_retries: !work.has(Name::Retries) && !work.has(Name::OnFailure),
        })
    }

    /// Sets the options in which a job's workers differ from a plain worker. Fails with a usage error.
    fn with_defaults(mut self, work: &Work) -> Result<Self, String> {
        // With `--halt`, the user wants to learn of a failure early.
        let retries_by_default = work.retries_by_default() && !self.run.may_halt();
        if !retries_by_default && !work.has(Name::Retries) {
            self.worker.set_retries(0);
        }
        self.worker.work_for_job();
        if !work.has(Name::Concurrency) {
            self.worker.use_all_cpus()?;
        }

        self.checked()
    }

    fn checked(self) -> Result<Self, String> {
        self.worker.mistake().map_or(Ok(self), Err)
    }
}

fn unusable(text: String) -> Fault {
    Fault::new(Kind::Config, text)
}
