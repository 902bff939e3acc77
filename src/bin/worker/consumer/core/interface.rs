//! The core's interface: [`Input`]s go in, [`Action`]s and [`Event`]s come out.

use super::delivered_task::DeliveredTask;
use super::exit_status::{CannotRun, ExitStatus, Outcome};
use super::policy::Disposition;
use crate::requests::{Distance, TerminatedTask, WorkerStatus};
use crate::sink::{Batches, Halt};
use std::num::NonZeroU16;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};
use work_queue::amqp::AckToken;
use work_queue::base::Fault;
use work_queue::publisher::core::Message;
use work_queue::queues::Cancellation;
use work_queue::task::Task;

/// Something that happened outside the core.
#[derive(Clone, Debug)]
pub enum Input {
    /// The reply to [`Action::Connect`].
    Connected,
    /// No node has accepted a connection. [`Action::Connect`] keeps trying.
    Unreachable,
    /// How long this broker may hold back delayed tasks after a restart. Precedes [`Input::Connected`].
    HoldTime(Duration),
    /// The job had delay queues when the worker started.
    HasDelayQueues,
    /// The delays that the index lists just after an outage. Follows [`Input::Connected`].
    Indexed(Vec<u64>),
    /// The round-trip time, and how long the connection took to open. Other connections will take as long.
    Distance(Distance),
    /// A worker has hit a broker limit.
    LimitReached,
    /// The work queue was declared on a new channel. Precedes [`Input::Consuming`].
    Opened {
        /// The queue may have arguments such as `x-single-active-consumer`.
        has_unknown_arguments: bool,
        /// A requeued task keeps its position and does not count as redelivered.
        requeue_is_free: bool,
    },
    /// The reply to [`Action::Consume`].
    Consuming,
    /// The reply to [`Action::Consume`] if [`super::Worker::may_consume`] is false. The channel is open.
    ConsumerWithheld,
    Delivery(DeliveredTask, AckToken),
    /// The reply to [`Action::CancelConsumer`]. Follows the consumer's last delivery.
    ConsumerStopped,
    /// The broker cancelled the consumer, for this reason: the queue was deleted or moved, or an
    /// acknowledgement timed out. The channel stays open.
    ConsumerCancelled(String),
    /// The connection or its channel closed, so the broker requeues all unsettled deliveries.
    ConnectionLost(Fault),
    /// This many acknowledgements may not have been sent.
    NotAcknowledged(usize),
    /// The attempt in this slot finished.
    Finished(usize, Outcome),
    /// The attempt in this slot finished, and the slot started the first of
    /// [`super::Worker::next_tasks`] by itself. Further decisions wait for an input of another kind.
    FinishedAndContinued(usize, Outcome),
    /// The command in this slot could not be started.
    NotStarted(usize, CannotRun),
    /// The reply to the [`Action::Publish`] with this message number.
    PublishOutcome(u64, PublishOutcome),
    /// A user cancelled tasks.
    Cancelled(Cancellation),
    /// The reply to [`Action::Count`]. Follows the deliveries that the broker sent before it.
    Counts(Counts),
    /// The reply to [`Action::Count`] if the broker's counts may be false.
    CountsUnknown,
    /// The reply to [`Action::CheckPeers`].
    Peers(PeerSurvey),
    /// The circuit breaker of some worker has closed.
    PeerRecovered,
    /// The reply to [`Action::RequestPermit`]: one task may start, unless the time `expires` has passed.
    Permit {
        expires: Instant,
    },
    /// The worker with the watcher ID `by` is watching for the end of the job, on behalf of `workers` workers.
    Watched {
        by: u64,
        workers: u16,
        /// The marker that the watcher has found in the broker.
        marker: Option<u64>,
    },
    /// This watcher has found the job finished. `dead` is the number of dead letters, if known.
    JobFinished {
        watcher: u64,
        dead: Option<u64>,
    },
    /// The inputs at these positions of the latest batch must not run again. Only `worker run` sends this input.
    FinishedInputs(Batches, Vec<Range<u64>>),
    /// The inputs at these positions have failed in an earlier session of `worker run`.
    FailedEarlier(Vec<Range<u64>>),
    /// `worker run` has an outcome for every input.
    Complete,
    /// `worker run` allows no further start.
    Halt(Halt),
    /// The reply to [`Action::Prepare`] for this slot.
    Prepared(usize),
    /// The reply to [`Action::CheckOutput`].
    OutputChecked {
        task: Arc<Task>,
        needs_process: bool,
    },
    /// Ctrl+C, SIGTERM or SIGHUP.
    Signal,
    /// `worker stop`: acts as the first signal, however often it is repeated.
    Drain,
    /// The number of slots changed. New slots exist already.
    Concurrency(NonZeroU16),
    /// The available memory is this many times the size given with `--min-memory`.
    MemoryRoom(usize),
    /// No task may start until the cause is released. The text explains it to the user.
    Hold(HoldCause, String),
    EndHold(HoldCause),
    /// The worker cannot continue, for example because `--retry-for` expired.
    Failed(Fault),
    /// Stdout can no longer be written.
    OutputLost(Fault),
    /// Tasks may have been unable to arrive, so the time until now was not idle time.
    Stalled,
    /// Time has passed.
    Time,
}

