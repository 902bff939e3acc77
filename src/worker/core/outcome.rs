//! A command has ended: the only place where it is decided what becomes of its task, by the
//! user's [`FailurePolicy`].

use super::messages::{self, AttemptReport};
use super::stop::Reason;
use super::tasks::Held;
use super::{Ack, Step, Worker};
use crate::base::{Fault, Kind, duration_in, escape};
use crate::task::Task;
use clap::{Args, ValueEnum};
use humantime::format_duration;
use std::time::Duration;

/// If this many tasks end as if a program was missing, and no command ended otherwise, the host is at fault.
const ENOUGH: usize = 3;

impl Worker {
    /// The command for a task has ended.
    pub(super) fn ended(&mut self, held: Held, outcome: Outcome) {
        if self.stop.is_forced() {
            // It was we who ended it: no outcome.
            return self.interrupt(held);
        }
        let (task, acks_after) = (&held.job.task, self.settings.ack == Ack::After);
        if acks_after && outcome.status != ExitStatus::Exit(0) && self.cancelled.has(task) {
            self.tally.begun -= 1;
            return self.cancel(held);
        }
        // Who stops this worker may have ended it, too: systemd signals all processes of a service.
        let is_stopped = self.is_told_to_stop() && outcome.status.is_stop();
        if acks_after && (is_stopped || self.may_lack_program(task, &outcome)) {
            self.tally.begun -= 1;
            return self.hand_on(held);
        }
        self.tally.outcomes += 1;
        self.idle.since = Some(self.now);
        let took = self.now.saturating_duration_since(held.since);
        self.ahead.ran(held.since, took, self.settings.slots);
        let attempt = messages::attempt(task);
        let next = self.settings.policy.decide(&outcome.status, attempt);
        match next {
            Disposition::Done => self.tell(&held, Step::Done(took)),
            _ => self.tell(&held, Step::Failed(took, outcome.status.clone(), next)),
        }
        if acks_after {
            self.settle(held, next, AttemptReport::of(outcome, took, self.wall));
        }
        if self.tally.outcomes >= self.max_tasks() {
            self.stop(Reason::MaxTasks);
        }
    }

    /// Whether a command may have ended for lack of a program: a shell ends with 126 or 127 then. One such task
    /// may be at fault itself. If several end like this and no command ended otherwise, the worker would fail
    /// all tasks, and faster than others do them: it stops.
    fn may_lack_program(&mut self, task: &Task, outcome: &Outcome) -> bool {
        match outcome.status {
            ExitStatus::Exit(code @ (126 | 127)) if !self.settings.policy.is_fatal(code) => {}
            ExitStatus::Exit(126 | 127) | ExitStatus::NotStarted(_) | ExitStatus::Impossible(_) => {
                return false;
            }
            _ => self.tally.has_run = true,
        }
        // One that comes again has had its chance elsewhere.
        let this = (task.id(), &task.body);
        if self.tally.has_run || !self.tally.unproven.insert(messages::hash(this)) {
            return false;
        }
        if self.tally.unproven.len() == ENOUGH {
            let mut lines = outcome.stderr.rsplit(|byte| *byte == b'\n');
            let last = lines.find(|line| !line.is_empty()).unwrap_or_default();
            let text = format!(
                "this host lacks what COMMAND runs: {ENOUGH} tasks ended with {} and none otherwise; they \
                 go back to the queue: {}",
                outcome.status.describe(),
                escape(last)
            );
            self.fail(Fault::new(Kind::SetUp, text));
        }
        true
    }
}

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExitStatus {
    /// It ended by itself.
    Exit(i32),
    /// A signal ended it.
    Signal(i32),
    /// It was ended because it took longer than `--timeout`.
    TimedOut(Duration),
    /// It could not be started for now; why.
    NotStarted(String),
    /// It can never be started for this task; why.
    Impossible(String),
    /// A command that reads lines refused this one, or did not answer it; why.
    Refused(String),
}

impl ExitStatus {
    /// The words for people, and for the header `task-error`.
    pub fn describe(&self) -> String {
        match self {
            Self::Exit(code) => format!("exit code {code}"),
            Self::Signal(signal) => format!("ended by signal {signal}{}", signal_name(*signal)),
            Self::TimedOut(limit) => {
                format!("took longer than {} (--timeout)", format_duration(*limit))
            }
            Self::NotStarted(why) => format!("could not be started: {why}"),
            Self::Impossible(why) | Self::Refused(why) => why.clone(),
        }
    }

    /// Whether the worker may stop with it, or for it, so that no slot begins its next task by itself.
    pub fn leaves_open(&self) -> bool {
        self.is_stop() || matches!(self, Self::Exit(126 | 127))
    }

    /// Whether programs end like this when they are told to stop: by HUP, INT or TERM, or with the exit
    /// code that a shell makes of these. ffmpeg's is 255.
    pub fn is_stop(&self) -> bool {
        matches!(
            self,
            Self::Signal(1 | 2 | 15) | Self::Exit(129 | 130 | 143 | 255)
        )
    }
}

/// The names of the signals that end programs in practice. Their numbers are those of POSIX.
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

/// What a command left: how it ended, and what of its output others are told.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// How it ended.
    pub status: ExitStatus,
    /// The last 2 KiB of stderr.
    pub stderr: Vec<u8>,
    /// stdout, where a result is wanted.
    pub result: Vec<u8>,
    /// Whether `result` is not all of it.
    pub is_truncated: bool,
}

