//! Detects a job name that was typed where the command begins. If a list or a placeholder follows, the word after
//! `--resume` is read as the command, although the user may mean it as the job's name.

use crate::run::line::request::RunRequest;
use crate::run::line::spellings::is_program;
use std::env;
use std::ffi::{OsStr, OsString};
use wq_base::{Fault, Kind};
use wq_job::lookup;
use wq_job::record::source::is_separator;
use wq_job::record::word::Word;
use wq_job::shown_command::shown;
use wq_queue::queues::QueueName;

/// Fails if the command's first word is the name of a job and not of a program.
pub fn reject_job_name(request: &RunRequest) -> Result<(), Fault> {
    let word = request.words.first().cloned().unwrap_or_default();
    let name = word.to_string_lossy().parse().ok().filter(lookup::is_job);
    let Some(name) = name.filter(|name| !is_program(name.as_str().as_ref())) else {
        return Ok(());
    };

    let text = format!(
        "`{name}` is a job, not a program; to resume that job with a list, write: --resume {}",
        name.as_option("-q")
    );
    Err(Fault::new(Kind::Config, text))
}

/// Adds a suggested command line with `-q` to `fault`, if the command's first word is not a program and may be a job
/// name.
pub fn with_advice(fault: Fault, request: &RunRequest) -> Fault {
    let has_further_word = request.words.get(1).is_some_and(|word| !is_separator(word));
    match line_with_name(request) {
        Some((name, line)) if has_further_word && !is_program(name.as_str().as_ref()) => {
            Fault::new(
                fault.kind,
                format!("{fault}; if `{name}` is the job's name:"),
            )
            .with_commands(vec![line])
        }
        _ => fault,
    }
}

/// Returns the word that directly follows `--resume`, and this call's command line with `-q` before that word.
fn line_with_name(request: &RunRequest) -> Option<(QueueName, String)> {
    let first = request.words.first().filter(|_| request.name.is_none())?;
    let is_plain = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let name: QueueName = first
        .to_str()
        .filter(|word| word.chars().all(is_plain))?
        .parse()
        .ok()?;

    let mut typed: Vec<OsString> = env::args_os().skip(1).collect();
    let at = typed.iter().position(|word| word == "--resume")? + 1;
    if typed.get(at) != Some(first) {
        return None;
    }
    typed.insert(at, "-q".into());

    // Leave the inputs out of the suggested command line, because a glob may have produced thousands.
    let lists = typed.iter().position(|word| word == OsStr::new(":::"));
    typed.truncate(lists.unwrap_or(typed.len()));

    let words: Vec<Word> = typed.into_iter().map(Word::from).collect();
    let lists = lists.map_or("", |_| " ::: <INPUTS>");
    let line = match shown(&words) {
        Some(words) => format!("worker {words}{lists}"),
        None => format!("the same line with --resume {}", name.as_option("-q")),
    };
    Some((name, line))
}
