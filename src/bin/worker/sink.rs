//! The interface between a job's owner, `worker run`, and the workers that it starts.
//!
//! Such a worker prints no output itself. It hands each final outcome to an [`OutcomeSink`], and acknowledges
//! the task once the sink has recorded it.

mod hosts;

pub use hosts::{HostFate, HostFates};

use crossbeam_channel::Receiver;
use serde::{Deserialize, Serialize};
use std::io;
use std::ops::Range;
use std::time::Duration;
use work_queue::output::SpillBuffer;
use work_queue::task::{MAX_BATCH, Task};

/// The maximum number of positions or ranges in one message between `worker run` and a host.
pub const MAX_RANGES: usize = 1000;

/// Wakes the thread that reads [`Notice`]s. It must not block.
pub type Waker = Box<dyn Fn() + Send>;

/// Takes the outcomes of a job's tasks.
pub trait OutcomeSink {
    fn settings(&self) -> &JobSettings;

    /// Returns the positions of the inputs that must not run again.
    fn finished(&self) -> Vec<Range<u64>>;

    /// Returns a receiver for the sink's notices, and replaces any earlier subscriber. The sink calls `wake` when a
    /// notice comes from another thread.
    fn subscribe(&self, wake: Waker) -> Receiver<Notice>;

    /// Delivers or stores the output of a task's last attempt, and records its outcome.
    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt;

    /// Receives an event that is not a final outcome, with the `output` that belongs to the event.
    fn report(&self, progress: &Progress, output: &Output);
}

/// What a command has written.
#[derive(Debug, Default)]
pub struct Output {
    pub stdout: SpillBuffer,
    pub stderr: SpillBuffer,
}

impl Output {
    pub fn is_empty(&self) -> bool {
        self.stdout.is_empty() && self.stderr.is_empty()
    }

    pub fn append(&mut self, more: &Self) -> io::Result<()> {
        more.stdout.copy_to(&mut self.stdout)?;
        more.stderr.copy_to(&mut self.stderr)
    }
}

/// What a job asks of its workers.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct JobSettings {
    pub batches: Batches,
    pub tag: Option<Tag>,
    pub live: Live,
    /// Whether a success (or, in the next field, a failure) may halt the job. If so, no task starts until the
    /// outcome is recorded.
    pub halts_on_success: bool,
    pub halts_on_failure: bool,
    /// Each outcome must have its [`Attempt`].
    pub wants_attempts: bool,
    /// Each start must be reported as [`Progress::Started`].
    pub wants_starts: bool,
    /// The sink is that of `worker --job`, so the job's ledger learns the outcomes from the history.
    pub is_joined: bool,
}

impl JobSettings {
    pub fn may_halt(&self) -> bool {
        self.halts_on_success || self.halts_on_failure
    }
}

/// The batch IDs of a job's input lists. Each list has the ID of the previous list plus one, and only the latest
/// list is valid.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Batches {
    latest: String,
    earlier: u64,
}

impl Batches {
    /// Creates the IDs for a job whose first list has the ID `first`, and which has had `later` more lists since.
    pub fn new(first: &str, later: u64) -> Self {
        let latest = batch_number(first).unwrap_or_default().wrapping_add(later);
        Self {
            latest: format!("{:012x}", latest & MAX_BATCH),
            earlier: later,
        }
    }

    pub fn latest(&self) -> &str {
        &self.latest
    }

    pub fn latest_number(&self) -> u64 {
        batch_number(&self.latest).unwrap_or_default()
    }

    /// Whether the list with the ID `batch` has been replaced by a later list.
    pub fn is_replaced(&self, batch: &str) -> bool {
        let age = |number| self.latest_number().wrapping_sub(number) & MAX_BATCH;
        batch_number(batch).is_some_and(|number| (1..=self.earlier).contains(&age(number)))
    }

    /// Whether `task` belongs to a list that has been replaced by a later list.
    pub fn is_stale(&self, task: &Task) -> bool {
        self.earlier > 0 && task.batch().is_some_and(|batch| self.is_replaced(batch))
    }
}

fn batch_number(batch: &str) -> Option<u64> {
    u64::from_str_radix(batch, 16).ok()
}

/// What precedes each line of a task's output.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub enum Tag {
    Input,
    /// A text with placeholders.
    Template(String),
}

/// When the lines of a task are printed while it runs.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Live {
    Never,
    WithOneSlot,
    Always,
}

/// An event other than a final outcome. Each number is the position of an input in the job's list, as in
/// [`TaskOutcome`].
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Progress {
    /// The worker has started its first task that is not from the job's list.
    Added,
    /// The command of this input starts. The text is the input as a line.
    Started(u64, String),
    /// The workers of `-S` have exited.
    Hosts(HostFates),
    /// An attempt has printed whole lines.
    Lines(Option<u64>),
    /// An attempt has ended, and the task will run again. The failure is `None` if the attempt was interrupted.
    Retry(Option<u64>, Option<Box<Failure>>),
    /// These inputs have succeeded with a reply that may be wrong.
    Suspect(Vec<u64>),
}

/// A failed attempt. The texts are escaped.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Failure {
    pub input: String,
    /// The status, and the line of stderr that explains it.
    pub error: String,
    pub is_exit_1: bool,
    pub has_stderr: bool,
}

/// The end of a task's last attempt.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct TaskOutcome {
    /// The position in the job's list, counted from 1, or `None` if the task was added to the queue in another way.
    pub position: Option<u64>,
    pub ending: Ending,
    /// No command has run, because of `--output`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_up_to_date: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<Failure>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<Box<Attempt>>,
}

/// What a job log says about a task's last attempt.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Attempt {
    pub host: String,
    /// The slot, from 0.
    pub slot: usize,
    /// The time since 1970, by the worker's clock.
    pub started: Duration,
    pub elapsed: Duration,
    /// The exit code and the signal are both 0 only after a success.
    pub exit_code: u8,
    pub signal: u8,
    /// The task's body, which may be truncated. `body_size` is its full size in bytes.
    pub body: Vec<u8>,
    pub body_size: usize,
}

/// How a task has ended.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, strum::AsRefStr, strum::EnumString,
)]
#[strum(serialize_all = "lowercase")]
pub enum Ending {
    Done,
    /// The task has succeeded, but not at its first attempt.
    Retried,
    /// The task was cancelled or dropped.
    Discarded,
    Dead,
}

impl Ending {
    pub fn is_success(self) -> bool {
        matches!(self, Self::Done | Self::Retried)
    }

    /// Whether the task must not run again. A dead letter may be replayed.
    pub fn is_final(self) -> bool {
        self != Self::Dead
    }
}

/// Whether a task may be acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    Recorded,
    /// [`Notice::Recorded`] or [`Notice::Closed`] follows.
    Pending,
}

/// What a sink tells its worker.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Notice {
    /// The inputs at these positions have finished on other workers.
    Finished(Vec<Range<u64>>),
    /// The inputs at these positions have failed in an earlier session.
    FailedEarlier(Vec<Range<u64>>),
    /// The total number of pending outcomes that are recorded by now.
    Recorded(u64),
    /// Every input has an outcome, so the worker exits as soon as it is idle.
    Complete,
    /// No further task may start.
    Halt(Halt),
    /// Nothing more can be recorded.
    Closed,
}

/// What happens to the running tasks of a halted job.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum Halt {
    Drain,
    Terminate,
}