/// An external reason to start no task. If several causes are active, the first in this order explains the worker's
/// state.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldCause {
    /// `worker pause`. The worker stops consuming and requeues prefetched tasks.
    Paused,
    /// `--max-load` or `--min-memory` is exceeded. Has the same effect as a pause.
    HostBusy,
    /// `worker stop` has arrived. [`Input::Drain`] follows when the reply has been sent.
    Stopping,
    /// Cancellations and pauses have not been read yet. No consumer starts, and the deliveries to a consumer that
    /// is already running wait in the worker.
    Stream,
}

/// The broker's counts for the work queue and its delay queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Tasks that are ready in the work queue.
    pub ready: u32,
    /// Tasks in the delay queues that the request named.
    pub delayed: u32,
    /// Consumers of the work queue, including this worker's.
    pub consumers: u32,
    /// `consumers` includes cancelled consumers with unsettled deliveries, as on quorum queues.
    pub includes_cancelled: bool,
}

/// The replies of the queue's other workers to a status request.
#[derive(Clone, Debug, Default)]
pub struct PeerSurvey {
    pub peers: Vec<WorkerStatus>,
    /// All consumers replied.
    pub is_conclusive: bool,
}

/// Something that the event loop must do. Actions are executed in order.
#[derive(Clone, Debug)]
pub enum Action {
    /// Connect, with backoff if the last connection was short-lived.
    Connect,
    /// Start a consumer with [`super::Worker::prefetch`], if [`super::Worker::may_consume`] is true
    /// once the channel is open.
    Consume(ConsumeOn),
    CancelConsumer,
    /// Start this free slot's persistent command if necessary, and wait until it can take a task.
    Prepare(usize),
    /// Have this free slot check whether the task must run, or whether its file under `--output` is up to date.
    CheckOutput(usize, Arc<Task>),
    /// Run the task in this slot.
    Start(usize, DeliveredTask),
    /// Signal all running commands.
    Signal(StopSignal),
    /// Terminate the command in this slot, if it still runs this task.
    TerminateTask(usize, Arc<Task>),
    Publish(Box<Outgoing>),
    /// Drop the message with this number unless it was sent. It still gets a [`PublishOutcome`].
    Withdraw(u64),
    /// Acknowledge deliveries, after flushing all earlier events.
    Acknowledge(Vec<AckToken>),
    /// Nack a delivery, so that the broker delivers it again.
    Requeue(AckToken),
    /// Count the tasks in the work queue and in these delay queues.
    Count(Vec<String>),
    /// Request the status of the queue's other workers.
    CheckPeers,
    /// Wait for a turn under `--rate`.
    RequestPermit,
    /// Watch for the end of the job, on behalf of all workers with `--until-done`. This is repeated
    /// whenever the worker's occupation changes.
    Watch(Occupation),
    StopWatching,
    Report(Event),
    /// Close the connection and exit.
    Exit(Exit),
}

