//! The interface of the worker's state machine: [`Input`]s go in, [`WorkerAction`]s and [`Event`]s come out.

use super::policy::Disposition;
use super::receipts::LedgerNews;
use std::num::NonZeroU16;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_amqp::AckToken;
use wq_base::Fault;
use wq_observer::requests::{Distance, TerminatedTask, WorkerStatus};
use wq_queue::publisher::core::Message;
use wq_queue::queues::Cancellation;
use wq_queue::task::{Batches, Task};
use wq_slots::sink::{HaltAction, OutputRemark};
use wq_slots::{CannotRun, DeliveredTask, ExitStatus, FetchEnd, FilesId, Outcome, StopSignal};

/// Something that happened outside the worker's state machine, and that the state machine must handle.
#[derive(Clone, Debug)]
pub enum Input {
    /// The connection to the broker is open. This is the reply to [`WorkerAction::Connect`].
    Connected,
    /// No node of the broker has accepted a connection. [`WorkerAction::Connect`] keeps trying.
    Unreachable,
    /// The longest time for which this broker, after a restart, may keep delayed tasks in their delay queues although
    /// they are due. Sent before [`Input::Connected`].
    HoldTime(Duration),
    /// The job had delay queues when the worker started.
    HasDelayQueues,
    /// The job's delay queues that were found just after a broker outage, each given by its delay in milliseconds. Sent
    /// after [`Input::Connected`].
    Indexed(Vec<u64>),
    /// The round-trip time to the broker, and how long the connection took to open. The worker expects further
    /// connections to take as long.
    Distance(Distance),
    /// A worker has hit a limit of the broker, such as the maximum number of connections.
    LimitReached,
    /// The work queue was declared on a new channel. Precedes [`Input::Consuming`].
    Opened {
        /// Whether the queue's arguments allow prefetching by default.
        allows_prefetching: bool,
        /// Whether a requeued task keeps its position in the queue and does not count as redelivered.
        requeue_is_free: bool,
        kind: QueueKind,
    },
    /// The consumer has started. This is the reply to [`WorkerAction::Consume`].
    Consuming,
    /// The channel is open, but no consumer was started because [`super::Worker::may_consume`] is false. This is a
    /// reply to [`WorkerAction::Consume`].
    ConsumerWithheld,
    Delivery(DeliveredTask, AckToken),
    /// The consumer is cancelled, and its last delivery has arrived. This is the reply to
    /// [`WorkerAction::CancelConsumer`].
    ConsumerStopped,
    /// The broker cancelled the consumer, and the text says why: the queue was deleted or moved, or an acknowledgement
    /// timed out. The channel stays open.
    ConsumerCancelled(String),
    /// The connection or its channel closed, so the broker requeues all unacknowledged deliveries.
    ConnectionLost(Fault),
    /// The acknowledgements of this many finished tasks may not have been sent to the broker.
    NotAcknowledged(usize),
    /// The attempt in this slot finished.
    Finished(usize, Outcome),
    /// The attempt in this slot finished, and the slot has already started its next task by itself (the first of
    /// [`super::Worker::next_tasks`]). The worker records this, but decides nothing until an input of another kind.
    FinishedAndContinued(usize, Outcome),
    /// The command in this slot could not be started.
    NotStarted(usize, CannotRun),
    /// The reply to [`WorkerAction::Fetch`].
    Fetched(FilesId, FetchEnd),
    /// Another host would start the task with these files sooner.
    GiveUp(FilesId),
    /// The command in this slot has ended, and its output is on its way to the user's machine.
    Returning(usize),
    /// The attempt with these files has ended after [`Input::Returning`].
    Returned(FilesId, Result<Outcome, CannotRun>),
    /// The result of the [`WorkerAction::Publish`] whose message has this number.
    PublishOutcome(u64, PublishOutcome),
    /// A user cancelled tasks.
    Cancelled(Cancellation),
    /// The broker's task and consumer counts, in reply to [`WorkerAction::Count`]. Arrives after all deliveries that
    /// the broker sent before it counted.
    Counts(Counts),
    /// The reply to [`WorkerAction::Count`] if the broker's counts cannot be trusted, as when a quorum queue has no
    /// leader.
    CountsUnknown,
    /// The status of the queue's other workers, in reply to [`WorkerAction::CheckPeers`].
    Peers(PeerSurvey),
    /// The circuit breaker of some worker has closed.
    PeerRecovered,
    /// `--rate` allows one task to start until the time `expires`. This is the reply to
    /// [`WorkerAction::RequestPermit`].
    Permit {
        expires: Instant,
    },
    /// An announcement from the worker that checks whether the job is finished (`--until-done`). `by` is the ID of that
    /// worker, and `workers` is the number of workers that it has seen.
    Watched {
        by: u64,
        workers: u16,
        /// A random number that the announcing worker has read from a non-persistent message on the broker. A broker
        /// restart removes that message, so reading the same number later proves that there was no restart.
        marker: Option<u64>,
    },
    /// The worker with the ID `watcher` has found the job finished (`--until-done`). `dead` is the number of dead
    /// letters, if known.
    JobFinished {
        watcher: u64,
        dead: Option<u64>,
    },
    /// The inputs at these positions in the job's latest input list are finished, and must not run again. Only a worker
    /// that was started by `worker run` receives this.
    FinishedInputs(Batches, Vec<Range<u64>>),
    /// The job's inputs at these positions have failed in an earlier invocation of `worker run`.
    FailedEarlier(Vec<Range<u64>>),
    /// Whether `worker run` has recorded the outcomes that were reported. `Pending` must be passed before the next
    /// [`super::Worker::poll`].
    Ledger(LedgerNews),
    /// `worker run` has an outcome for every input.
    Complete,
    /// `worker run` is halting the job, so no further task may start.
    Halt(HaltAction),
    /// This slot's persistent command is ready to take a task. This is the reply to [`WorkerAction::Prepare`].
    Prepared(usize),
    /// The reply to [`WorkerAction::CheckOutput`]. `needs_process` is false if the `--output` file of `task` is up to
    /// date, so that its command need not run.
    OutputChecked {
        task: Arc<Task>,
        needs_process: bool,
    },
    /// The worker has received Ctrl+C, SIGTERM or SIGHUP.
    Signal,
    /// `worker stop` asks the worker to finish its running tasks and exit. Unlike a signal, repeating it does not
    /// terminate the tasks.
    Drain,
    /// The number of slots has changed to this value. Any additional slots have already been created.
    Concurrency(NonZeroU16),
    /// The available memory is this many times the size given with `--min-memory`.
    MemoryRoom(usize),
    /// No task may start until an `EndHold` with the same cause arrives. The text explains the cause to the user.
    Hold(HoldCause, String),
    EndHold(HoldCause),
    /// The worker cannot continue, for example because `--retry-for` expired.
    Failed(Fault),
    /// Stdout can no longer be written.
    OutputLost(Fault),
    /// The SSH connection over which this worker was started (`-S`) has stalled, which may have kept tasks from
    /// arriving. The timer of `--idle-timeout` therefore starts again.
    Stalled,
    /// Nothing has happened except that time has passed, so a timer may be due.
    Time,
}

