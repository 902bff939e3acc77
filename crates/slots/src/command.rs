//! The user's command, resolved once and instantiated for each task.

use crate::config::{CommandConfig, Mode, Protocol, TimeLimits};
use crate::environment::{Environment, variable};
use crate::guards::Guards;
use crate::lookup::find_program;
use crate::process::spawn::{Stdio, in_directory, spawn};
use crate::shell::Shell;
use crate::{CannotRun, DeliveredTask, ExitStatus};
use rustix::io::Errno;
use rustix::process::Pid;
use std::ffi::{CStr, CString, OsStr};
use std::fs::File;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::time::Duration;
use std::{env, io};
use wq_base::command_text::{Destination, Part};
use wq_base::{Fault, Kind};
use wq_files::output_file::OutputSettings;
use wq_files::transfer::Client;
use wq_queue::task::Task;
use wq_template::{
    Arguments, Input, Invocation, Line, Surprises, Suspects, Syntax, Tag, TagTemplate, Unfilled,
    log_dir_hint,
};

/// The paths that differ for each attempt.
#[derive(Clone, Copy, Default)]
pub(super) struct Paths<'a> {
    /// The path that replaces `{out}`.
    pub staged: Option<&'a Path>,
    /// The command's working directory, unless it is the worker's.
    pub directory: Option<&'a Path>,
}

/// What is started for each task. See the fields of the same names in [`TaskCommand`].
struct Executable {
    path: CString,
    prefix: Vec<CString>,
    arguments: Arguments,
    guards: Option<Guards>,
}

impl Executable {
    /// Finds the shell that runs `line`.
    fn shell(
        mut line: Line,
        syntax: &Syntax,
        transferred_program: Option<&Path>,
    ) -> Result<Self, Fault> {
        let shell = Shell::for_line(&line, transferred_program)?;
        let guards = Guards::add_to(&mut line, shell.dialect());

        Ok(Self {
            path: c_string(&shell.path),
            prefix: shell.words().iter().map(c_string).collect(),
            arguments: Arguments::of_line(line, syntax),
            guards: Some(guards),
        })
    }

    /// Finds the user's program, which runs without a shell.
    fn program(config: &CommandConfig, transferred_program: Option<&Path>) -> Result<Self, Fault> {
        let path = match transferred_program {
            Some(program) => program.to_owned(),
            None => find_program(&config.program)?,
        };
        Ok(Self {
            path: c_string(&path),
            prefix: vec![c_string(&config.program)],
            arguments: Arguments::parse(&config.arguments, config.mode.syntax()),
            guards: None,
        })
    }
}

/// Converts a command-line argument, which cannot contain NUL.
fn c_string(word: &impl AsRef<OsStr>) -> CString {
    CString::new(word.as_ref().as_bytes()).unwrap_or_default()
}

/// A command whose program exists and is executable.
pub struct TaskCommand {
    path: CString,
    /// The words before the arguments: the program's name as the user wrote it, or the shell's name and options.
    prefix: Vec<CString>,
    arguments: Arguments,
    /// `None` unless the command is a shell line.
    guards: Option<Guards>,
    is_for_run: bool,
    has_summary: bool,
    suspects: Suspects,
    suspects_beside_input: Suspects,
    surprises: Option<Surprises>,
    mode: Mode,
    output: Option<OutputSettings>,
    transfer: Option<Client>,
    limits: TimeLimits,
    ok_exit: Vec<u8>,
    environment: Environment,
    dev_null: File,
}

impl TaskCommand {
    /// Resolves the command. Fails with [`Kind::Config`] if its program is missing or not executable.
    pub fn new(config: CommandConfig) -> Result<Self, Fault> {
        let dev_null = File::open("/dev/null")
            .map_err(|error| Fault::new(Kind::Config, format!("cannot open /dev/null: {error}")))?;

        let syntax = config.mode.syntax();
        let suspects = Suspects::find(&Invocation {
            program: &config.program,
            arguments: &config.arguments,
            syntax,
            allows_body_as_code: config.allows_body_as_code,
        });

        let words = [std::slice::from_ref(&config.program), &config.arguments].concat();
        let mut surprises = None;
        let mut suspects_beside_input = Suspects::default();
        if config.is_for_run {
            surprises = Surprises::new(&words, config.line.is_some(), syntax);
            suspects_beside_input = Suspects::beside_appended_input(&words, syntax);
        }

        // Under `--transfer` the program may arrive only with the first task, so it cannot be looked up yet.
        let transferred_program = config.transfer.as_ref().and_then(Client::program);
        let executable = match config.line {
            Some(line) => Executable::shell(line, syntax, transferred_program)?,
            None => Executable::program(&config, transferred_program)?,
        };

        Ok(Self {
            path: executable.path,
            prefix: executable.prefix,
            arguments: executable.arguments,
            guards: executable.guards,
            is_for_run: config.is_for_run,
            has_summary: config.has_summary,
            suspects,
            suspects_beside_input,
            surprises,
            mode: config.mode,
            output: config.output,
            transfer: config.transfer,
            limits: config.limits,
            ok_exit: config.ok_exit,
            environment: Environment::new(env::vars_os(), config.environment),
            dev_null,
        })
    }

