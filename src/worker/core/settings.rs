//! What a worker is set to do, and what can come of a task.

use super::FailurePolicy;
use crate::amqp::Prefetch;
use crate::base::duration;
use crate::cli::positive;
use crate::queues::{QueueName, ReplyPolicy};
use clap::{Args, ValueEnum};
use std::num::NonZeroU64;
use std::time::Duration;

/// What a worker works with.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The work queue.
    pub queue: QueueName,
    /// Where dead letters go.
    pub dead_letters: QueueName,
    /// Which addresses are answered.
    pub replies: ReplyPolicy,
    /// The name of this machine.
    pub host: String,
    /// Tasks at once: at least 1.
    pub slots: usize,
    /// Whether a slot may be given short tasks ahead: its command reads them as lines.
    pub reads_lines: bool,
    /// Unsettled tasks that the broker delivers, at first.
    pub prefetch: Prefetch,
    /// Whether that stays.
    pub prefetching: Prefetching,
    /// When a task is acknowledged.
    pub ack: Ack,
    /// What becomes of failed tasks.
    pub policy: FailurePolicy,
    /// A task that came back this often without an outcome becomes a dead letter; 0: returns are not
    /// counted.
    pub max_redeliveries: u32,
    /// When it ends, and how.
    pub ending: EndSettings,
    /// How long before the end of a connection an acknowledgement may have been lost with it.
    pub unnoticed_loss: Duration,
}

/// How the number of unsettled tasks is found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefetching {
    /// The user has set it.
    Fixed,
    /// It follows from what is measured (`--prefetch auto`).
    Auto,
    /// The same, by default: not on a queue where one consumer does all tasks in their order.
    AutoUnlessOrdered,
}

/// When a worker ends by itself, and how it stops.
#[derive(Args, Clone, Debug)]
pub struct EndSettings {
    /// Exit when the queue is empty and this worker has no running task and no pending retry
    #[arg(long)]
    pub exit_when_empty: bool,

    /// Exit after DUR without a task
    #[arg(value_parser = duration, long, value_name = "DUR")]
    pub idle_timeout: Option<Duration>,

    /// Exit after N tasks
    #[arg(long, value_name = "N", value_parser = positive::<NonZeroU64>)]
    pub max_tasks: Option<NonZeroU64>,

    /// After the first signal, wait at most DUR for running tasks [default: no limit]
    #[arg(value_parser = duration, long, value_name = "DUR")]
    pub grace: Option<Duration>,

    /// `--kill-after`; `None` where the work is pretended and ends at once when it is told to.
    #[arg(skip)]
    pub kill_after: Option<Duration>,
}

/// When a task is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Ack {
    /// After the work
    After,
    /// On delivery: a killed worker loses tasks
    Auto,
    /// Not at all: tasks return when the worker ends, and the broker's memory grows
    Never,
}

/// How a command ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ending {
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

impl Ending {
    /// The words for people, and for the header `task-error`.
    pub fn describe(&self) -> String {
        match self {
            Self::Exit(code) => format!("exit code {code}"),
            Self::Signal(signal) => format!("ended by signal {signal}{}", signal_name(*signal)),
            Self::TimedOut(limit) => {
                format!(
                    "took longer than {} (--timeout)",
                    humantime::format_duration(*limit)
                )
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
    pub ending: Ending,
    /// The last 2 KiB of stderr.
    pub stderr: Vec<u8>,
    /// stdout, where a result is wanted.
    pub result: Vec<u8>,
    /// Whether `result` is not all of it.
    pub is_truncated: bool,
}

impl From<Ending> for Outcome {
    /// An outcome without output.
    fn from(ending: Ending) -> Self {
        Self {
            ending,
            stderr: Vec::new(),
            result: Vec::new(),
            is_truncated: false,
        }
    }
}

/// What becomes of a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Next {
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

impl Next {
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
