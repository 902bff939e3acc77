//! The settings that determine how commands run.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;
use wq_files::output_file::OutputSettings;
use wq_files::transfer::Client;
use wq_template::{Line, Syntax};

/// The user's command and its options.
pub struct CommandConfig {
    pub program: OsString,
    pub arguments: Vec<OsString>,
    /// The shell command line that was built from `program` and `arguments`. If present, a shell runs this line, and
    /// `program` is not started directly.
    pub line: Option<Line>,
    pub mode: Mode,
    pub output: Option<OutputSettings>,
    /// Fetches the files of each task, if the worker runs on a host under `--transfer`.
    pub transfer: Option<Client>,
    /// Whether `worker run` has started the worker. Such a worker also warns about inputs that the command may
    /// misread, such as an input that looks like an option.
    pub is_for_run: bool,
    /// Whether the outcomes go straight into the summary of a run, which those of an added worker do not.
    pub has_summary: bool,
    /// Whether placeholders are allowed inside a script, as in `sh -c '… {}'`, where the shell would run the task's
    /// body as code.
    pub allows_body_as_code: bool,
    /// The exit codes that count as success, like 0 (`--ok-exit`).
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
        /// Whether the task's body is written to stdin even if the arguments already contain it.
        force_stdin: bool,
        /// Whether the inputs of a group become separate arguments.
        takes_groups: bool,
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
    /// `--lines`: one line per request and per reply. A reply belongs to the request that was sent just before it.
    Lines { terminator: u8 },
    /// `--json-lines`: a reply is matched to its task by ID.
    JsonLines,
}

/// How long a command may run.
#[derive(Clone, Copy, Debug)]
pub struct TimeLimits {
    /// How long a task may run before its command is sent the TERM signal.
    pub timeout: Option<Duration>,
    /// How long a command has to exit before it is sent KILL. The time starts at TERM, or when the stdin of a
    /// persistent command is closed.
    pub kill_after: Duration,
}

/// How a command's environment differs from the worker's.
#[derive(Default)]
pub struct EnvironmentConfig {
    pub queue: String,
    /// The broker's URL with its password, which commands receive as `AMQP_URL`. `None` unless commands may send tasks.
    pub url: Option<String>,
    /// The name of an extra environment variable that receives the slot number, counted from 0.
    pub slot_variable: Option<String>,
    /// The files that hold the broker's password or private key.
    pub secret_files: Vec<PathBuf>,
}
