//! The settings that determine how commands run.

use crate::template::{Line, Syntax};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

/// The user's command and its options.
pub struct CommandConfig {
    pub program: OsString,
    pub arguments: Vec<OsString>,
    /// The shell line that was compiled from `program` and `arguments`. If it is present, a shell runs it instead.
    pub line: Option<Line>,
    pub mode: Mode,
    /// Whether `worker run` has started the worker. Such a worker also warns about inputs that the command may
    /// misread, such as an input that looks like an option.
    pub is_for_run: bool,
    /// Whether a shell's script may contain placeholders.
    pub allows_body_as_code: bool,
    /// The exit codes that count as 0.
    pub ok_exit: Vec<u8>,
    pub limits: TimeLimits,
    pub environment: EnvironmentConfig,
}

/// How a command receives its tasks.
#[derive(Clone, Debug)]
pub enum Mode {
    /// One process per task.
    OneShot {
        syntax: Syntax,
        /// The body goes to stdin even if the arguments contain it.
        force_stdin: bool,
    },
    /// One process per slot, which reads requests and writes replies.
    Persistent(Protocol),
}

impl Mode {
    pub(super) fn syntax(&self) -> &Syntax {
        match self {
            Self::OneShot { syntax, .. } => syntax,
            Self::Persistent(_) => &Syntax::Literal,
        }
    }
}

/// The format of a persistent command's requests and replies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// `--lines`: a reply is matched to its task by position.
    Lines { terminator: u8 },
    /// `--json-lines`: a reply is matched to its task by ID.
    JsonLines,
}

/// How long a command may run.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimits {
    /// The time from the start of a task to TERM.
    pub timeout: Option<Duration>,
    /// The time from TERM, or from closing a persistent command's stdin, to KILL.
    pub kill_after: Duration,
}

/// How a command's environment differs from the worker's.
#[derive(Default)]
pub struct EnvironmentConfig {
    pub queue: String,
    /// The broker's URL with its password, if commands may send tasks.
    pub url: Option<String>,
    /// The variable that receives the slot number, counted from 0.
    pub slot_variable: Option<String>,
    /// The files that hold the broker's password or private key.
    pub secret_files: Vec<PathBuf>,
}