/// An external reason why the worker may not start any task. If several apply at once, the worker's status shows the
/// one that is declared first here.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum HoldCause {
    /// A user has run `worker pause`. The worker stops consuming and requeues prefetched tasks.
    Paused,
    /// The host is over the limit of `--max-load` or `--min-memory`. This has the same effect as a pause.
    HostBusy,
    /// A `worker stop` request has arrived. [`Input::Drain`] follows once the worker has replied to the request.
    Stopping,
    /// The worker has not yet read the RabbitMQ stream that says which tasks are cancelled and whether the queue is
    /// paused. Until it has, it starts no consumer, and tasks that are already delivered wait.
    Stream,
}

/// The broker's counts for the work queue and its delay queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Counts {
    /// Tasks that are ready in the work queue.
    pub ready: u32,
    /// The number of tasks in the delay queues that were listed in `WorkerAction::Count`.
    pub delayed: u32,
    /// Consumers of the work queue, including this worker's.
    pub consumers: u32,
    /// Whether `consumers` includes cancelled consumers that still have unacknowledged deliveries, as on quorum queues.
    pub includes_cancelled: bool,
}

/// The replies of the queue's other workers to a status request.
#[derive(Clone, Debug, Default)]
pub struct PeerSurvey {
    pub peers: Vec<WorkerStatus>,
    /// Whether all consumers of the queue have replied to the status request.
    pub is_conclusive: bool,
}

