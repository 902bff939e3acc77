//! Finds where the command begins after `--resume`.

use super::args::RunArgs;
use super::request::{Form, RunRequest, is_separator};
use super::spellings::is_program;
use std::ffi::OsString;
use work_queue::base::{escape, quoted};
use work_queue::queues::QueueName;

/// Decides whether the word after `--resume` is a job's name or the start of the command. Returns `arguments`, with
/// `--` inserted before the word if it starts the command. Fails with a usage error if the word is ambiguous or names
/// no job. `parse` parses the arguments of `worker run`, and returns `Err(true)` if they have a usage error.
pub fn disambiguate(
    arguments: &[OsString],
    is_job: impl Fn(&QueueName) -> bool,
    mut parse: impl FnMut(&[OsString]) -> Result<RunArgs, bool>,
) -> Result<Vec<OsString>, String> {
    let mut arguments = arguments.to_vec();
    let Some(resume_index) = arguments.iter().position(|word| word == "--resume") else {
        return Ok(arguments);
    };
    let (before, after) = arguments.split_at(resume_index + 1);
    let word = after.first().map(|word| word.to_string_lossy());
    let Some(word) = word.filter(|word| !word.starts_with('-')) else {
        return Ok(arguments);
    };

    // Change nothing if the word `--resume` is part of the user's command, rather than an option of `worker run`.
    let Some(options) = parse(before).ok().filter(RunArgs::resumes_unnamed_job) else {
        return Ok(arguments);
    };

    let names_job = word.parse().is_ok_and(|name| is_job(&name));
    let is_named_by_option = RunRequest::new(&options).name.is_some();
    let has_separator = after.iter().any(|word| is_separator(word));
    let starts_command =
        is_named_by_option || has_separator || (!names_job && looks_like_command(&word, after));
    if starts_command {
        arguments.insert(before.len(), "--".into());
        return Ok(arguments);
    }

    // The word is taken as a job's name. Check that the rest of the line fits that reading.
    let (has_command, has_list) = match parse(&arguments) {
        Ok(args) => {
            let request = RunRequest::new(&args);
            (request.has_command(), request.form == Form::Long)
        }
        // A usage error counts as a command, because the words after the name may be options of that command.
        Err(is_usage_error) => (is_usage_error, false),
    };

    let shown = escape(word.as_bytes());
    if !names_job && (has_command || has_list) {
        return Err(format!("there is no job `{shown}`; {}", as_command(&word)));
    }
    if has_command && is_program(word.as_ref().as_ref()) {
        let name = quoted(word.as_bytes());
        return Err(format!(
            "`{shown}` is both a job and a program; write `--resume -q {name}` for the job, or `--resume -- {name}` \
             for the program"
        ));
    }

    Ok(arguments)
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

/// Returns the advice for a `word` after `--resume` that is no job's name.
pub fn as_command(word: &str) -> String {
    let word = quoted(word.as_bytes());
    format!("if that word is the command to run, write: worker run --resume -- {word}")
}