    /// Whether one process handles many tasks.
    pub fn is_persistent(&self) -> bool {
        self.protocol().is_some()
    }

    /// Returns the settings of `--output`, if that option is given.
    pub fn output(&self) -> Option<&OutputSettings> {
        self.output.as_ref()
    }

    pub fn transfer(&self) -> Option<&Client> {
        self.transfer.as_ref()
    }

    pub(super) fn is_shell_line(&self) -> bool {
        self.guards.is_some()
    }

    pub(super) fn has_summary(&self) -> bool {
        self.has_summary
    }

    /// Returns how long a command has to exit after the TERM signal, before it is sent KILL.
    pub fn kill_after(&self) -> Duration {
        self.limits.kill_after
    }

    /// Whether the command receives the task's body on stdin.
    pub fn reads_body(&self) -> bool {
        matches!(
            self.mode,
            Mode::OneShot {
                force_stdin: true,
                ..
            }
        ) || !self.has_body_in_arguments()
    }

    /// Whether the command receives the task's body on stdin by default, because it has no placeholder such as `{}`,
    /// and not because the user asked for that.
    pub fn defaults_to_stdin(&self) -> bool {
        let is_unasked = matches!(
            self.mode,
            Mode::OneShot {
                force_stdin: false,
                ..
            }
        );
        is_unasked && !self.has_body_in_arguments()
    }

    /// Whether the command would get `task` in one argument, although it is a group of several inputs.
    pub(super) fn misreads_group(&self, task: &Task) -> bool {
        !self.takes_groups() && self.has_body_in_arguments() && task.items().len() > 1
    }

    /// Whether a group may run in several parts. With `{#}`, they could overwrite each other's files.
    pub(super) fn may_split_groups(&self) -> bool {
        !self.arguments.contain_number()
    }

    fn takes_groups(&self) -> bool {
        matches!(
            self.mode,
            Mode::OneShot {
                takes_groups: true,
                ..
            }
        )
    }

