//! Finds where the command begins after `--resume`.

use super::args::RunArgs;
use super::request::{Form, RunRequest};
use super::spellings::is_program;
use std::ffi::{OsStr, OsString};
use wq_base::command_text::{Destination, Part};
use wq_base::{escape, quoted};
use wq_job::lookup::choice::as_command;
use wq_job::record::source::is_separator;
use wq_queue::queues::QueueName;

/// The result of parsing a command line as `worker run`. The error is `true` for a usage error, and `false` if the line
/// asks for something else, such as help.
type Parsed = Result<RunArgs, bool>;

/// Decides whether the word after `--resume` is a job's name or the start of the command. Returns `arguments`, with
/// `--` inserted before the word if it starts the command. Fails with a usage error if the word is ambiguous or names
/// no job. `parse` parses the arguments of `worker run`.
pub fn disambiguate(
    arguments: &[OsString],
    is_job: impl Fn(&QueueName) -> bool,
    mut parse: impl FnMut(&[OsString]) -> Parsed,
) -> Result<Vec<OsString>, String> {
    let Some((before, after)) = split_after_resume(arguments) else {
        return Ok(arguments.to_vec());
    };
    // Change nothing if the word `--resume` is part of the user's command, rather than an option of `worker run`.
    let Some(options) = parse(before).ok().filter(RunArgs::resumes_unnamed_job) else {
        return Ok(arguments.to_vec());
    };

    let word = after[0].to_string_lossy();
    let names_job = word.parse().is_ok_and(|name| is_job(&name));
    let has_name_option = RunRequest::new(&options).name.is_some();
    let has_separator = after.iter().any(|argument| is_separator(argument));
    let starts_command =
        has_name_option || has_separator || (!names_job && looks_like_command(&word, after));
    if starts_command {
        return Ok([before, &["--".into()], after].concat());
    }

    // The word is taken as a job's name. Check that the rest of the line fits that reading.
    match AfterName::of(parse(arguments)) {
        AfterName::Command | AfterName::List if !names_job => Err(no_such_job(&word)),
        AfterName::Command if is_program(OsStr::new(&*word)) => Err(both_job_and_program(&word)),
        _ => Ok(arguments.to_vec()),
    }
}

/// Splits `arguments` after `--resume`. Returns `None` unless a word follows that is not an option.
fn split_after_resume(arguments: &[OsString]) -> Option<(&[OsString], &[OsString])> {
    let resume_index = arguments.iter().position(|word| word == "--resume")?;
    let (before, after) = arguments.split_at(resume_index + 1);

    let is_option = after.first()?.to_string_lossy().starts_with('-');
    (!is_option).then_some((before, after))
}

/// What a command line has after `--resume NAME`, apart from options.
enum AfterName {
    Nothing,
    Command,
    /// An input list without a command.
    List,
}

impl AfterName {
    fn of(parsed: Parsed) -> Self {
        match parsed.map(|args| RunRequest::new(&args)) {
            Ok(request) if request.has_command() => Self::Command,
            Ok(request) if request.form == Form::Long => Self::List,
            // The words that have caused a usage error may be options of a command.
            Err(is_usage_error) if is_usage_error => Self::Command,
            _ => Self::Nothing,
        }
    }
}

fn no_such_job(word: &str) -> String {
    if !Part::Program.may_quote(word.as_bytes(), Destination::Stderr) {
        return "the word after --resume is no job; if it begins the command, put `--` before it"
            .to_owned();
    }

    let shown = escape(word.as_bytes());
    format!("there is no job `{shown}`; {}", as_command(word))
}

fn both_job_and_program(word: &str) -> String {
    let shown = escape(word.as_bytes());
    let name = quoted(word.as_bytes());
    format!(
        "`{shown}` is both a job and a program; write `--resume -q {name}` for the job, or `--resume -- {name}` \
         for the program"
    )
}

/// Whether `words`, of which `first` is the first, have a space, a slash or a placeholder where a command would.
fn looks_like_command(first: &str, words: &[OsString]) -> bool {
    let has_placeholder = |word: &OsString| {
        let text = word.to_string_lossy();
        text.split_once('{')
            .is_some_and(|(_, rest)| rest.contains('}'))
    };
    first.contains([' ', '/']) || words.iter().any(has_placeholder)
}
