//! How an attempt ended, or why it could not start.

use crate::sink::OutputRemark;
use humantime::format_duration;
use std::time::Duration;
use wq_base::stderr::error_line;
use wq_base::{Fault, escape};

/// The maximum number of bytes that the summary of a failure quotes from the exit status, and from stderr.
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
    /// The attempt failed for a reason other than an exit status, which the text gives. Either a persistent command
    /// replied with an error or gave no valid reply, or a command did not create its `--output` file.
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

    /// Whether the status is typical of a program that was stopped by HUP, INT or TERM. Besides death by the signal,
    /// this covers the exit codes of shells (128 plus the signal number) and of ffmpeg (255).
    pub fn is_stop(&self) -> bool {
        matches!(
            self,
            Self::Signal(1 | 2 | 15) | Self::Exit(129 | 130 | 143 | 255)
        )
    }
}

/// Returns the name of `signal` in parentheses if the signal commonly terminates programs, and otherwise an empty
/// string. The literal signal numbers are portable, because POSIX fixes them.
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
    /// The command's stdout, if the task's sender requested it as a result.
    pub result: Vec<u8>,
    /// Whether the command's stdout was too large for a result, so that only its start was kept.
    pub is_truncated: bool,
    /// Whether the command's stdout was the worker's terminal, and that terminal was closed during the attempt.
    pub has_lost_terminal: bool,
    /// Whether the persistent command (one process that handles many tasks) seems unable to start: it exited without
    /// reading any of this task, and has never replied to a task on this worker.
    pub is_unread: bool,
    /// How long the slot's persistent command has kept exiting without reading a task. Only meaningful if `is_unread`
    /// is set.
    pub unread_for: Duration,
    /// The path of the attempt's log file under `--log-dir`.
    pub log: Option<String>,
    /// Whether the command was skipped because the task's `--output` file was up to date.
    pub is_up_to_date: bool,
    pub remark: Option<OutputRemark>,
}

impl Outcome {
    /// How long the worker keeps restarting a persistent command that always exits before reading a task. The worker
    /// does not give up at once, because a service that the command needs may still be starting.
    pub const STARTUP_GRACE: Duration = Duration::from_secs(15);

    /// Whether this outcome may cause the worker to stop. If so, the slot must wait for the worker's decision before it
    /// starts its next task.
    pub fn may_stop_worker(&self) -> bool {
        self.is_unread
            || self.status.is_stop()
            || matches!(self.status, ExitStatus::Exit(126 | 127))
    }

    /// Returns a short, escaped summary of a failure: the exit status, and the line of stderr that best describes the
    /// error.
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
            remark: None,
        }
    }
}

/// Why the command cannot be started, whatever the task.
#[derive(Clone, Debug)]
pub enum CannotRun {
    /// The host is temporarily out of memory, processes or file descriptors.
    ForNow(String),
    /// The task needs more room than this host has given it, and goes back to the queue.
    NotHere,
    /// The executable is busy or missing, perhaps because it is being replaced.
    Missing(Fault),
    /// The command will never start, so trying again is useless.
    Ever(Fault),
}

/// How the request for a task's files has ended, under `--transfer`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchEnd {
    Arrived,
    /// The attempt has its outcome without a command, such as a skip.
    Decided,
    /// The task does not fit on this host.
    Elsewhere,
}