/// Something that the event loop must do. Actions are executed in order.
#[derive(Clone, Debug)]
pub enum WorkerAction {
    /// Connect, with backoff if the last connection was short-lived.
    Connect,
    /// Start a consumer with [`super::Worker::prefetch`], if [`super::Worker::may_consume`] is true
    /// once the channel is open.
    Consume(ConsumeOn),
    CancelConsumer,
    /// Start this free slot's persistent command if necessary, and wait until it can take a task.
    Prepare(usize),
    /// Have this free slot check whether the task must run, or can be skipped because its `--output` file is up to
    /// date.
    CheckOutput(usize, Arc<Task>),
    /// Under `--transfer`, fetch the task's files, which needs no slot.
    Fetch(FilesId, DeliveredTask),
    /// End any transfer of these files, and remove them from this host.
    DiscardFiles(FilesId),
    /// Run the task in this slot.
    Start(usize, DeliveredTask),
    /// Signal all running commands.
    Signal(StopSignal),
    /// Terminate the command in this slot, if it still runs this task.
    TerminateTask(usize, Arc<Task>),
    Publish(Box<Outgoing>),
    /// Cancel the publishing of the message with this number, unless it was already sent. The message gets a
    /// [`PublishOutcome`] either way.
    Withdraw(u64),
    /// Acknowledge these deliveries, after all earlier events have been written to stdout.
    Acknowledge(Vec<AckToken>),
    /// Nack a delivery, so that the broker delivers it again.
    Requeue(AckToken),
    /// Count the tasks in the work queue and in these delay queues.
    Count(Vec<String>),
    /// Request the status of the queue's other workers.
    CheckPeers,
    /// Ask the rate limiter (`--rate`) for permission to start one task.
    RequestPermit,
    /// Start checking whether the job is finished, on behalf of all workers with `--until-done`. The value says whether
    /// this worker is busy or idle, and the action is sent again whenever that changes.
    Watch(Occupation),
    StopWatching,
    Report(Event),
    /// Close the connection and exit.
    Exit(Exit),
}

/// Whether the worker that watches for the end of the job is itself busy. If it is, the job cannot be finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Occupation {
    /// The worker has tasks, or no connection.
    Busy,
    Idle,
}

/// The channel on which a consumer starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumeOn {
    /// A new channel, on which the work queue is declared before the consumer starts. The previous channel, if any,
    /// stays open until its deliveries are acknowledged or requeued.
    New,
    /// The channel of the previous consumer.
    Same,
}

/// Why a worker stops. The names appear in the JSON event `stopped`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum StopReason {
    /// The worker received one signal, or a `worker stop` request.
    Signal,
    /// Running commands were terminated, because a second signal arrived or `--grace` expired.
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

impl StopReason {
    /// Whether the worker has ended by itself, as one of its options asks.
    pub(crate) fn is_voluntary(self) -> bool {
        matches!(self, Self::MaxTasks | Self::Empty | Self::Done | Self::Idle)
    }
}

/// How a worker stopped.
#[derive(Clone, Debug)]
pub struct Exit {
    pub reason: StopReason,
    pub fault: Option<Fault>,
    /// The number of tasks that were reported as done but then requeued, because the broker did not confirm their
    /// results.
    pub requeued_done: u64,
    /// Whether the worker leaves tasks that the count of the work queue may not show: retries, and tasks that it has
    /// just requeued.
    pub leaves_tasks: bool,
}

/// Something that happened to a task. The names are those of the JSON events.
#[derive(Clone, Debug, strum::AsRefStr)]
#[strum(serialize_all = "snake_case")]
pub enum TaskEvent {
    /// An attempt started.
    Received,
    Done {
        elapsed: Duration,
        /// Whether the command was skipped because the task's `--output` file was up to date.
        is_up_to_date: bool,
        remark: Option<OutputRemark>,
    },
    Failed {
        elapsed: Duration,
        status: ExitStatus,
        disposition: Disposition,
    },
    /// The broker has confirmed that the task is stored for a retry after `delay`.
    Retried {
        delay: Duration,
    },
    /// The broker has confirmed that the task is stored in the dead-letter queue.
    DeadLettered {
        reason: String,
    },
    Dropped,
    Cancelled,
    /// The task, or a copy of it, was requeued.
    Returned,
    /// The task was acknowledged without running, because this worker or its `worker run` knew that it had already
    /// finished.
    Skipped,
}

/// Something to report to users and monitoring.
#[derive(Clone, Debug)]
pub enum Event {
    /// The worker has opened a new channel and is ready for tasks. Either its consumer has started, or the consumer
    /// will start as soon as a pause or a similar obstacle ends.
    Consuming {
        is_first: bool,
    },
    Task(DeliveredTask, TaskEvent),
    /// A running task was terminated because a user cancelled it. `cancelled_at` is the cancellation's timestamp.
    Terminated {
        cancelled_at: u64,
        task: TerminatedTask,
    },
    Disconnected {
        reason: String,
    },
    /// The worker has stopped consuming, because of `worker pause` or a busy host.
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
    /// An explanation of why the worker will wait for a long time. It is shown even under `--quiet`.
    LongWait(String),
    /// A note that is shown only with `--verbose`.
    Detail(String),
}

/// A message to publish, with its destination and a number that identifies it. Numbers start at 1 and are never reused.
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
    /// The worker cancelled the publishing before the message was sent.
    Withdrawn,
}

/// Whether the work queue is a quorum queue by our choice, rather than by its owner's.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum QueueKind {
    /// The queue has our delivery limit, which is never reached.
    Default,
    /// The queue is the tutorial's, so it may have the broker's delivery limit.
    Tutorial,
    #[default]
    Other,
}
