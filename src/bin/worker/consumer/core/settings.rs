//! The settings that the worker's decisions depend on.

use super::policy::FailurePolicy;
use std::num::NonZeroU64;
use std::time::Duration;
use work_queue::amqp::Prefetch;
use work_queue::queues::{QueueName, ReplyPolicy};

/// The configuration of the core.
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
    /// How many tasks run at once; at least 1.
    pub slots: usize,
    /// The worker has no command and only simulates work.
    pub is_simulated: bool,
    /// One process per slot handles many tasks.
    pub is_persistent: bool,
    /// A task whose file under `--output` is up to date starts no process.
    pub has_outputs: bool,
    /// The initial prefetch count.
    pub prefetch: Prefetch,
    pub prefetch_mode: PrefetchMode,
    pub ack: Ack,
    pub policy: FailurePolicy,
    pub breaker: BreakerMode,
    /// The time between two starts under `--rate`.
    pub start_interval: Option<Duration>,
    /// A task is dead-lettered after this many redeliveries. With 0, they are not counted.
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
    /// Like `Auto`, but fixed on a queue that may have a single active consumer.
    AutoUnlessOrdered,
}

/// When a task is acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ack {
    /// After the work.
    After,
    /// On delivery, by the broker.
    Auto,
    Never,
}

/// When a worker whose tasks keep failing stops consuming.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BreakerMode {
    Off,
    /// Only while another worker is healthy.
    Peers,
    /// Also without a healthy peer, for at most this long.
    Outage(Duration),
}

/// When a worker exits by itself, and how long it waits for running tasks.
#[derive(Clone, Debug)]
pub struct ExitSettings {
    pub exit_when_empty: bool,
    /// With `--until-done`, the worker's [`super::watcher_id`].
    pub until_done: Option<u64>,
    pub idle_timeout: Option<Duration>,
    pub max_tasks: Option<NonZeroU64>,
    /// How long a draining worker waits before it terminates its commands.
    pub grace: Option<Duration>,
    /// The time between TERM and KILL; `None` for simulated work, which stops at once.
    pub kill_after: Option<Duration>,
}
