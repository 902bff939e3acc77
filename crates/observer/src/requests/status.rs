//! The status that a worker reports about itself.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The state and counters of one worker at one moment, as it reports them in its replies.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerStatus {
    /// An ID that is unique to the worker's process. Host name and PID are not enough, as containers may share both.
    pub id: String,
    pub host: String,
    /// The name by which `worker -S` reached this worker's host over ssh. Empty if `-S` did not start the worker.
    pub alias: String,
    pub pid: u32,
    pub version: String,
    pub uptime_ms: u64,
    pub state: WorkerState,
    /// Why the worker is in its current `state`; empty if there is nothing to explain.
    pub reason: String,
    /// Why the worker cannot read pauses and cancellations; empty if it can.
    pub stream_error: String,
    /// Whether the worker has no command and only simulates work.
    pub simulated: bool,
    /// Whether the worker was started by something other than `worker run`.
    pub is_independent: bool,
    /// Whether the worker was added with `worker --job`, and skips the tasks of a replaced list by itself.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_added: bool,
    pub slots: u64,
    /// The interval between two task starts that `--rate` imposes, if that option is given.
    pub start_interval: Option<Duration>,
    /// Why the worker cannot coordinate with the other workers for `--rate`; empty if it can.
    pub rate_outage: String,
    /// The delays of the delay queues that the worker uses or may use.
    pub delays_ms: Vec<u64>,
    /// For how much longer the broker may hold back delayed tasks because of an outage that this worker saw. Readers
    /// use it only while `connection` is missing.
    pub delays_held_ms: u64,
    /// What the worker's connection shows about broker restarts. `None` while the worker is disconnected.
    pub connection: Option<ConnectionReport>,
    pub dead_letter_queue: String,
    /// How many of the consumers that the broker counts on the work queue are this worker's.
    pub consumers: u64,
    /// The number of tasks that the broker has delivered to the worker since it started.
    pub deliveries: u64,
    pub done: u64,
    /// The number of failed attempts.
    pub failed: u64,
    pub dead: u64,
    /// The number of tasks done in the last `recent_ms` milliseconds, from which the throughput is computed.
    pub recent_done: u64,
    pub recent_ms: u64,
    /// How many attempts the worker has recorded in the history; `None` without `--history`.
    pub history_records: Option<u64>,
    /// The number of different tasks that have failed on this worker since its last success.
    pub failures_in_a_row: u64,
    /// The time until failed attempts count against their tasks' retries again. Set only while the worker attributes
    /// failures to an outage rather than to the tasks (`--circuit-breaker DUR`).
    pub outage_left_ms: Option<u64>,
    /// The number of tasks that were delivered to the worker and have not started.
    pub prefetched: u64,
    pub running: u64,
    /// The number of tasks that are finished or being requeued, but not acknowledged yet.
    pub settling: u64,
    /// How many of the `settling` tasks will run again. They are in no queue until the broker has confirmed their copy.
    pub retrying: u64,
    /// Under `--transfer`, how many of the `prefetched` tasks wait for their files.
    pub fetching: u64,
    /// Under `--transfer`, how many of the `settling` tasks wait for the return of their outputs.
    pub returning: u64,
    /// The running tasks, oldest first. A reply may list fewer than `running`.
    pub tasks: Vec<RunningTask>,
    /// The latest failures, at most one per task, latest first.
    pub failures: Vec<FailedAttempt>,
}

impl WorkerStatus {
    /// Whether the worker has a task that is not acknowledged yet.
    pub fn holds_tasks(&self) -> bool {
        self.prefetched > 0 || self.running > 0 || self.settling > 0
    }
}

/// What a worker knows about its connection to the broker, from which others infer whether the broker has restarted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectionReport {
    /// How long the connection on which the worker consumes tasks has been open.
    pub age_ms: u64,
    /// The delays, in milliseconds, for which the broker listed a delay queue when this connection was opened. `None`
    /// if the worker has not read that list, which it reads only after an outage.
    pub indexed_delays: Option<Vec<u64>>,
    /// The latest period in which the worker had no connection, if any.
    pub interruption: Option<InterruptionReport>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InterruptionReport {
    /// A number that distinguishes this loss of connection from the same worker's other ones.
    pub number: u64,
    pub began_ms_ago: u64,
    pub ended_ms_ago: u64,
    /// Whether, at some point while the worker was disconnected, no node of the broker accepted a connection.
    pub was_outage: bool,
    /// How long ago the delay of the worker's last pending retry expired, or zero if it has not expired yet. A retry is
    /// pending if the worker had sent it to a delay queue before reconnecting, and had not received it back.
    pub retry_due_ms_ago: Option<u64>,
    /// The random number that identifies a non-persistent message which was on the broker before the connection broke.
    /// If that message is still there, the broker has not restarted.
    pub marker: Option<u64>,
}

/// Whether a worker is taking tasks and, if not, why.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkerState {
    #[default]
    Starting,
    Active,
    /// The worker has a task, but `--rate` does not allow it to start yet.
    RateLimited,
    /// The queue is paused by `worker pause`.
    Paused,
    /// The host's load is above `--max-load`, or its available memory is below `--min-memory`.
    HostBusy,
    /// The worker is pausing between tasks because many have failed in a row (its circuit breaker is open).
    BackingOff,
    Disconnected,
    Draining,
    /// A state that this release does not know, reported by a newer worker.
    #[serde(other)]
    Unknown,
}

/// A task whose command is running.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunningTask {
    pub id: String,
    /// The start of the task's body, not escaped for display.
    pub body: String,
    pub attempt: u64,
    pub age_ms: u64,
    /// Whether the task was cancelled, so that its command is being terminated.
    pub cancelled: bool,
    /// The index of the worker's slot that runs the task, counted from 0.
    pub slot: usize,
    /// The path of the task's log file, if the worker has `--log-dir`.
    pub log: Option<String>,
}

/// A failed attempt to run a task. Its strings are not escaped for display.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedAttempt {
    pub id: String,
    /// The start of the task's body.
    pub body: String,
    pub attempt: u64,
    pub age_ms: u64,
    pub host: String,
    /// The exit status, and the error message from stderr.
    pub error: String,
}

impl FailedAttempt {
    /// The maximum number of recent failures that a worker's status lists.
    pub const MAX_LISTED: usize = 5;
}
