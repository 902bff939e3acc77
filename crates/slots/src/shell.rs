//! The shell that runs the command of `worker run`, if that command is a shell command line.

use crate::lookup::find_program;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use wq_base::command_text::{Destination, Part};
use wq_base::{Fault, Kind, escape};
use wq_template::{Dialect, Line};

pub struct Shell {
    pub(super) path: PathBuf,
    is_bash: bool,
}

impl Shell {
    /// Chooses bash if this machine has it, and otherwise sh. Fails if `line` would fail for every input, because of
    /// a syntax error or a missing program. A `travelling` program arrives only with each input.
    pub fn for_line(line: &Line, travelling: Option<&Path>) -> Result<Self, Fault> {
        let bash = find_program("bash".as_ref());
        let shell = Self {
            is_bash: bash.is_ok(),
            path: bash.or_else(|_| find_program("/bin/sh".as_ref()))?,
        };

        let script = line.skeleton();
        shell.check_syntax(&script)?;
        if let (Some(name), None) = (first_program(&script), travelling) {
            shell.check_program(name)?;
        }
        Ok(shell)
    }

    pub(super) fn dialect(&self) -> Dialect {
        if self.is_bash {
            Dialect::Bash
        } else {
            Dialect::Sh
        }
    }

    /// Returns the shell's name, and the arguments that precede the script.
    pub(super) fn words(&self) -> &'static [&'static str] {
        if self.is_bash {
            // Without `--norc`, bash may read ~/.bashrc if it was started under sshd.
            &["bash", "--norc", "-c", "--"]
        } else {
            &["sh", "-c", "--"]
        }
    }

    fn check_syntax(&self, script: &[u8]) -> Result<(), Fault> {
        // Enable bash's extended patterns (`extglob`) for the syntax check. The script may turn them on itself before
        // using them, but that has no effect here, because `-n` only parses the script.
        let options: &[_] = if self.is_bash {
            &["-O", "extglob", "-n"]
        } else {
            &["-n"]
        };
        let Some(failure) = self.failure(options, &[OsStr::from_bytes(script)]) else {
            return Ok(());
        };

        let reason = failure.stderr.split(|byte| *byte == b'\n').next();
        let reason = without_private_token(&escape(reason.unwrap_or_default()));
        let text = format!("the shell cannot read COMMAND: {reason}");
        Err(Fault::new(Kind::Config, text))
    }

    /// Fails if the command `name` does not exist. This asks the shell, because only the shell knows its builtins and
    /// functions.
    fn check_program(&self, name: &OsStr) -> Result<(), Fault> {
        match self.failure(&[], &[r#"command -v -- "$0""#.as_ref(), name]) {
            Some(_) => find_program(name).map(drop),
            None => Ok(()),
        }
    }

    /// Runs the shell with `options` and `arguments`, and returns its output if it exits with a failure code. Returns
    /// `None` if the shell cannot start, because the tasks will report that.
    fn failure(&self, options: &[&str], arguments: &[&OsStr]) -> Option<Output> {
        let mut command = Command::new(&self.path);
        if self.is_bash {
            command.arg("--norc");
        }
        command.args(options).args(["-c", "--"]).args(arguments);
        // Translated messages have other quotation marks than `without_private_token` knows.
        command.env("LC_ALL", "C");

        let output = command.stdin(Stdio::null()).output().ok()?;
        match output.status.code()? {
            0 => None,
            _ => Some(output),
        }
    }
}

/// Shortens the shell's `message` if it has a token of the command that may not be quoted. Bash puts a token between a
/// backquote and an apostrophe, and the other shells quote only operators and keywords.
fn without_private_token(message: &str) -> String {
    let Some((start, quoted)) = message.split_once('`') else {
        return message.to_owned();
    };

    let token = quoted.strip_suffix('\'').unwrap_or(quoted);
    if Part::Argument.may_quote(token.as_bytes(), Destination::Stderr) {
        message.to_owned()
    } else {
        format!("{start}(not shown outside a terminal)")
    }
}

/// Returns the program that the shell command line `text` starts with. Returns `None` if the name has special
/// characters, or if the line might work without that program, as with `||` or `;`.
fn first_program(text: &[u8]) -> Option<&OsStr> {
    let text = text.trim_ascii();
    let name = text.split(u8::is_ascii_whitespace).next()?;

    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-./_".contains(byte);
    let continues = text.windows(2).any(|pair| pair == b"||" || pair == b"()")
        || text.iter().any(|byte| b";\n".contains(byte));
    if name.is_empty() || !name.iter().all(is_plain) || continues {
        return None;
    }
    Some(OsStr::from_bytes(name))
}
