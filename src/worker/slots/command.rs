//! The command that is run for each task: found once, made ready for each.

use super::environment::{in_common, of_run};
use super::group::{Stdio, TimeLimits, spawn};
use super::placeholder::{Values, has_body};
use crate::base::{Fault, Kind, escape};
use crate::cli::Common;
use crate::worker::args::CommandArgs;
use crate::worker::core::{CannotRun, ExitStatus, Job};
use clap::Args;
use rustix::fs::Access;
use rustix::io::Errno;
use rustix::process::Pid;
use std::borrow::Cow;
use std::ffi::{CStr, CString, OsStr, OsString};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::{env, io, iter};

/// How a command gets its task.
#[derive(Args, Clone, Debug, Default)]
pub struct TaskPassing {
    /// Let `{}` stand in a shell's `-c` script: the shell runs the task's body as code
    #[arg(long, requires = "command")]
    pub body_as_code: bool,

    /// Give COMMAND the body on stdin even if it is among its arguments
    #[arg(long, requires = "command")]
    stdin: bool,

    /// Start COMMAND once: it reads tasks as lines, and answers each with a line
    ///
    /// It runs in each slot until there are no more tasks. The answer is the task's output; one that begins with
    /// the character NAK (octal 025) fails the task, and the rest says why. If COMMAND ends, the task that it had
    /// not answered has failed, and it is started again for the next one.
    #[arg(long, requires = "command", conflicts_with_all = ["body_as_code", "stdin", "colsep"])]
    pub lines: bool,

    /// With --lines: tasks and answers end with NUL and may contain newlines
    #[arg(short = '0', long, requires = "lines")]
    null: bool,

    /// Split the body at each STR into columns, `{1}`, `{2}` and so on; `\t` is a tab, and quotes have no
    /// meaning
    #[arg(long, value_name = "STR", value_parser = colsep, requires = "command")]
    pub colsep: Option<String>,

    /// Give COMMAND the broker's URL with its password, in `AMQP_URL`, so that it can send tasks
    ///
    /// It is told the password that holds when the worker starts: start it anew after a change.
    #[arg(long, requires = "command")]
    pub pass_url: bool,
}

fn colsep(text: &str) -> Result<String, String> {
    let text = text.replace("\\t", "\t");
    if text.is_empty() || text.contains('\\') {
        return Err("it must be plain text, not a regular expression".to_owned());
    }
    Ok(text)
}

/// A command that was found and may be executed.
pub struct TaskCommand {
    path: CString,
    /// As the user wrote it.
    name: CString,
    arguments: Vec<CString>,
    passing: TaskPassing,
    pub(super) limits: TimeLimits,
    /// The task's body, or a part of it, stands in its arguments.
    pub(super) has_body: bool,
    environment: Vec<CString>,
    pub(super) empty_stdin: OwnedFd,
}

impl TaskCommand {
    /// Finds the command, as a shell would along `PATH`.
    ///
    /// # Errors
    /// [`Kind::SetUp`] if there is none, or it may not be executed.
    pub fn find(args: &CommandArgs, common: &Common) -> Result<Option<Self>, Fault> {
        let Some((name, words)) = args.command.split_first() else {
            return Ok(None);
        };
        let (passing, queue) = (&args.passing, common.work_queue().name);
        let url = passing.pass_url.then(|| common.url_with_password());
        let is_body = |word: &OsString| has_body(word.as_bytes(), passing.colsep.as_deref());
        // Words of a command line hold no NUL.
        let c_string = |word: &OsString| CString::new(word.as_bytes()).unwrap_or_default();
        let no_null = |error| Fault::new(Kind::SetUp, format!("cannot open /dev/null: {error}"));
        Ok(Some(Self {
            environment: in_common(env::vars_os(), queue.as_str(), url.transpose()?.as_deref()),
            path: c_string(&find_program(name)?.into()),
            name: c_string(name),
            arguments: words.iter().map(c_string).collect(),
            passing: passing.clone(),
            limits: args.limits,
            has_body: !passing.lines && words.iter().any(is_body),
            empty_stdin: File::open("/dev/null").map_err(no_null)?.into(),
        }))
    }

    /// Whether the command is started once per slot and reads many tasks.
    pub fn is_persistent(&self) -> bool {
        self.passing.lines
    }

    /// The time between TERM and KILL.
    pub fn kill_after(&self) -> std::time::Duration {
        self.limits.kill_after
    }

    /// Whether the task's body is on its stdin.
    pub fn reads_body(&self) -> bool {
        self.passing.stdin || !self.has_body
    }

    /// What ends each task on its stdin, and each answer, where it is started once.
    pub(super) fn line_end(&self) -> Option<u8> {
        let end = if self.passing.null { b'\0' } else { b'\n' };
        self.passing.lines.then_some(end)
    }

