//! The interface through which workers hand the outcomes of tasks to the `worker run` that has started them.
//!
//! Such a worker prints no output itself. It hands each final outcome to an [`OutcomeSink`], and acknowledges the task
//! once the sink has recorded it.

mod hosted;
mod hosts;

pub use hosted::Hosted;
pub use hosts::{HostFate, HostFates};
pub use wq_base::outcome::{Ending, Output};

use crossbeam_channel::Receiver;
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;
use wq_base::outdated::Cause;
use wq_files::transfer::{ByteCounts, InputCheck};
use wq_queue::task::Batches;
use wq_template::Tag;

/// The maximum number of input positions, or ranges of positions, in one message between `worker run` and a remote
/// worker.
pub const MAX_RANGES: usize = 1000;

/// A function that wakes the worker's thread when `worker run` has sent it a message, a [`Notice`]. The function must
/// not block.
pub type Waker = Box<dyn Fn() + Send>;

/// Receives the outcomes and the output of a job's tasks from a worker.
pub trait OutcomeSink {
    fn settings(&self) -> &JobSettings;

    /// Returns the positions, in the job's input list, of the inputs that are finished and must not run again.
    fn finished(&self) -> Vec<Range<u64>>;

    /// Returns a new channel on which the worker receives the messages of `worker run`, such as a halt, and disconnects
    /// any earlier channel. `wake` is called whenever such a message is sent from another thread.
    fn subscribe(&self, wake: Waker) -> Receiver<Notice>;

    /// Delivers or stores the output of a task's last attempt, and records its outcome.
    fn record(&self, outcome: &TaskOutcome, output: &Output) -> Receipt;

    /// Receives an event that is not a final outcome, with the `output` that belongs to the event.
    fn report(&self, progress: &Progress, output: &Output);

    /// Returns the check of the inputs whose files a host asks for under `--transfer`. `None` where the job's list is not
    /// at hand.
    fn input_check(&self) -> Option<InputCheck>;
}

/// The settings of `worker run` that its workers must apply.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct JobSettings {
    pub batches: Batches,
    pub tag: Option<Tag>,
    pub live: Live,
    /// Whether a successful task may halt the job under `--halt`. If so, after each success the worker starts no
    /// further task until `worker run` has recorded the outcome. `halts_on_failure` is the same for failed tasks.
    pub halts_on_success: bool,
    pub halts_on_failure: bool,
    /// Whether the worker must include the details of the last [`Attempt`] in each outcome.
    pub wants_attempts: bool,
    /// Whether the worker must report the start of each task as [`Progress::Started`].
    pub wants_starts: bool,
    /// For which `--output` files the worker must include a [`StoredFile`] in the outcome.
    pub wanted_files: WantedFiles,
    /// Whether the worker has joined the job with `worker --job`. `worker run` then learns its outcomes from the job's
    /// state directory and history, and not directly.
    pub is_joined: bool,
}

impl JobSettings {
    pub fn may_halt(&self) -> bool {
        self.halts_on_success || self.halts_on_failure
    }
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum WantedFiles {
    None,
    /// The output files that are made on the remote hosts of `-S`.
    OfHosts,
    All,
}

/// An `--output` file that a worker on another machine has made, or has found up to date.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct StoredFile {
    pub host: String,
    /// The file's path, which starts at the commands' working directory if it is relative.
    pub path: Vec<u8>,
    /// When the file was last modified, after the start of 1970.
    #[serde(default)]
    pub modified: Option<Duration>,
}

/// In which cases a task's output is printed line by line while it runs, instead of when it ends.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Live {
    Never,
    WithOneSlot,
    Always,
}

