//! The command line of `worker`: the options of a worker, or a subcommand.

use super::admin_args::AdminCommand;
use super::broker_args::BrokerArgs;
use super::{guesses, help_subcommand};
use crate::consume::{HOST_LIST_TIP, WorkerArgs};
use crate::run::{self, Call, JobsArgs, RunArgs};
use clap::builder::Resettable;
use clap::{Command, CommandFactory as _, Parser, Subcommand};
use std::ffi::OsString;
use work_queue::cli::{CommandLine, Common};
use wq_job::lookup::is_job;
use wq_options::GivenOption;
use wq_queue::queues::QueueName;

const USAGE: &str = "worker [OPTIONS] [-- COMMAND [ARG]...]
       worker SUBCOMMAND [OPTIONS]";

const TRANSFER_NEEDS_LIST: &str = "--transfer works only with `worker run`, because anyone who can send a task to a \
    queue could otherwise name your files";

/// Run a command for each task in a durable queue; with no command, simulate work
///
/// Any number of workers can share a queue on the broker, which is the RabbitMQ server. A worker has one or more
/// slots (-j), and each slot runs one task at a time. Tasks go to workers with a free slot; only short tasks are
/// prefetched, that is, reserved in advance. A task stays in the broker until its command has finished, so the task
/// is delivered again if its worker dies.
///
/// COMMAND runs without a shell. A task's body is the data that was sent, such as a file name. The body replaces
/// each `{}` in COMMAND's arguments; if there is no placeholder, COMMAND gets the body on stdin. Without COMMAND,
/// the worker only simulates work, one second per dot in the body, but still removes the tasks from the queue.
#[derive(Debug, Parser)]
#[command(name = "worker", version, max_term_width = 100, override_usage = USAGE)]
#[command(mut_group("what_to_run", |group| group.arg("job")))]
// `--output` normally requires a command, but let clap accept it with `--job` too. `job_mistake` then refuses that
// combination with a clearer error than clap's: that a job's `--output` cannot change.
#[command(mut_arg("output", |arg| arg.requires(Resettable::Reset).requires("what_to_run")))]
#[command(
    disable_help_subcommand = true,
    subcommand_help_heading = "Subcommands"
)]
pub struct EntryArgs {
    #[command(subcommand)]
    pub(super) subcommand: Option<WorkerCommand>,

    #[command(flatten)]
    pub(super) worker: WorkerArgs,

    /// Select a job of `worker run`; `last` is this directory's latest job
    ///
    /// Without a subcommand, this worker joins the job: it runs the job's command, with the job's directory and
    /// options, until the job is done. With -S, the hosts join the job instead. A subcommand acts on the job's
    /// queue. If the job is not on the private broker (see `worker broker`), also give the URL of its broker.
    #[arg(long, value_name = "NAME", help_heading = "Queue")]
    pub(super) job: Option<QueueName>,

    /// The options of this call.
    #[arg(skip)]
    pub(super) given: Vec<GivenOption>,
}

#[derive(Debug, Subcommand)]
pub(super) enum WorkerCommand {
    /// Run a command for each input of a list, as a job that can be resumed
    ///
    /// The input replaces `{}` or another placeholder. If COMMAND has no placeholder, the input is appended as the
    /// last argument. A command line that you quote as one word runs in a shell. Stdout has only the output of the
    /// commands. The exit code is 0 if every input has succeeded, 1 if some inputs have failed, and 75 if the job
    /// is unfinished.
    Run(RunArgs),

    /// List the jobs of `worker run`
    ///
    /// Failed, outdated, unfinished and running jobs come first. With `--job NAME`, the job's command is never cut.
    ///
    /// Without a URL, lists the jobs on the private broker (see `worker broker`), and also that broker's work
    /// queues that belong to no job.
    Jobs(JobsArgs),

    #[command(flatten)]
    Admin(AdminCommand),

    /// Start a private RabbitMQ unless it is running, and print its URL
    ///
    /// Use it as `export AMQP_URL=$(worker broker)`. The broker runs under your account, listens on the loopback
    /// address, and keeps running after you close the terminal. After a stop or a reboot, the next `worker broker`
    /// starts the broker again with the same URL and tasks. RabbitMQ 3.10 or newer must be installed, from apt,
    /// conda-forge or Homebrew.
    Broker(BrokerArgs),
}

impl CommandLine for EntryArgs {
    const COMMON_OPTIONS: &str = "concurrency fields prefetch exit_when_empty until_done timeout retries sshlogin url queue quiet";
    const RARE_SUBCOMMANDS: &[&str] =
        &["concurrency", "stop", "cancel", "history", "logs", "purge"];
    const FIRST_EXAMPLES: &str = concat!(
        "  worker                                 # sleep 1s per dot, then acknowledge\n",
        "  worker --prefetch 0                    # round robin instead of fair dispatch\n",
        "  worker -j 4 -- gzip -kf {}             # without {}, the task goes to stdin\n",
        "  worker -- ffmpeg -y -i {} {.}.mp4      # {.} no extension, {/} name, {//} dir\n",
        "  worker --fields -- cp {file} {folder}  # for the tasks of `new_task --csv`\n",
        "  worker run gzip -kf ::: *.log          # a whole job; see `worker run -h`",
    );
    const GLOBAL_OPTIONS: &[&str] = &[
        "job",
        "retry-for",
        "dead-letter-queue",
        "retries",
        "backoff",
        "backoff-max",
    ];
    const STANDALONE_SUBCOMMANDS: &[&str] = &["broker", "run"];
    const HELP: &'static str = include_str!("help.txt");