    /// Its name and arguments for the task with this body and number; or why a placeholder cannot be filled.
    pub fn words(&self, body: &[u8], number: Option<u64>) -> Result<Vec<Cow<'_, CStr>>, String> {
        let colsep = self.passing.colsep.as_deref();
        let values = Values {
            body,
            number,
            colsep,
        };
        let arguments = self.arguments.iter().map(|word| match self.line_end() {
            Some(_) => Ok(word.into()),
            None => values.put_into(word),
        });
        let name = iter::once(Ok(Cow::from(&self.name)));
        name.chain(arguments).collect()
    }

    /// Starts it in a slot. An error that is not the system's is the task's.
    pub(super) fn spawn(&self, slot: usize, job: &Job, streams: Stdio<'_>) -> io::Result<Pid> {
        let words = self.words(&job.task.body, job.task.number());
        let words = words.map_err(io::Error::other)?;
        let words: Vec<&CStr> = words.iter().map(AsRef::as_ref).collect();
        let own = of_run(slot, (!self.passing.lines).then_some(job));
        let environment = self.environment.iter().chain(&own).map(AsRef::as_ref);
        let all: Vec<&CStr> = environment.collect();
        spawn(&self.path, &words, &all, streams)
    }

    /// What it means that it was not started: for this task, or for all.
    pub(super) fn not_started(
        &self,
        job: &Job,
        error: &io::Error,
    ) -> Result<ExitStatus, CannotRun> {
        let is_there = Path::new(OsStr::from_bytes(self.path.to_bytes())).exists();
        let why = match Errno::from_io_error(error) {
            None => return Ok(ExitStatus::Impossible(error.to_string())),
            Some(Errno::TOOBIG) if !self.passing.lines => {
                let why = "the argument list is too long for the system: the body has";
                let size = job.task.body.len();
                let text = format!("{why} {size} bytes; read it from stdin instead of {{}}");
                return Ok(ExitStatus::Impossible(text));
            }
            // Want of descriptors, processes or memory is not the task's fault, and passes.
            Some(Errno::MFILE | Errno::NFILE | Errno::AGAIN | Errno::NOMEM) => {
                return Err(CannotRun::ForNow(error.to_string()));
            }
            Some(Errno::NOEXEC) => "; a script needs a first line such as #!/bin/sh",
            Some(Errno::NOENT) if is_there => "; the interpreter in its first line is missing",
            Some(Errno::TXTBSY) => "",
            Some(Errno::NOENT | Errno::ACCESS) => "; it was there when the worker started",
            Some(_) => return Ok(ExitStatus::NotStarted(error.to_string())),
        };
        let name = escape(self.name.to_bytes());
        let text = format!("cannot run `{name}`: {error}{why}");
        Err(CannotRun::Missing(Fault::new(Kind::SetUp, text)))
    }
}

/// Said of a whole command line in one word, as GNU parallel takes it.
const NO_SHELL: &str =
    "no shell reads it: write its words apart, or sh -c 'gzip < \"$1\" > \"$1.gz\"' sh {}";

fn find_program(name: &OsStr) -> Result<PathBuf, Fault> {
    let path = env::var_os("PATH").unwrap_or_else(|| OsString::from("/usr/bin:/bin"));
    let is_path = name.as_bytes().contains(&b'/');
    let folders = env::split_paths(&path);
    let found: Vec<PathBuf> = if is_path {
        vec![name.into()]
    } else {
        folders.map(|folder| folder.join(name)).collect()
    };
    if let Some(program) = found.iter().find(|path| check(path).is_ok()) {
        return Ok(program.clone());
    }
    let shown = escape(name.as_bytes());
    let unusable = found.iter().find(|path| is_path || path.is_file());
    let why = match unusable.and_then(|path| Some((path, check(path).err()?))) {
        Some((path, why)) if is_path && path.exists() => why,
        Some((path, why)) if path.exists() => format!("{}: {why}", path.display()),
        _ if name.as_bytes().contains(&b' ') => NO_SHELL.to_owned(),
        Some((_, why)) => why,
        None if Path::new(name).is_file() => {
            format!("not found in PATH; for the one in this folder, write ./{shown}")
        }
        None => "not found in PATH".to_owned(),
    };
    let text = format!("cannot run `{shown}`: {why}");
    Err(Fault::new(Kind::SetUp, text))
}

fn check(path: &Path) -> Result<(), String> {
    let metadata = std::fs::metadata(path).map_err(|error| error.to_string())?;
    if metadata.is_dir() {
        return Err("it is a directory".to_owned());
    }
    rustix::fs::access(path, Access::EXEC_OK).map_err(|_| "it is not executable".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_are_found_or_refused() {
        assert!(find_program(OsStr::new("sh")).is_ok());
        for (name, why) in [
            ("no-such-program-here", "not found in PATH"),
            ("/etc", "directory"),
            ("/etc/passwd", "not executable"),
            ("/no/such", "No such file"),
            ("gzip x > y/z", "no shell reads it"),
            ("gzip x", "no shell reads it"),
        ] {
            let fault = find_program(OsStr::new(name)).unwrap_err();
            assert_eq!(fault.kind, Kind::SetUp);
            assert!(fault.to_string().contains(why), "{fault}");
        }
    }
}