    /// Returns the values that fill the placeholders for `task` in `slot`: one input, or those of a group.
    pub(super) fn inputs<'a>(&self, slot: usize, task: &'a Task) -> Vec<Input<'a>> {
        let bodies = if self.takes_groups() {
            task.items()
        } else {
            vec![task.item()]
        };
        let number = task.number();
        bodies
            .into_iter()
            .map(|body| Input { body, number, slot })
            .collect()
    }

    /// Returns the program's name and arguments for a task, or the reason why a placeholder cannot be filled. `{out}`
    /// is replaced by `staged`, the temporary path of the output file, or by its final path if `staged` is `None`.
    pub fn words(
        &self,
        inputs: &[Input<'_>],
        staged: Option<&Path>,
    ) -> Result<Vec<CString>, String> {
        let staged = staged.map(|path| path.as_os_str().as_bytes());
        let mut words = self.prefix.clone();
        words.extend(self.arguments.expand(inputs, staged)?);
        Ok(words)
    }

    /// Returns a warning if `directory`, the value of `--log-dir`, seems to contain a placeholder.
    pub fn log_dir_hint(&self, directory: &Path) -> Option<&'static str> {
        log_dir_hint(directory, self.mode.syntax())
    }

    pub(super) fn tag_template(&self, tag: &Tag) -> TagTemplate {
        TagTemplate::new(tag, self.mode.syntax())
    }

    pub fn protocol(&self) -> Option<Protocol> {
        match self.mode {
            Mode::OneShot { .. } => None,
            Mode::Persistent(protocol) => Some(protocol),
        }
    }

    pub(super) fn limits(&self) -> TimeLimits {
        self.limits
    }

    /// Whether `status` is one of the exit codes that `--ok-exit` declares to be a success.
    pub(super) fn is_ok_exit(&self, status: &ExitStatus) -> bool {
        let mut codes = self.ok_exit.iter();
        codes.any(|code| *status == ExitStatus::Exit((*code).into()))
    }

    pub(super) fn dev_null(&self) -> BorrowedFd<'_> {
        self.dev_null.as_fd()
    }

    pub(super) fn has_body_in_arguments(&self) -> bool {
        self.arguments.contain_body()
    }

    pub(super) fn splits_quoted_csv(&self, body: &[u8]) -> bool {
        self.arguments.split_quoted_csv(body)
    }

    pub(super) fn surprise(&self, input: Input<'_>) -> Option<&'static str> {
        let is_program = |name: &[u8]| find_program(OsStr::from_bytes(name)).is_ok();
        self.surprises.as_ref()?.warning(input, is_program)
    }

    pub(super) fn terminator_warning(&self, body: &[u8]) -> Option<&'static str> {
        self.arguments.terminator_warning(body)
    }

    /// Returns those of the `inputs` that the command may take for options. A plain worker looks for them only
    /// under `-X`.
    pub(super) fn inputs_like_options(&self, inputs: &[Input<'_>]) -> Vec<Vec<u8>> {
        if !self.is_for_run && !self.takes_groups() {
            return Vec::new();
        }
        inputs
            .iter()
            .flat_map(|input| self.arguments.inputs_like_options(*input))
            .collect()
    }

    /// Returns text in the command that looks like a placeholder, such as `{1}`, but is passed literally. Such text is
    /// returned only if it would have been filled from `body` had the user given `--fields` or `--colsep`.
    pub(super) fn unfilled_placeholder(&self, body: &[u8]) -> Option<Unfilled> {
        self.suspects.unfilled(body)
    }

    /// Like [`Self::unfilled_placeholder`], for a command to which `worker run` has appended its input.
    pub(super) fn unfilled_beside_input(&self, body: &[u8]) -> Option<Unfilled> {
        self.suspects_beside_input.unfilled(body)
    }

    /// Starts the command for `inputs` in `slot`, and returns its process ID. An error without an OS error code means that a
    /// placeholder cannot be filled from the task.
    pub(super) fn spawn(
        &self,
        slot: usize,
        job: Option<&DeliveredTask>,
        inputs: &[Input<'_>],
        paths: Paths<'_>,
        stdio: Stdio<'_>,
    ) -> io::Result<Pid> {
        let words = self.words(inputs, paths.staged);
        let mut words = words.map_err(io::Error::other)?;

        let mut replacements = match &self.guards {
            Some(guards) => guards.prepare(&mut words),
            None => Vec::new(),
        };
        if let Some(directory) = paths.directory {
            replacements.push(variable("PWD", directory));
        }
        let specific = self.environment.specific(slot, job);
        let mut variables = self.environment.common_with(&replacements);
        variables.extend(specific.iter().map(CString::as_c_str));

        let words: Vec<&CStr> = words.iter().map(AsRef::as_ref).collect();
        let start = || spawn(&self.path, &words, &variables, stdio);
        match paths.directory {
            Some(directory) => in_directory(directory, start),
            None => start(),
        }
    }

    /// Classifies an error of [`Self::spawn`]. Returns `Ok` if only this task fails, and `Err` if the problem affects
    /// all tasks.
    pub(super) fn spawn_failure(
        &self,
        job: &DeliveredTask,
        error: &io::Error,
    ) -> Result<ExitStatus, CannotRun> {
        let Some(errno) = Errno::from_io_error(error) else {
            // A placeholder cannot be filled from the task.
            return Ok(ExitStatus::Impossible(error.to_string()));
        };

        let unusable = |hint| Err(self.unusable_program(error, hint));
        match errno {
            Errno::TOOBIG if self.takes_groups() && !self.may_split_groups() => {
                let text = "the argument list is too long for the system; with {#} in the command, a group is not split, so choose \
                    a smaller -n";
                Ok(ExitStatus::Impossible(text.to_owned()))
            }
            Errno::TOOBIG if !self.is_persistent() => {
                let hint = "the argument list is too long for the system: the body has";
                let size = job.task.body.len();
                let text = format!("{hint} {size} bytes; read it from stdin instead of {{}}");
                Ok(ExitStatus::Impossible(text))
            }
            // A shortage of descriptors, processes or memory is temporary and not the task's fault.
            Errno::AGAIN => Err(CannotRun::ForNow(
                "the limit on processes is reached (`ulimit -u`, or TasksMax= of a systemd unit)"
                    .to_owned(),
            )),
            Errno::MFILE | Errno::NFILE | Errno::NOMEM => Err(CannotRun::ForNow(error.to_string())),
            Errno::NOEXEC => unusable("; a script needs a first line such as #!/bin/sh"),
            Errno::NOENT if self.program_exists() => {
                unusable("; the interpreter in its first line is missing")
            }
            Errno::TXTBSY => unusable(""),
            Errno::NOENT | Errno::ACCESS => unusable("; it was there when the worker started"),
            _ => Ok(ExitStatus::NotStarted(error.to_string())),
        }
    }

    /// Whether the program's file exists, or arrives with each task under `--transfer`.
    fn program_exists(&self) -> bool {
        let path = Path::new(OsStr::from_bytes(self.path.to_bytes()));
        path.exists() || self.transfer().and_then(Client::program) == Some(path)
    }

    /// Describes an `error` that keeps the program itself from running. `hint` is appended to the message.
    fn unusable_program(&self, error: &io::Error, hint: &str) -> CannotRun {
        let name = self.prefix.first().map_or(&[][..], |name| name.to_bytes());
        let name = Part::Program.describe(name, 1, Destination::Stored);
        let text = format!("cannot run {name}: {error}{hint}");
        CannotRun::Missing(Fault::new(Kind::Config, text))
    }
}
