//! The options of a job as typed values. This is the only place where a job's words are parsed, whether they come from
//! the line or from a record.

use super::options::RunOptions;
use crate::consume::{BrokerArgs, WorkerArgs};
use clap::Parser;
use clap::builder::Resettable::Reset;
use std::ffi::{OsStr, OsString};
use std::num::NonZeroU32;
use std::path::PathBuf;
use work_queue::new_task::ListArgs;
use wq_base::{Fault, Kind};
use wq_job::record::work::Work;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::{Scope, within};
use wq_queue::queues::QueueName;

/// The exit codes with which a shell reports a program that is unusable or missing.
const NO_PROGRAM_CODES: [u8; 2] = [126, 127];

#[derive(Parser)]
#[command(name = "worker", no_binary_name = true)]
// A job always has a list, even if no option names it.
#[command(mut_arg("group", |arg| arg.requires(Reset).conflicts_with(Reset)), mut_arg("keep_empty", |arg| arg.requires(Reset)))]
// `-X` belongs to the run.
#[command(mut_arg("xargs", |arg| arg.short(None)))]
pub struct JobArgs {
    #[command(flatten)]
    pub list: ListArgs,

    #[command(flatten)]
    pub run: RunOptions,

    #[command(flatten)]
    pub worker: WorkerArgs,

    /// Whether the inputs of the list end with NUL. The worker's `-0` is about `--lines`.
    #[arg(skip)]
    pub has_nul_list: bool,

    /// Whether the user has left it to the defaults what happens to a failed input.
    #[arg(skip)]
    pub has_default_retries: bool,
}

impl JobArgs {
    /// Parses the words of `work`, and the options for the list among those that are `given`. Fails with a usage error.
    pub fn parse(work: &Work, given: &[GivenOption]) -> Result<Self, String> {
        let mut options = within(given, &[Scope::List]);
        let has_nul_list = Name::Null.is_in(&options);
        Name::Null.remove_from(&mut options);
        options.extend(within(&work.options, &Scope::RECORDED));

        // Many options require a command. A missing command later becomes the placeholder for the input.
        let no_command = [OsString::new()];
        let command = if work.command.is_empty() {
            &no_command[..]
        } else {
            &work.command
        };

        let mut words: Vec<&OsStr> = options.iter().map(|option| &*option.word).collect();
        words.push("--".as_ref());
        words.extend(command.iter().map(OsString::as_os_str));

        Ok(Self {
            has_nul_list,
            has_default_retries: !work.has(Name::Retries) && !work.has(Name::OnFailure),
            ..Self::try_parse_from(words).map_err(|error| one_line(&error))?
        })
    }

    /// Parses and checks the words of a job that gets no list in this call.
    pub fn of_record(work: &Work) -> Result<Self, Fault> {
        let args = Self::parse(work, &[]).map_err(unusable)?;
        args.check()?;
        Ok(args)
    }

    /// Returns the value of `-n` if the groups go to the command's stdin.
    pub fn stdin_group(&self) -> Option<NonZeroU32> {
        self.list
            .group
            .filter(|_| !self.worker.command.takes_groups())
    }

    /// Completes the options of the workers that do `work` on `queue`, and reach it as `broker` says.
    pub fn prepare_workers(
        &mut self,
        work: &Work,
        broker: &BrokerArgs,
        queue: &QueueName,
    ) -> Result<(), Fault> {
        self.connect_workers(work, broker, queue);
        for variable in work.function_variables() {
            self.worker.add_variable(&variable);
        }

        // A job with hosts does retry a task whose program is missing, because another host may have the program.
        if work.runs_in_shell() && !work.has_hosts() {
            self.worker.add_fatal_exits(&NO_PROGRAM_CODES);
        }

        self.set_defaults(work)
    }

    /// Like [`Self::prepare_workers`], for workers on this machine that run their commands in `directory`. They inherit
    /// all shell functions, and retry a task whose program is missing, because a host of the job may have the program.
    pub fn prepare_workers_in(
        &mut self,
        directory: PathBuf,
        work: &Work,
        broker: &BrokerArgs,
        queue: &QueueName,
    ) -> Result<(), Fault> {
        self.connect_workers(work, broker, queue);
        self.worker.remote.set_workdir(directory);
        self.set_defaults(work)
    }

    fn connect_workers(&mut self, work: &Work, broker: &BrokerArgs, queue: &QueueName) {
        self.worker
            .keep_options(within(&work.options, &Scope::OF_WORKERS));
        self.worker.connect(broker, queue);
    }

    /// Sets the options in which a job's workers differ from a plain worker.
    fn set_defaults(&mut self, work: &Work) -> Result<(), Fault> {
        // With `--halt`, the user wants to learn of a failure early.
        let retries_by_default = work.retries_by_default() && !self.run.may_halt();
        if !retries_by_default && !work.has(Name::Retries) {
            self.worker.set_retries(0);
        }

        self.worker.work_for_job();
        if !work.has(Name::Concurrency) {
            self.worker.use_all_cpus().map_err(unusable)?;
        }
        self.check()
    }

    fn check(&self) -> Result<(), Fault> {
        self.worker.mistake().map(unusable).map_or(Ok(()), Err)
    }
}

/// Whether the command of a stored job gets its input in an argument.
pub fn takes_input_as_argument(work: &Work) -> bool {
    JobArgs::parse(work, &[]).is_ok_and(|args| args.worker.command.has_input_as_argument())
}

fn unusable(text: String) -> Fault {
    Fault::new(Kind::Config, text)
}

/// The first paragraph of clap's message, on one line and without the `error:` prefix.
fn one_line(error: &clap::Error) -> String {
    let text = error.render().to_string();
    let message = text.split("\n\n").next().unwrap_or_default();
    let words: Vec<_> = message
        .trim_start_matches("error: ")
        .split_whitespace()
        .collect();
    words.join(" ")
}
