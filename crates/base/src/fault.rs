//! The crate's typed error, which determines the exit code and whether a retry can help.

use serde::{Deserialize, Serialize};
use std::fmt;

/// The category of a [`Fault`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// No connection could be established. A retry may succeed.
    Unreachable,
    /// The server at the address does not speak the expected protocol.
    NotAmqp,
    /// An open connection or channel was lost. A retry may succeed.
    Lost,
    /// A queue exists, but its node or its leader does not respond. The connection is still usable.
    Unavailable,
    /// The broker closed the channel because a task was not acknowledged in time.
    AcknowledgementTimeout,
    /// The broker refused the credentials or the vhost, or the user lacks a permission.
    Refused,
    /// The queue is missing, cannot be declared, or exists with different properties.
    Queue,
    /// The broker did not accept a task.
    NotAccepted,
    /// The command line parses, but is certainly not what the user means. Nothing has run.
    Usage,
    /// A configured URL, file or command is invalid.
    Config,
    /// A file, stdin or stdout could not be read or written.
    InputOutput,
    /// The program that reads stdout has closed the pipe, as `head` does. No error message is printed for this fault.
    StdoutClosed,
    /// Any other error.
    Other,
    /// The user interrupted the command before all tasks were confirmed or finished.
    Interrupted,
    /// `worker -S`, which runs workers on other hosts over ssh, could not start a worker on any of its hosts.
    NoHost,
    /// Another process, such as a worker on a remote host, has failed. This process exits with the same code.
    Relayed(ExitCode),
}

/// An error with a [`Kind`]. Its message is one line that says what failed, on which queue, file or host, and how to
/// fix it. The message never contains a password.
#[derive(Clone, Debug)]
pub struct Fault {
    /// The error category.
    pub kind: Kind,
    message: String,
    reply: Option<Reply>,
    /// Shell commands that the user can copy to fix the problem. They are printed below the error message.
    commands: Vec<String>,
}

/// The reply code and text with which the broker closed a channel or connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// AMQP's reply code, for example 406 for `PRECONDITION_FAILED`.
    pub code: u16,
    /// The raw reply text. Escape it before printing.
    pub text: String,
}

/// A broker resource that an administrator can limit per user, vhost, node or cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Limit {
    /// The limit on connections (`max-connections`). When it is reached, the broker refuses the handshake.
    Connections,
    /// The limit on channels (`max-channels` or `channel_max`). When it is exceeded, the broker closes the whole
    /// connection.
    Channels,
    /// The limit on queues (`max-queues`). When it is reached, the broker closes the channel that declares a further
    /// queue.
    Queues,
}

impl Reply {
    /// Returns the reply text without the leading error name, such as `NOT_ALLOWED - `.
    pub(super) fn detail(&self) -> &str {
        self.text
            .split_once(" - ")
            .map_or(&self.text, |(_, detail)| detail)
    }

    /// Returns the limit that this reply reports as reached, if any.
    ///
    /// The limit is recognized mainly by the start and the end of the reply text, because the middle quotes names that
    /// users chose. The end may be missing, because RabbitMQ truncates the text to 255 bytes if a name is long.
    pub fn limit(&self) -> Option<Limit> {
        let detail = self.detail();
        let is_reached = detail.ends_with(") is reached");
        let is_truncated = detail.ends_with("...");

        match self.code {
            530 if detail.starts_with("number of channels opened") => Some(Limit::Channels),
            530 if is_reached || detail.starts_with("connection refused") => {
                Some(Limit::Connections)
            }
            530 if is_truncated && detail.contains("': connection limit") => {
                Some(Limit::Connections)
            }
            406 if detail.starts_with("cannot declare queue ") && (is_reached || is_truncated) => {
                Some(Limit::Queues)
            }
            _ => None,
        }
    }
}

