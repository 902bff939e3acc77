//! How an attempt ended, or why it could not start.

use crate::stderr::error_line;
use humantime::format_duration;
use std::time::Duration;
use work_queue::base::{Fault, escape};

/// How many bytes of the status and of stderr a summary quotes.
const SUMMARY_PREVIEW: usize = 200;

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// The command exited with this code.
    Exit(i32),
    /// This signal terminated the command.
    Signal(i32),
    /// The command exceeded this `--timeout`.
    TimedOut(Duration),
    /// The command could not be started, for a reason that a retry may overcome.
    NotStarted(String),
    /// The command can never run this task, for example because a placeholder has no value.
    Impossible(String),
    /// A persistent command replied with an error or gave no valid reply, or a command left no file for `--output`.
    Refused(String),
}

impl ExitStatus {
    /// Returns the description of the status for users and for the header `task-error`.
    pub fn describe(&self) -> String {
        match self {
            Self::Exit(code) => format!("exit code {code}"),
            Self::Signal(signal) => format!("ended by signal {signal}{}", signal_name(*signal)),
            Self::TimedOut(limit) => {
                format!("took longer than {} (--timeout)", format_duration(*limit))
            }
            Self::NotStarted(reason) => format!("could not be started: {reason}"),
            Self::Impossible(reason) | Self::Refused(reason) => reason.clone(),
        }
    }

    /// Whether the status is typical of a program that received HUP, INT or TERM. Shells report
    /// these as 128 plus the signal, and ffmpeg as 255.
    pub fn is_stop(&self) -> bool {
        matches!(
            self,
            Self::Signal(1 | 2 | 15) | Self::Exit(129 | 130 | 143 | 255)
        )
    }
}

/// Returns the name of `signal` in parentheses if the signal commonly terminates programs, and otherwise an empty
/// string. POSIX fixes the numbers that are written out here.
fn signal_name(signal: i32) -> &'static str {
    match signal {
        1 => " (HUP)",
        2 => " (INT)",
        6 => " (ABRT)",
        9 => " (KILL; out of memory?)",
        13 => " (PIPE)",
        15 => " (TERM)",
        _ if signal == rustix::process::Signal::SEGV.as_raw() => " (SEGV)",
        _ => "",
    }
}

/// The exit status of an attempt, and the output that goes into results and dead letters.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    pub status: ExitStatus,
    /// The last 2 KiB of stderr.
    pub stderr: Vec<u8>,
    /// Stdout, if the sender requested a result.
    pub result: Vec<u8>,
    /// Whether `result` is only the start of stdout.
    pub is_truncated: bool,
    /// The command's stdout was the worker's terminal, which was closed during the attempt.
    pub has_lost_terminal: bool,
    /// The persistent command has exited without reading any of the task, and has never replied on this worker.
    pub is_unread: bool,
    /// If `is_unread` is set, how long the slot's persistent command has kept exiting without reading a task.
    pub unread_for: Duration,
    /// The file under `--log-dir`.
    pub log: Option<String>,
    /// No command has run, because the file of `--output` is up to date.
    pub is_up_to_date: bool,
}

impl Outcome {
    /// How long a persistent command may keep exiting before it reads a task, since a service that it
    /// needs may still be starting.
    pub const STARTUP_GRACE: Duration = Duration::from_secs(15);

    /// Whether the worker may stop after this outcome. If so, the slot must not start its next task
    /// by itself.
    pub fn may_stop_worker(&self) -> bool {
        self.is_unread
            || self.status.is_stop()
            || matches!(self.status, ExitStatus::Exit(126 | 127))
    }

    /// Returns the start of the status description and of the error line of stderr, escaped.
    pub fn summary(&self) -> String {
        let preview = |text: &[u8]| escape(&text[..text.len().min(SUMMARY_PREVIEW)]);
        let status = preview(self.status.describe().as_bytes());
        match error_line(&self.stderr) {
            Some(line) => format!("{status}: {}", preview(&line)),
            None => status,
        }
    }
}

impl From<ExitStatus> for Outcome {
    /// Creates an outcome without output.
    fn from(status: ExitStatus) -> Self {
        Self {
            status,
            stderr: Vec::new(),
            result: Vec::new(),
            is_truncated: false,
            has_lost_terminal: false,
            is_unread: false,
            unread_for: Duration::ZERO,
            log: None,
            is_up_to_date: false,
        }
    }
}

/// Why the command cannot be started, whatever the task.
#[derive(Clone, Debug)]
pub enum CannotRun {
    /// The host is temporarily out of memory, processes or file descriptors.
    ForNow(String),
    /// The executable is busy or missing, perhaps because it is being replaced.
    Missing(Fault),
    /// The failure is permanent.
    Ever(Fault),
}