    fn common(&self) -> &Common {
        &self.worker.common
    }

    fn describe(command: Command) -> Command {
        let url = command.get_arguments().find(|arg| arg.get_id() == "url");
        let private_url = url.cloned().map(|arg| {
            arg.help("URL of the broker [default: the private broker]")
                .long_help(None)
                .help_heading(None)
        });

        command.mut_subcommands(|subcommand| match subcommand.get_name() {
            "run" => run::describe(subcommand),
            "jobs" => subcommand.args(private_url.clone()),
            _ => subcommand,
        })
    }

    fn disambiguate(
        arguments: &[OsString],
        mut parse: impl FnMut(&[OsString]) -> Result<Self, clap::Error>,
    ) -> Result<Vec<OsString>, String> {
        if help_subcommand::is_called(arguments) {
            return help_subcommand::rewrite(arguments, &Self::command());
        }

        run::disambiguate(arguments, is_job, |words| {
            match parse(words).map(|args| args.subcommand) {
                Ok(Some(WorkerCommand::Run(args))) => Ok(args),
                other => Err(other.is_err_and(|error| error.use_stderr())),
            }
        })
    }

    fn mistake(&self) -> Option<String> {
        self.job_mistake().or_else(|| match &self.subcommand {
            Some(WorkerCommand::Run(args)) => args.mistake(),
            _ if self.worker.transfers() && self.job.is_none() => {
                Some(TRANSFER_NEEDS_LIST.to_owned())
            }
            _ => self.worker.mistake(),
        })
    }

    /// Returns advice on what to write instead of `word`, which clap did not expect among `arguments`.
    fn tip(word: &str, subcommand: Option<&str>, arguments: &[OsString]) -> Option<String> {
        let names_job = || word == "last" || word.parse().is_ok_and(|name| is_job(&name));

        match subcommand {
            Some("run") => run::tip(word, arguments).map(str::to_owned),
            // clap would suggest the similar `--job`, but a user who writes `--jobs` wants `-j`.
            None if word == "--jobs" => Some("for N tasks at once, write -j N".to_owned()),
            None if has_list(arguments) => {
                Some("for a list of inputs, write `worker run` instead of `worker`".to_owned())
            }
            Some("resume") if names_job() => Some(format!(
                "to end a pause, write --job {word}; to continue a job that has stopped: worker run --resume {word}"
            )),
            Some(_) if names_job() => Some(format!("for this job, write --job {word}")),
            _ if is_second_host(word, arguments) => Some(HOST_LIST_TIP.to_owned()),
            _ => guesses::tip(word, subcommand).map(str::to_owned),
        }
    }

    fn keep_options(&mut self, options: impl FnOnce() -> Vec<GivenOption>) {
        let mut given = options();
        // `--job` is resolved before a subcommand or worker runs, so it is not among the options that are passed on.
        given.retain(|option| option.name != "job");
        self.given.clone_from(&given);

        match &mut self.subcommand {
            Some(WorkerCommand::Run(args)) => {
                args.keep_options(given, self.job.clone(), self.worker.retry_for);
            }
            _ => self.worker.keep_options(given),
        }
    }

    fn runs_commands(&self) -> bool {
        let joins = self.job.is_some() && self.subcommand.is_none();
        joins || self.worker.has_command() || matches!(self.subcommand, Some(WorkerCommand::Run(_)))
    }
}

fn has_list(arguments: &[OsString]) -> bool {
    arguments.iter().any(|word| word == ":::" || word == "::::")
}

/// Whether `word` is `HOST2` in `-S HOST1 HOST2 -- COMMAND`. Without the `--`, `word` could be the command instead.
fn is_second_host(word: &str, arguments: &[OsString]) -> bool {
    let Some(separator) = arguments.iter().position(|argument| argument == "--") else {
        return false;
    };

    let follows_first_host = arguments[..separator].windows(3).any(|words| {
        let is_host_option = words[0] == "-S" || words[0] == "--sshlogin";
        is_host_option && words[2] == word
    });
    follows_first_host && !word.starts_with('-')
}

impl EntryArgs {
    /// Returns a usage error if `--job` is combined with a subcommand, an option or a command that it does not suit.
    fn job_mistake(&self) -> Option<String> {
        self.job.as_ref()?;
        let text = match &self.subcommand {
            Some(WorkerCommand::Run(args)) if !args.resumes_unnamed_job() => {
                "`run` takes --job only as in `--resume --job NAME`; to name a new job, use -q NAME; to run N \
                 commands at once, use -j N"
            }
            Some(WorkerCommand::Broker(_)) => "--job cannot be used with `broker`",
            // `--job` conflicts with `--queue`. The conflict is not declared in clap, because clap would also refuse a
            // queue that only comes from the variable `TASK_QUEUE`.
            _ if self.given.iter().any(|option| option.name == "queue") => {
                "--job cannot be used with --queue, because it selects the job's queue"
            }
            None if self.worker.has_command() => {
                "--job runs the job's own command, so it takes no COMMAND"
            }
            None => return run::join_mistake(&self.given),
            _ => return None,
        };
        Some(text.to_owned())
    }

    pub(super) fn call(&self) -> Call<'_> {
        Call {
            retry_for: self.worker.retry_for,
            logs_progress: false,
            given: &self.given,
        }
    }

    /// Returns the value of a subcommand's `--management`.
    pub(super) fn management(&self) -> Option<String> {
        match &self.subcommand {
            Some(WorkerCommand::Admin(subcommand)) => subcommand.management(),
            _ => None,
        }
    }
}
