//! The status that a worker reports about itself.

use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A snapshot of one worker.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct WorkerStatus {
    /// Unique per process. Containers may share both host name and pid.
    pub id: String,
    pub host: String,
    /// The name by which `worker -S` has reached the host, or nothing.
    pub alias: String,
    pub pid: u32,
    pub version: String,
    pub uptime_ms: u64,
    pub state: WorkerState,
    /// Why the worker is in this state; empty if there is nothing to explain.
    pub reason: String,
    /// Why the worker cannot read pauses and cancellations; empty if it can.
    pub stream_error: String,
    /// The worker has no command and only simulates work.
    pub simulated: bool,
    /// No `worker run` has started the worker. Earlier releases do not say so.
    pub is_independent: bool,
    pub slots: u64,
    /// The time between two starts under `--rate`.
    pub start_interval: Option<Duration>,
    /// Why the worker cannot take turns under `--rate`; empty if it can.
    pub rate_outage: String,
    /// The delays of the delay queues that the worker uses or may use.
    pub delays_ms: Vec<u64>,
    /// For how much longer the broker may hold back delayed tasks, after an outage that this worker saw. Release
    /// 0.2.0 relies on this field alone; later releases prefer `connection`.
    pub delays_held_ms: u64,
    /// `None` while the worker is disconnected, and from earlier releases.
    pub connection: Option<ConnectionReport>,
    pub dead_letter_queue: String,
    /// How many of the consumers that the broker counts on the work queue are this worker's.
    pub consumers: u64,
    /// Deliveries since the worker started.
    pub deliveries: u64,
    pub done: u64,
    /// Failed attempts.
    pub failed: u64,
    pub dead: u64,
    /// Tasks done in the last `recent_ms` milliseconds, for the throughput.
    pub recent_done: u64,
    pub recent_ms: u64,
    /// How many attempts the worker has recorded; `None` without `--history`.
    pub history_records: Option<u64>,
    /// Different tasks that have failed since the last success.
    pub failures_in_a_row: u64,
    /// While the worker waits out an outage: the time until failures count again.
    pub outage_left_ms: Option<u64>,
    /// Tasks that were delivered and have not started.
    pub prefetched: u64,
    pub running: u64,
    /// Finished or requeued tasks that are not acknowledged yet.
    pub settling: u64,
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

/// The evidence of one worker on whether the broker has restarted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ConnectionReport {
    /// How long the consuming connection has been open.
    pub age_ms: u64,
    /// The delays that the index listed when the connection was opened. They are read only after an outage.
    pub indexed_delays: Option<Vec<u64>>,
    /// The latest time without a connection.
    pub interruption: Option<InterruptionReport>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct InterruptionReport {
    /// Tells the interruptions of one worker apart.
    pub number: u64,
    pub began_ms_ago: u64,
    pub ended_ms_ago: u64,
    /// No node accepted a connection at some point during the interruption.
    pub was_outage: bool,
    /// How long ago the last pending retry was due, or zero if it is not due yet. A retry is pending if this worker
    /// had published it before reconnecting and had not received it again.
    pub retry_due_ms_ago: Option<u64>,
    /// A marker that was in the delay index before the connection broke.
    pub marker: Option<u64>,
}

/// Whether a worker takes tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum WorkerState {
    #[default]
    Starting,
    Active,
    /// A task is waiting for its turn under `--rate`.
    RateLimited,
    /// The queue is paused by `worker pause`.
    Paused,
    /// `--max-load` or `--min-memory` is exceeded.
    HostBusy,
    /// The circuit breaker is open.
    BackingOff,
    Disconnected,
    Draining,
    /// A state of a later version.
    #[serde(other)]
    Unknown,
}

/// A task whose command is running.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RunningTask {
    pub id: String,
    /// The start of the body, not escaped.
    pub body: String,
    pub attempt: u64,
    pub age_ms: u64,
    /// The task was cancelled, and its command is being terminated.
    pub cancelled: bool,
    /// Counted from 0.
    pub slot: usize,
    /// The file under `--log-dir`.
    pub log: Option<String>,
}

/// An attempt that has failed. No text is escaped.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct FailedAttempt {
    pub id: String,
    /// The start of the body.
    pub body: String,
    pub attempt: u64,
    pub age_ms: u64,
    pub host: String,
    /// The exit status, and the error message from stderr.
    pub error: String,
}

impl FailedAttempt {
    /// How many failures a status lists.
    pub const MAX_LISTED: usize = 5;
}