impl From<ExitStatus> for Outcome {
    /// An outcome without output.
    fn from(status: ExitStatus) -> Self {
        Self {
            status,
            stderr: Vec::new(),
            result: Vec::new(),
            is_truncated: false,
        }
    }
}

/// What becomes of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disposition {
    /// It is done.
    #[default]
    Done,
    /// It is tried again after a pause.
    Retry(Duration),
    /// It goes to the end of the queue.
    Requeue,
    /// It is put with the dead letters.
    DeadLetter,
    /// It is forgotten.
    Drop,
    /// The same, as users have cancelled it.
    Cancel,
    /// It has no outcome: a copy that counts one more return goes to the end of the queue.
    CountReturn,
    /// The same with a copy that counts nothing, for other workers.
    HandOn,
}

impl Disposition {
    /// What its result says, if the task is over.
    pub(super) fn word_in_result(self) -> Option<&'static str> {
        match self {
            Self::Done => Some("done"),
            Self::DeadLetter => Some("dead-lettered"),
            Self::Drop => Some("dropped"),
            Self::Cancel => Some("cancelled"),
            Self::Retry(_) | Self::Requeue | Self::CountReturn | Self::HandOn => None,
        }
    }

    /// Whether the task has had an outcome.
    pub(super) fn is_outcome(self) -> bool {
        !matches!(self, Self::CountReturn | Self::HandOn)
    }
}

/// What becomes of a task whose command has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum OnFailure {
    /// Try again after a pause, up to --retries times, then put it in the dead-letter queue
    Retry,
    /// Put it back at the end of the queue at once, any number of times
    Requeue,
    /// Put it in the dead-letter queue
    DeadLetter,
    /// Discard it
    Drop,
}

/// What the user wants of failures.
#[derive(Args, Clone, Debug)]
pub struct FailurePolicy {
    /// What to do with a task whose COMMAND failed
    #[arg(long, value_name = "WHAT", default_value = "retry")]
    pub on_failure: OnFailure,

    /// Retry a failed task up to N times
    #[arg(long, alias = "retry", value_name = "N", default_value = "3")]
    pub retries: u32,

    /// Wait DUR before the first retry, twice as long before each further one
    #[arg(long, value_name = "DUR", default_value = "1s", value_parser = pause)]
    pub backoff: Duration,

    /// Wait at most DUR before a retry
    #[arg(long, value_name = "DUR", default_value = "5m", value_parser = pause)]
    pub backoff_max: Duration,

    /// Dead-letter a task at once after these exit codes, separated by commas
    #[arg(long, value_name = "CODE", value_delimiter = ',', value_parser = exit_code)]
    pub fatal_exit: Vec<u8>,
}

fn exit_code(text: &str) -> Result<u8, String> {
    let code = text.trim().parse();
    code.map_err(|_| "it must be a number from 0 to 255".to_owned())
}

/// A pause that the broker can measure: whole milliseconds, and at most what `x-message-ttl` and
/// `x-expires` can express (2^32 - 1 ms; the queue lives a little longer than its tasks).
fn pause(text: &str) -> Result<Duration, String> {
    let range = Duration::from_millis(1)..=Duration::from_secs(20 * 24 * 60 * 60);
    duration_in(text, range, "it must be between 1ms and 20 days")
}

impl FailurePolicy {
    /// What becomes of a task whose `attempt`, counted from 1, ended like this.
    pub fn decide(&self, status: &ExitStatus, attempt: u64) -> Disposition {
        match (status, self.on_failure) {
            (ExitStatus::Exit(0), _) => Disposition::Done,
            (ExitStatus::Exit(code), _) if self.is_fatal(*code) => Disposition::DeadLetter,
            (ExitStatus::Impossible(_), _) | (_, OnFailure::DeadLetter) => Disposition::DeadLetter,
            (_, OnFailure::Retry) if attempt > u64::from(self.retries) => Disposition::DeadLetter,
            (_, OnFailure::Retry) => Disposition::Retry(self.pause(attempt)),
            (_, OnFailure::Requeue) => Disposition::Requeue,
            (_, OnFailure::Drop) => Disposition::Drop,
        }
    }

    /// Whether a task that ended with this code becomes a dead letter at once.
    pub fn is_fatal(&self, code: i32) -> bool {
        u8::try_from(code).is_ok_and(|code| self.fatal_exit.contains(&code))
    }

    /// The pauses that a task goes through if it fails every time; the first few of them.
    pub fn retry_delays(&self) -> Vec<Duration> {
        /// Beyond this many the pauses are minutes, or no longer grow.
        const MANY: u64 = 8;
        if self.on_failure != OnFailure::Retry {
            return Vec::new();
        }
        let attempts = 1..=u64::from(self.retries).min(MANY);
        let mut pauses: Vec<Duration> = attempts.map(|attempt| self.pause(attempt)).collect();
        pauses.dedup();
        pauses
    }

    /// The pause after the failure of `attempt`: it doubles from one to the next.
    fn pause(&self, attempt: u64) -> Duration {
        let doublings = u32::try_from(attempt.saturating_sub(1)).unwrap_or(u32::MAX);
        let factor = 2_u32.checked_pow(doublings).unwrap_or(u32::MAX);
        self.backoff.saturating_mul(factor).min(self.backoff_max)
    }
}

#[cfg(test)]
mod tests;
