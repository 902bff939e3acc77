//! What a command line asks of `worker run`. The options are interpreted once, here, and later steps use the result.

use super::args::RunArgs;
use crate::consume::CHANGED_ACTIONS;
use crate::consume::refusals::TypedLine;
use crate::run::client::Call;
use rustix::fs::{FileType, fstat};
use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use work_queue::cli::QUEUE_TYPES;
use wq_amqp::connector::RetryFor;
use wq_base::outdated::OnChange;
use wq_job::record::source::is_separator;
use wq_options::GivenOption;
use wq_options::name::Name;
use wq_queue::queues::{Declare, DefaultType, QueueName, QueueType, WorkQueue};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    New,
    /// `--resume [NAME]` continues a job as it is recorded.
    Short,
    /// `--resume COMMAND` runs those inputs of the given list that have not succeeded yet.
    Long,
}

#[derive(Clone, Debug)]
pub struct RunRequest {
    pub form: Form,
    /// The job's name, from `--resume`, `--job` or `-q`.
    pub name: Option<QueueName>,
    /// The value of `--job`, which also chooses the broker.
    pub selected_job: Option<QueueName>,
    /// The words of the command, followed by any input lists, each after a separator such as `:::`.
    pub words: Vec<OsString>,
    /// How many of the `words` the user has typed as the command, and as the lists. A stored job may add a command.
    typed_words: (usize, usize),
    pub list: ListRequest,
    pub output: OutputRequest,
    pub is_dry_run: bool,
    /// The value of `--changed`, which a call without a list does not take from the job.
    pub on_change: Option<OnChange>,
    /// Whether the line has GNU parallel's `--trc` or `--return`.
    pub has_copying_spelling: bool,
    queue_type: Option<QueueType>,
    retry_for: Option<RetryFor>,
    logs_progress: bool,
    /// The options as they were given on the command line. The options for the job's record and for its workers are
    /// picked from this list.
    pub given: Vec<GivenOption>,
}

/// The options and circumstances that decide where the inputs come from, apart from lists after `:::` and `::::`.
#[derive(Clone, Debug)]
pub struct ListRequest {
    /// The files of `-a`.
    pub files: Vec<PathBuf>,
    /// Whether `--link` was given.
    pub is_linked: bool,
    /// Whether `-r` was given.
    pub expects_no_empty_input: bool,
    /// Whether there is no input list, because the command line gives none and stdin is a terminal. After
    /// `--resume NAME`, any character device on stdin, such as `/dev/null`, counts like a terminal.
    pub is_missing: bool,
    /// Whether the command line gives a list, after a separator such as `:::` or with an option.
    pub is_named: bool,
}

#[derive(Clone, Debug)]
pub struct OutputRequest {
    pub keeps_order: bool,
    pub is_json: bool,
    pub joblog: Option<PathBuf>,
}

impl RunRequest {
    /// Interprets the parsed `args`: which job they name, where the inputs come from, and which [`Form`] the call has.
    pub fn new(args: &RunArgs) -> Self {
        let text = |name: Name| name.value(&args.given)?.to_str();

        let name = job_name(args);

        let has_list = names_list(args);

        // A list without a command counts only for a named job, because that job supplies the command.
        let has_command_line = !args.words.is_empty() || (has_list && name.is_some());
        let form = match args.resume {
            None => Form::New,
            Some(_) if has_command_line => Form::Long,
            Some(_) => Form::Short,
        };

        let command = args.words.iter().take_while(|word| !is_separator(word));
        let command_words = command.count();

        Self {
            form,
            name,
            selected_job: args.selected_job.clone(),
            words: args.words.clone(),
            typed_words: (command_words, args.words.len() - command_words),
            list: ListRequest {
                files: args.arg_file.clone(),
                is_linked: args.link,
                expects_no_empty_input: args.no_run_if_empty > 0,
                is_missing: !has_list && !may_have_list_on_stdin(args),
                is_named: has_list,
            },
            output: OutputRequest {
                keeps_order: args.keep_order,
                is_json: text(Name::LogFormat) == Some("json"),
                joblog: args.joblog.clone(),
            },
            is_dry_run: args.dry_run,
            on_change: text(Name::Changed).and_then(|name| CHANGED_ACTIONS.value_of(name)),
            has_copying_spelling: args.has_copying_spelling(),
            queue_type: text(Name::QueueType).and_then(|name| QUEUE_TYPES.value_of(name)),
            retry_for: args.retry_for,
            logs_progress: args.progress > 0,
            given: args.given.clone(),
        }
    }

    pub fn call(&self) -> Call<'_> {
        Call {
            retry_for: self.retry_for,
            logs_progress: self.logs_progress,
            given: &self.given,
        }
    }

    pub fn has_command(&self) -> bool {
        self.words.first().is_some_and(|word| !is_separator(word))
    }

    pub fn typed_line(&self) -> TypedLine {
        let (command, lists) = self.typed_words;
        TypedLine::new(command, lists)
    }

    /// Describes the queue to declare for the job `name`.
    pub fn work_queue(&self, name: &QueueName) -> WorkQueue {
        WorkQueue {
            name: name.clone(),
            queue_type: self.queue_type,
            default_type: DefaultType::OfVhost,
            max_priority: None,
            declare: Declare::Yes,
        }
    }
}

/// Returns the job's name from `--resume NAME`, or else from `--job`, or else from `-q`.
fn job_name(args: &RunArgs) -> Option<QueueName> {
    if let Some(Some(name)) = &args.resume {
        return Some(name.clone());
    }
    if let Some(name) = &args.selected_job {
        return Some(name.clone());
    }
    Name::Queue.value(&args.given)?.to_str()?.parse().ok()
}

/// Whether `args` give an input list, after a separator such as `:::` or with an option that names a file.
fn names_list(args: &RunArgs) -> bool {
    let has_separator = args.words.iter().any(|word| is_separator(word));
    let file_options = [Name::File, Name::Csv, Name::ArgFile];
    has_separator || file_options.iter().any(|option| option.is_in(&args.given))
}

/// Whether stdin counts as an input list. A terminal never does. After `--resume NAME`, neither does any other device,
/// such as the /dev/null of `nohup`.
fn may_have_list_on_stdin(args: &RunArgs) -> bool {
    if io::stdin().is_terminal() {
        return false;
    }
    let resumes_by_name = matches!(args.resume, Some(Some(_)));
    !(resumes_by_name && is_stdin_device())
}

fn is_stdin_device() -> bool {
    fstat(io::stdin()).is_ok_and(|stat| FileType::from_raw_mode(stat.st_mode).is_char_device())
}
