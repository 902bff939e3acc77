//! Writes the command of a task as a user would type it.

use crate::expand::Arguments;
use crate::values::Input;
use std::ffi::OsString;
use wq_base::group::split_group;
use wq_base::quoted;

pub struct CommandDisplay {
    /// The program's name, or `None` if the command is a shell command line, which is shown without the shell's name.
    pub program: Option<OsString>,
    pub arguments: Arguments,
    /// Whether a body may be a group, whose inputs are separate arguments.
    pub takes_groups: bool,
}

impl CommandDisplay {
    /// Whether the command's arguments contain the task's body or a part of it.
    pub fn contains_body(&self) -> bool {
        self.arguments.contain_body()
    }

    /// Returns the command for `input`, or the reason why a placeholder cannot be filled.
    pub fn line(&self, input: Input<'_>) -> Result<Vec<u8>, String> {
        let mut parts = Vec::new();
        if let Some(program) = &self.program {
            parts.push(quoted(program.as_encoded_bytes()).into_bytes());
        }

        let bodies = if self.takes_groups {
            split_group(input.body)
        } else {
            vec![input.body]
        };
        let inputs: Vec<_> = bodies
            .into_iter()
            .map(|body| Input { body, ..input })
            .collect();

        let arguments = self.arguments.display(&inputs)?;
        if !arguments.is_empty() {
            parts.push(arguments);
        }
        Ok(parts.join(&b' '))
    }
}
