//! The command lines of `worker run` and `worker jobs`.

use super::options::RunOptions;
use super::{advice, spellings};
use crate::consume::WorkerArgs;
use clap::builder::Resettable::Reset;
use clap::builder::{PathBufValueParser, TypedValueParser as _};
use clap::{Arg, ArgAction, Args, Command, ValueHint, value_parser};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use work_queue::new_task::NewTaskArgs;
use wq_amqp::connector::RetryFor;
use wq_base::duration;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_options::scope::Scope;
use wq_queue::queues::QueueName;

const USAGE: &str = "worker run [OPTIONS] COMMAND [ARG]... ::: INPUT...
       worker run [OPTIONS] COMMAND [ARG]... < LIST
       worker run [OPTIONS] < COMMANDS
       worker run [OPTIONS] --resume [-q NAME] COMMAND [ARG]... ::: INPUT...
       worker run [OPTIONS] --resume [NAME]";

#[derive(Args, Clone, Debug)]
#[command(override_usage = USAGE, args = borrowed_options())]
pub struct RunArgs {
    /// Command or shell line; each `:::` starts a list of inputs
    #[arg(value_name = "COMMAND", trailing_var_arg = true, value_hint = ValueHint::CommandWithArguments)]
    pub words: Vec<OsString>,

    /// Print the outputs in the order of the inputs
    #[arg(short, long)]
    pub keep_order: bool,

    /// Run only the inputs that have not succeeded yet; with COMMAND, give the job's name as `-q NAME`
    ///
    /// With COMMAND and a list, this option continues the job that -q names. Without -q, it continues the job that
    /// ran the same command in this directory. If there is no such job, a new job starts.
    ///
    /// Inputs are compared as text. An input that has succeeded counts as done unless it is outdated; see --changed.
    /// The output of finished inputs is not printed again, so collect the output with `>>`.
    ///
    /// Without COMMAND, job NAME continues with its recorded command and list. NAME defaults to this directory's
    /// latest unfinished job. Options that you give, such as -j and -S, replace the recorded options.
    #[arg(long, value_name = "NAME")]
    #[allow(
        clippy::option_option,
        reason = "this is how clap declares an optional value"
    )]
    pub resume: Option<Option<QueueName>>,

    #[command(flatten)]
    options: RunOptions,

    /// Write a line for each finished input to FILE, in GNU parallel's format
    #[arg(long, value_name = "FILE", value_parser = PathBufValueParser::new().try_map(joblog_name), value_hint = ValueHint::FilePath)]
    pub joblog: Option<PathBuf>,

    /// Read a list of inputs from FILE, one per line; the same as `:::: FILE`
    #[arg(short, long, alias = "argfile", value_name = "FILE")]
    pub arg_file: Vec<PathBuf>,

    /// Pair the lists (first value with first value, and so on) instead of running all combinations
    #[arg(long, alias = "xapply")]
    pub link: bool,

    /// Print the commands instead of running them
    #[arg(long, alias = "dryrun")]
    pub dry_run: bool,

    /// Skip empty lines, which is the default
    #[arg(short = 'r', long, action = ArgAction::Count)]
    pub no_run_if_empty: u8,

    /// GNU parallel's spelling of `--transfer --force --output TEMPLATE`
    #[arg(long, value_name = "TEMPLATE")]
    trc: Vec<OsString>,

    /// With --transfer: GNU parallel's spelling of `--force --output TEMPLATE`
    #[arg(long = "return", value_name = "TEMPLATE")]
    returned: Vec<OsString>,

    /// With --transfer: changes nothing, because no file stays on a host
    #[arg(long)]
    cleanup: bool,

    /// If stderr is no terminal, print a line of progress there each minute
    #[arg(long, aliases = ["bar", "eta"], action = ArgAction::Count)]
    pub progress: u8,

    /// Options of GNU parallel that change nothing here
    #[arg(long, aliases = ["no-notice", "gnu"], action = ArgAction::Count)]
    will_cite: u8,

    #[arg(skip)]
    pub given: Vec<GivenOption>,

    /// The value of `--job`.
    #[arg(skip)]
    pub selected_job: Option<QueueName>,

    #[arg(skip)]
    pub retry_for: Option<RetryFor>,
}

#[derive(Args, Debug)]
pub struct JobsArgs {
    /// Also list the work queues that belong to no job, using RabbitMQ's management API at URL
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url)]
    pub management: Option<String>,

    /// Delete the jobs that started more than DUR ago, such as `30d`, unless they are running
    #[arg(long, value_name = "DUR", value_parser = age, conflicts_with = "management")]
    pub delete_older_than: Option<Duration>,

    /// Confirm; without this option, only list the jobs that would be deleted
    #[arg(long, requires = "delete_older_than")]
    pub yes: bool,
}

