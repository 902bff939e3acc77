//! The options that describe the command and how it receives its task.

use crate::base::Fault;
use crate::cli::Common;
use crate::worker::slots::{ScriptMistake, TaskCommand, TaskPassing, TimeLimits, script_mistake};
use clap::{Args, ValueHint};
use std::ffi::OsString;

#[derive(Args, Debug)]
pub struct CommandArgs {
    /// Command to run for each task, with its arguments; exit code 0 means done
    #[arg(last = true, value_name = "COMMAND", conflicts_with = "administers", value_hint = ValueHint::CommandWithArguments)]
    pub command: Vec<OsString>,

    #[command(flatten)]
    pub passing: TaskPassing,

    /// Print the command that a task with this body would run, quoted for a shell, then exit
    #[arg(long, value_name = "BODY", requires = "command")]
    pub dry_run: Option<OsString>,

    #[command(flatten, next_help_heading = "Failures")]
    pub limits: TimeLimits,
}

impl CommandArgs {
    /// Whether the user gave a command.
    pub fn is_given(&self) -> bool {
        !self.command.is_empty()
    }

    /// Resolves the command, if the user gave one.
    pub fn find(&self, common: &Common) -> Result<Option<TaskCommand>, Fault> {
        TaskCommand::find(self, common)
    }

    /// A usage error that clap cannot detect.
    pub fn mistake(&self) -> Option<String> {
        let text = match script_mistake(&self.command, self.passing.colsep.as_deref()) {
            _ if self.passing.lines => {
                self.command.iter().find(|word| *word == "{}")?;
                "with --lines COMMAND reads its tasks from stdin, and `{}` stands for nothing"
            }
            Some(ScriptMistake::RunsTask) if !self.passing.body_as_code => {
                "`{}` in a shell's script would run the task's body as code; pass it as an argument, \
                 as in: sh -c 'convert \"$1\"' sh {} (or allow it by --body-as-code)"
            }
            Some(ScriptMistake::LacksName) => {
                "the first word behind a shell's script is its name, `$0`; write one before `{}`, as \
                 in: sh -c 'convert \"$1\"' sh {}"
            }
            _ => return None,
        };
        Some(text.to_owned())
    }
}
