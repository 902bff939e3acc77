//! Detects a job name that was typed where the command begins. If a list or a placeholder follows, the word after
//! `--resume` is read as the command, although the user may mean it as the job's name.

use crate::run::line::request::RunRequest;
use crate::run::line::spellings::is_program;
use std::env;
use std::ffi::{OsStr, OsString};
use wq_base::command_text::{Destination, Part};
use wq_base::{Fault, Kind};
use wq_job::lookup;
use wq_job::record::source::is_separator;
use wq_job::record::word::Word;
use wq_job::shown_command::shown;
use wq_queue::queues::QueueName;

/// Programs whose first argument is usually another program. A version may follow the name.
const LAUNCHERS: &str = "bash bun chronic command dash deno doas env exec flock gdb ionice julia ksh ltrace lua mpiexec \
    mpirun nice node nohup perl php python Rscript ruby setsid sh source srun strace sudo time tclsh unbuffer valgrind \
    xargs xvfb-run zsh";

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

/// Returns a warning if the command looks like `NAME ./program`, where the user may have meant the first word as the
/// job's name for `--resume`. There is no warning if the first word is a program that runs others, such as `sudo`.
pub fn warning(request: &RunRequest) -> Option<String> {
    let is_path = |word: &&OsString| word.as_encoded_bytes().contains(&b'/');
    let second = request
        .words
        .get(1)
        .filter(is_path)
        .filter(|word| is_program(word))?;
    let (name, line) = line_with_name(request)?;

    let stem = name
        .as_str()
        .trim_end_matches(|c: char| c.is_ascii_digit() || c == '.');
    let is_launcher = LAUNCHERS
        .split_whitespace()
        .any(|launcher| launcher == stem);
    if is_launcher {
        return None;
    }

    let second = Part::Program.describe(second.as_encoded_bytes(), 2, Destination::Stderr);
    Some(format!(
        "running the program `{name}` with {second} as its argument; if you meant that, write `--resume --` before the command; \
         if `{name}` is the job's name, write: {line}"
    ))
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