impl RunArgs {
    pub fn keep_options(
        &mut self,
        options: Vec<GivenOption>,
        job: Option<QueueName>,
        retry_for: Option<RetryFor>,
    ) {
        self.given = spellings::normalized(options);
        self.selected_job = job;
        self.retry_for = retry_for;
    }

    /// Whether the line names its output as GNU parallel does.
    pub(super) fn has_copying_spelling(&self) -> bool {
        !self.trc.is_empty() || !self.returned.is_empty()
    }

    /// Returns a usage error if GNU parallel's options for copying files do not amount to `--transfer` with one output.
    pub(super) fn copying_mistake(&self) -> Option<&'static str> {
        let outputs = self
            .given
            .iter()
            .filter(|option| Name::Output.matches(option));
        if self.has_copying_spelling() && outputs.count() > 1 {
            return Some(
                "each input has one output, which may be a directory; `--extra-files keep` also brings back the files \
                 whose names begin with the output's stem",
            );
        }

        if Name::Workdir
            .value(&self.given)
            .is_some_and(|name| name == spellings::TEMPORARY_DIRECTORY)
        {
            return Some(
                "`--workdir ...` works only with --transfer; without it, call mktemp in the command",
            );
        }

        let needs_transfer = self.cleanup || !self.returned.is_empty();
        if needs_transfer && !Name::Transfer.is_in(&self.given) {
            return Some("--return and --cleanup work only with --transfer");
        }
        None
    }

    /// Whether `--resume` is given without a name.
    pub fn resumes_unnamed_job(&self) -> bool {
        matches!(self.resume, Some(None))
    }
}

/// Returns the options that `worker run` borrows: the worker's options, and the options of `new_task` for reading a
/// list. `JobArgs` checks how the options combine.
fn borrowed_options() -> Vec<Arg> {
    let of_sender = NewTaskArgs::augment_args(Command::new("new_task"));
    let of_worker = WorkerArgs::augment_args(Command::new("worker"));

    let is_for_list = |arg: &&Arg| Scope::List.has(arg.get_long().unwrap_or_default());
    let for_list = of_sender.get_arguments().filter(is_for_list);
    let for_tasks = of_worker.get_arguments().filter(|arg| {
        // The worker's --dry-run takes a body, so `run` declares a --dry-run of its own.
        let long = arg
            .get_long()
            .filter(|long| !is_for_list(arg) && *long != "dry-run");
        long.is_some_and(|long| advice::tip(&format!("--{long}")).is_none())
    });

    let job = Arg::new("job").long("job").value_name("NAME");
    let borrowed = for_list.chain(for_tasks).cloned().map(adapted);
    borrowed
        .chain([job.value_parser(value_parser!(QueueName))])
        .collect()
}

fn adapted(arg: Arg) -> Arg {
    let arg = spellings::extended(arg.requires(Reset).conflicts_with(Reset).group(Reset));
    match arg.get_long() {
        // Ignore the default queue name and its environment variable, because each job gets a queue of its own.
        Some("queue") => arg.default_value(None).env(None),
        // As in GNU parallel, `-X` may spread a list, and `--xargs` does not.
        Some("xargs") => arg.short(None),
        _ => arg,
    }
}

/// Parses the value of `--delete-older-than`. A unit is required, because a user who writes `30` may mean days, and
/// would lose nearly all jobs if it were read as seconds.
fn age(text: &str) -> Result<Duration, String> {
    let age = duration(text)?;
    if !age.is_zero() && !text.contains(char::is_alphabetic) {
        return Err("it needs a unit, as in 30d".to_owned());
    }
    Ok(age)
}

/// Parses the value of `--joblog`. Rejects `-` and `+FILE`, which in GNU parallel mean stdout and appending to a file.
fn joblog_name(path: PathBuf) -> Result<PathBuf, &'static str> {
    match path.as_os_str().as_encoded_bytes() {
        b"-" | [b'+', ..] => Err("it must name a file; only --resume appends to the log"),
        _ => Ok(path),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strum::IntoEnumIterator as _;

    #[test]
    fn each_name_is_an_option_of_a_run() {
        let run = RunArgs::augment_args(Command::new("run"));
        for name in Name::iter() {
            let mut options = run.get_arguments();
            let exists = options.any(|option| option.get_long() == Some(name.as_str()));
            assert!(exists, "{name:?}");
        }
    }

    #[test]
    fn each_option_has_one_declared_scope() {
        let run = RunArgs::augment_args(Command::new("run"));
        let options = run.get_arguments();
        let mut accepted: Vec<_> = options.filter_map(Arg::get_long).collect();
        let mut declared: Vec<_> = Scope::all_names().collect();
        accepted.sort_unstable();
        declared.sort_unstable();
        assert_eq!(accepted, declared);
    }
}