/// An event that a worker reports to `worker run`, other than a task's final outcome. Each number is the position of an
/// input in the job's list, as in [`TaskOutcome`].
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Progress {
    /// The worker has started a task that is not from the job's input list, such as a task that another task has sent.
    /// Only the first such task is reported.
    Added,
    /// The command starts for the input at this position. The text is the input, formatted as one line.
    Started(u64, String),
    /// The remote workers of `-S` have exited. Holds what has happened to each host.
    Hosts(HostFates),
    /// The remote workers of `-S` have exited, and this many bytes of files have travelled under `--transfer`.
    Transferred(ByteCounts),
    /// The disk that receives the outputs of `--transfer` has stayed full, as this error message says.
    FullDisk(String),
    /// A command has written extra files, and the user has not said what happens to them, as this error message says.
    ExtraFiles(String),
    /// The command that is running for the input at this position of the job's list has printed more complete lines.
    /// The lines are passed along with this event, as its `Output`.
    Lines(Option<u64>),
    /// An attempt at the input at this position has ended, and the task will run again. The failure is `None` if the
    /// attempt was interrupted.
    Retry(Option<u64>, Option<Box<Failure>>),
    /// The inputs at these positions of the job's list were reported as done, but that may be wrong, because the
    /// replies of the persistent command (one process that handles many tasks) to these inputs cannot be trusted.
    Suspect(Vec<u64>),
}

/// A failed attempt at a task. The texts are escaped for printing.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Failure {
    pub input: String,
    /// The command's exit status, followed by the line of its stderr that explains the failure.
    pub error: String,
    pub is_exit_1: bool,
    pub has_stderr: bool,
    /// A digest of the end of the command's stderr.
    #[serde(default)]
    pub stderr_digest: u64,
}

/// The final outcome of a task, after its last attempt.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct TaskOutcome {
    /// The task's position in the job's input list, counted from 1, or `None` if the task was added to the queue in
    /// another way.
    pub position: Option<u64>,
    pub ending: Ending,
    /// Whether the command was skipped because the input's `--output` file was up to date.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_up_to_date: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remark: Option<OutputRemark>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<Box<Failure>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempt: Option<Box<Attempt>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<Box<StoredFile>>,
}

impl TaskOutcome {
    /// Returns the task's body, if the outcome has all of it.
    pub fn whole_body(&self) -> Option<&[u8]> {
        let attempt = self.attempt.as_ref()?;
        (attempt.body.len() == attempt.body_size).then_some(&attempt.body)
    }
}

/// What a run must know about the `--output` file of an input.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum OutputRemark {
    /// The file has taken the place of an older version.
    Replaced,
    /// The file is outdated, so its input is no success, although its task is done.
    Outdated(Cause),
}

/// The details of a task's last attempt, as `--joblog` records them.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Attempt {
    pub host: String,
    /// The index of the slot that ran the attempt, counted from 0.
    pub slot: usize,
    /// When the attempt started, as the time since 1970 by the worker's clock.
    pub started: Duration,
    pub elapsed: Duration,
    /// The command's exit code. This field and `signal` are both 0 only after a success.
    pub exit_code: u8,
    pub signal: u8,
    /// The task's body, which may be truncated. `body_size` is its full size in bytes.
    pub body: Vec<u8>,
    pub body_size: usize,
}

/// Whether a task's outcome has been recorded, so that the worker may acknowledge the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Receipt {
    Recorded,
    /// The outcome is not recorded yet. The worker must wait for [`Notice::Recorded`] or [`Notice::Closed`].
    Pending,
    /// The outcome does not count, because the output files of its host do not arrive on the run's machine. The host must
    /// requeue its tasks and leave the job.
    Rejected,
}

/// A message from `worker run`, which records the outcomes, to one of its workers.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub enum Notice {
    /// The inputs at these positions have finished on other workers.
    Finished(Vec<Range<u64>>),
    /// The job has got a new list, or has carried tasks over into it.
    NewList(Batches),
    /// The inputs at these positions have failed in an earlier invocation of `worker run` for this job.
    FailedEarlier(Vec<Range<u64>>),
    /// Confirms task outcomes that `worker run` could not record at once (`Receipt::Pending`). The value is the total
    /// number of such outcomes from this worker that have been recorded so far.
    Recorded(u64),
    /// Every input has an outcome, so the worker exits as soon as it is idle.
    Complete,
    /// Another call has found the job finished, so it is pointless to wait for hosts that are lost. A worker that is
    /// connected finds the end of the job by itself.
    FinishedElsewhere,
    /// The job is halted, so the worker must start no further task.
    Halt(HaltAction),
    /// No further outcome can be recorded.
    Closed,
}

/// What happens to the running tasks of a halted job.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum HaltAction {
    Drain,
    Terminate,
}