/// Whether the watcher's own worker is busy, which proves that the job is unfinished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occupation {
    /// The worker has tasks, or no connection.
    Busy,
    Idle,
}

/// The channel on which a consumer starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumeOn {
    /// A new channel, after declaring the queue. An earlier channel stays open until its
    /// deliveries are settled.
    New,
    /// The channel of the previous consumer.
    Same,
}

/// The signal that running commands get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    Term,
    Kill,
}

/// Why a worker stops. The names appear in the JSON event `stopped`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum StopReason {
    /// The first signal, or `worker stop`.
    Signal,
    /// A second signal or `--grace` terminated running commands.
    Interrupted,
    MaxTasks,
    /// The queue is empty (`--exit-when-empty`).
    Empty,
    /// The job is finished on all workers (`--until-done`).
    Done,
    /// No task arrived within `--idle-timeout`.
    Idle,
    Failed,
}

/// How a worker stopped.
#[derive(Clone, Debug)]
pub struct Exit {
    pub reason: StopReason,
    pub fault: Option<Fault>,
    /// Tasks that were reported as done but requeued, because their results were not confirmed.
    pub requeued_done: u64,
}

/// Something that happened to a task. The names are those of the JSON events.
#[derive(Clone, Debug, strum::AsRefStr)]
#[strum(serialize_all = "snake_case")]
pub enum TaskEvent {
    /// An attempt started.
    Received,
    Done {
        elapsed: Duration,
        /// No command has run, because of `--output`.
        is_up_to_date: bool,
    },
    Failed {
        elapsed: Duration,
        status: ExitStatus,
        disposition: Disposition,
    },
    /// The broker confirmed the retry.
    Retried {
        delay: Duration,
    },
    /// The broker confirmed the dead letter.
    DeadLettered {
        reason: String,
    },
    Dropped,
    Cancelled,
    /// The task, or a copy of it, was requeued.
    Returned,
    /// A task had already finished, in this worker or in its `worker run`, and was only acknowledged.
    Skipped,
}

/// Something to report to users and monitoring.
#[derive(Clone, Debug)]
pub enum Event {
    /// The worker is ready on a new channel: its consumer has started, or waits for a hold to end.
    Consuming {
        is_first: bool,
    },
    Task(DeliveredTask, TaskEvent),
    /// The cancellation with the timestamp `cancelled_at` has terminated a running task.
    Terminated {
        cancelled_at: u64,
        task: TerminatedTask,
    },
    Disconnected {
        reason: String,
    },
    /// A pause or a busy host stopped the consumer.
    Paused {
        reason: String,
    },
    Resumed,
    /// The circuit breaker stopped the consumer. `error` describes the last failed attempt.
    CircuitOpened {
        reason: String,
        error: String,
    },
    CircuitClosed {
        reason: String,
    },
    Concurrency {
        slots: usize,
    },
    Draining {
        running: usize,
    },
    Note(String),
    Warning(String),
    /// Why the worker will wait for a long time, which is shown even under `--quiet`.
    LongWait(String),
    /// A note for `--verbose`.
    Detail(String),
}

/// A message to publish. Message numbers start at 1 and are never reused.
pub type Outgoing = Message<Task>;

/// The result of publishing a message.
#[derive(Clone, Debug)]
pub enum PublishOutcome {
    /// The broker confirmed that the message is in this queue.
    Confirmed(String),
    /// The broker will never accept this message.
    Refused(Fault),
    /// The message may or may not have arrived.
    Undecided(Fault),
    /// The message was withdrawn before it was sent.
    Withdrawn,
}

/// A reading of both system clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// The monotonic clock, for durations and timers.
    pub instant: Instant,
    /// The wall clock, for timestamps in messages.
    pub wall: SystemTime,
}

impl Moment {
    pub fn now() -> Self {
        Self {
            instant: Instant::now(),
            wall: SystemTime::now(),
        }
    }
}