impl Fault {
    /// Creates a fault without a broker reply.
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        let message = message.into();
        Self {
            kind,
            message,
            reply: None,
            commands: Vec::new(),
        }
    }

    /// Creates the fault for an operation that a signal has stopped.
    pub fn interrupted() -> Self {
        Self::new(Kind::Interrupted, "interrupted")
    }

    /// Attaches the broker reply that caused this fault.
    pub fn with_reply(mut self, reply: Reply) -> Self {
        self.reply = Some(reply);
        self
    }

    /// Attaches shell commands that the user can copy to fix the problem. They are printed below the error message.
    pub fn with_commands(mut self, commands: Vec<String>) -> Self {
        self.commands = commands;
        self
    }

    pub fn commands(&self) -> &[String] {
        &self.commands
    }

    /// Returns the broker reply that caused this fault, if any.
    pub fn reply(&self) -> Option<&Reply> {
        self.reply.as_ref()
    }

    /// Returns the broker limit that caused this fault, if any.
    pub fn limit(&self) -> Option<Limit> {
        self.reply()?.limit()
    }

    /// Whether the broker refused a connection, channel or queue because a [`Limit`] is reached.
    pub fn is_limit(&self) -> bool {
        self.limit().is_some()
    }

    /// Whether the broker is unreachable. A connection that is refused because of a limit is not an outage.
    pub fn is_outage(&self) -> bool {
        self.kind == Kind::Unreachable && !self.is_limit()
    }

    /// Whether the fault means that a queue does not respond, although the connection to the broker still works.
    pub fn is_unavailable(&self) -> bool {
        self.kind == Kind::Unavailable
    }

    /// Whether retrying the operation may succeed.
    pub fn is_transient(&self) -> bool {
        matches!(
            self.kind,
            Kind::Unreachable | Kind::Lost | Kind::Unavailable | Kind::AcknowledgementTimeout
        )
    }

    /// Returns the exit code of a command that fails with this fault.
    pub fn exit_code(&self) -> ExitCode {
        match self.kind {
            // 69 is `EX_UNAVAILABLE` in `sysexits.h`.
            Kind::Unreachable
            | Kind::NotAmqp
            | Kind::Lost
            | Kind::Unavailable
            | Kind::AcknowledgementTimeout
            | Kind::NoHost => ExitCode::UNAVAILABLE,
            // 73 is `EX_CANTCREAT` in `sysexits.h`.
            Kind::Queue => ExitCode(73),
            // 74 is `EX_IOERR` in `sysexits.h`.
            Kind::InputOutput | Kind::StdoutClosed => ExitCode(74),
            Kind::NotAccepted => ExitCode::NOT_ACCEPTED,
            // 77 is `EX_NOPERM` in `sysexits.h`.
            Kind::Refused => ExitCode(77),
            // 78 is `EX_CONFIG` in `sysexits.h`.
            Kind::Config => ExitCode(78),
            // 2 is the code of clap's usage errors.
            Kind::Usage => ExitCode(2),
            Kind::Interrupted => ExitCode::INTERRUPTED,
            Kind::Relayed(code) => code,
            Kind::Other => ExitCode::FAILURE,
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Fault {}

/// The exit code of `new_task` and `worker`, following BSD's `sysexits.h`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ExitCode(pub u8);

impl ExitCode {
    /// Success: the broker confirmed all tasks, or the worker finished its running tasks and stopped cleanly.
    pub const DONE: Self = Self(0);
    /// A task failed, or an error has no more specific code.
    pub const FAILURE: Self = Self(1);
    /// The broker cannot be reached (`EX_UNAVAILABLE`).
    pub const UNAVAILABLE: Self = Self(69);
    /// The broker did not accept all tasks; a retry may help (`EX_TEMPFAIL`).
    pub const NOT_ACCEPTED: Self = Self(75);
    /// Interrupted before all tasks were confirmed or finished (128 + SIGINT).
    pub const INTERRUPTED: Self = Self(130);
}
