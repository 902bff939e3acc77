//! The three forms of `worker run`, and where the command begins after `--resume`.

use super::args::RunArgs;
use super::inputs::is_separator;
use super::scope::find;
use super::spellings::is_program;
use rustix::fs::{FileType, fstat};
use std::ffi::OsString;
use std::io::{self, IsTerminal as _};
use work_queue::base::{escape, quoted};
use work_queue::queues::QueueName;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    New,
    /// `--resume [NAME]` continues a job as it is recorded.
    Short,
    /// `--resume COMMAND` runs what has not succeeded of the given list.
    Long,
}

impl RunArgs {
    pub fn form(&self) -> Form {
        match self.resume {
            None => Form::New,
            Some(_) if !self.words.is_empty() => Form::Long,
            Some(_) if self.names_list() && self.job_name().is_some() => Form::Long,
            Some(_) => Form::Short,
        }
    }

    /// The name from `--resume`, `--job` or `-q`.
    pub fn job_name(&self) -> Option<QueueName> {
        let queue = || find(&self.given, "queue")?.value().to_str()?.parse().ok();
        let resumed = self.resume.clone().flatten();
        resumed.or(self.selected_job.clone()).or_else(queue)
    }

    pub fn has_command(&self) -> bool {
        self.words.first().is_some_and(|word| !is_separator(word))
    }

    /// Whether the inputs would have to be typed. After `--resume NAME`, the /dev/null of `nohup` is no list either.
    pub fn lacks_list(&self) -> bool {
        let is_device =
            fstat(io::stdin()).is_ok_and(|it| FileType::from_raw_mode(it.st_mode).is_char_device());
        let is_named = matches!(self.resume, Some(Some(_)));
        !self.names_list() && (io::stdin().is_terminal() || (is_named && is_device))
    }

    fn names_list(&self) -> bool {
        let has = |name| find(&self.given, name).is_some();
        self.words.iter().any(|word| is_separator(word))
            || has("file")
            || has("csv")
            || has("arg-file")
    }
}

/// Decides whether the word after `--resume` is the job's name, and otherwise puts `--` before it. `parse` returns
/// the options of a run, or whether the arguments are a usage error. Fails with a usage error.
pub fn disambiguate(
    arguments: &[OsString],
    is_job: impl Fn(&QueueName) -> bool,
    mut parse: impl FnMut(&[OsString]) -> Result<RunArgs, bool>,
) -> Result<Vec<OsString>, String> {
    let mut arguments = arguments.to_vec();
    let at = arguments.iter().position(|word| word == "--resume");
    let (before, after) = arguments.split_at(at.map_or(0, |at| at + 1));
    let word = after.first().map(|word| word.to_string_lossy());
    let Some(word) = word.filter(|word| at.is_some() && !word.starts_with('-')) else {
        return Ok(arguments);
    };
    // The option may be one of the command's own.
    let Some(options) = parse(before).ok().filter(RunArgs::resumes_unnamed_job) else {
        return Ok(arguments);
    };
    let is_name = word.parse().is_ok_and(|name| is_job(&name));
    let has_placeholder = |word: &OsString| {
        let text = word.to_string_lossy();
        text.split_once('{')
            .is_some_and(|(_, rest)| rest.contains('}'))
    };
    let looks_like_command = word.contains([' ', '/']) || after.iter().any(has_placeholder);
    let is_command = options.job_name().is_some()
        || after.iter().any(|word| is_separator(word))
        || (!is_name && looks_like_command);
    if is_command {
        arguments.insert(before.len(), "--".into());
        return Ok(arguments);
    }
    let has_command = parse(&arguments).map_or_else(|is_error| is_error, |it| it.has_command());
    let has_list = parse(&arguments).is_ok_and(|it| it.form() == Form::Long);
    let shown = escape(word.as_bytes());
    if !is_name && (has_command || has_list) {
        return Err(format!("there is no job `{shown}`; {}", as_command(&word)));
    }
    if has_command && is_program(word.as_ref().as_ref()) {
        let name = quoted(word.as_bytes());
        return Err(format!(
            "`{shown}` is both a job and a program; write `--resume -q {name}` or `--resume -- {name}`"
        ));
    }
    Ok(arguments)
}

/// The advice for a `word` after `--resume` that is no job's name.
pub fn as_command(word: &str) -> String {
    let word = quoted(word.as_bytes());
    format!("if it is the command, write: worker run --resume -- {word}")
}
