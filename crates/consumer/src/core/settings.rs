//! The settings that the worker's decisions depend on.

use super::policy::FailurePolicy;
use std::num::NonZeroU64;
use std::time::Duration;
use wq_amqp::Prefetch;
use wq_queue::queues::{QueueName, ReplyPolicy};

/// The configuration of the worker's state machine.
#[derive(Clone, Debug)]
pub struct Settings {
    pub queue: QueueName,
    pub dead_letters: QueueName,
    /// The reply addresses that results may be sent to.
    pub replies: ReplyPolicy,
    /// An ID that is unique to this process.
    pub worker_id: String,
    /// The name of this machine.
    pub host: String,
    /// The name of the host as the user has written it after `-S`.
    pub alias: Option<String>,
    /// How many tasks run at once; at least 1.
    pub slots: usize,
    /// Whether the worker has no command and only simulates work.
    pub is_simulated: bool,
    /// Whether the command is persistent: one process per slot handles many tasks.
    pub is_persistent: bool,
    /// Whether `--output` is given, so that a task whose output file is up to date starts no process.
    pub has_outputs: bool,
    /// Whether `--transfer` is given, so that a task needs its files before it can start.
    pub transfers: bool,
    /// Whether other hosts are known to work on the same job.
    pub has_peers: bool,
    /// The initial prefetch count.
    pub prefetch: Prefetch,
    pub prefetch_mode: PrefetchMode,
    pub ack: Ack,
    pub policy: FailurePolicy,
    pub breaker: BreakerMode,
    /// The time between two starts under `--rate`.
    pub start_interval: Option<Duration>,
    /// The number of redeliveries after which a task is dead-lettered. With 0, redeliveries are not counted.
    pub max_redeliveries: u32,
    pub exit: ExitSettings,
    /// How long a broken connection can go unnoticed. Acknowledgements sent during that time may be lost.
    pub loss_detection_time: Duration,
}

/// How the prefetch count is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PrefetchMode {
    Fixed,
    /// The count follows the measured run time and round-trip time (`--prefetch auto`).
    Auto,
    /// Like `Auto`, except that the prefetch count stays fixed if the queue's arguments or its tasks' routing keys call
    /// for that.
    AutoUnlessOrdered,
}

/// When a task is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// The worker acknowledges a task after it has run the task.
    After,
    /// The broker treats a task as acknowledged as soon as it has delivered the task.
    Auto,
    Never,
}

/// When the circuit breaker opens, which makes a worker whose tasks keep failing stop consuming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BreakerMode {
    Off,
    /// The circuit breaker opens only while another worker is healthy.
    Peers,
    /// The circuit breaker opens whether or not another worker is healthy. If none is, the worker assumes an outage,
    /// and waits at most this long for it to end.
    Outage(Duration),
}

/// When a worker exits by itself, and how long it waits for running tasks.
#[derive(Clone, Debug)]
pub struct ExitSettings {
    pub exit_when_empty: bool,
    /// This worker's ID ([`super::watcher_id`]) in the election that chooses one worker to check whether the job is
    /// finished; `None` without `--until-done`.
    pub until_done: Option<u64>,
    pub idle_timeout: Option<Duration>,
    pub max_tasks: Option<NonZeroU64>,
    /// How long a stopping worker waits for its running commands before it terminates them; `None` means no limit.
    pub grace: Option<Duration>,
    /// The time between TERM and KILL; `None` for simulated work, which stops at once.
    pub kill_after: Option<Duration>,
}
