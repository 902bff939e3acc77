//! What a worker is set to do ([`Settings`]), what it is told ([`Input`]), what it wants done
//! ([`Action`]), and what it tells ([`Event`]).

use super::idle::Counts;
use super::stop::End;
use super::{Disposition, ExitStatus, FailurePolicy, Outcome};
use crate::amqp::{AckToken, Prefetch};
use crate::base::{Fault, duration};
use crate::cli::positive;
use crate::publisher::core::Message;
use crate::queues::{Cancellation, QueueName, ReplyPolicy};
use crate::task::Task;
use clap::{Args, ValueEnum};
use std::num::NonZeroU64;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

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

/// What is to be done. The order counts.
#[derive(Clone, Debug)]
pub enum Action {
    /// Connect, after a pause if the last connection did not last.
    Connect,
    /// Start a consumer. The first one of a connection gets a new channel, on which the queue is
    /// declared; so does one after [`super::Input::ConsumerCancelled`], and the old channel stays
    /// until its deliveries are settled. Any other runs on the channel of the last one.
    Consume(ConsumeOn),
    /// Cancel the consumer.
    CancelConsumer,
    /// Run the command for a task, in this slot.
    Start(usize, Job),
    /// Write a task to the command in this slot, which reads lines, behind those that it has.
    WriteAhead(usize, Job),
    /// Signal all commands that run.
    Signal(StopSignal),
    /// End the command for this task, in this slot.
    TerminateTask(usize, Arc<Task>),
    /// Publish a message, and tell what came of it.
    Publish(Box<Outgoing>),
    /// Do not send this message if it has not been sent. It still gets its verdict.
    Withdraw(u64),
    /// Acknowledge these deliveries. What was reported before must have been written out.
    Acknowledge(Vec<AckToken>),
    /// Give a delivery back: the broker delivers it again.
    Return(AckToken),
    /// Ask what the work queue and these delay queues hold.
    Count(Vec<String>),
    /// Tell people, or programs.
    Report(Event),
    /// It is over: close the connection.
    End(End),
}

/// On which channel a consumer is started.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConsumeOn {
    /// A new one, with the queue declared.
    New,
    /// The one that the last consumer ran on.
    Same,
}

/// A task as it was delivered.
#[derive(Clone, Debug)]
pub struct Job {
    pub task: Arc<Task>,
    /// Whether it was, or may have been, delivered before.
    pub redelivered: bool,
    /// Where it runs or ran, from 0.
    pub slot: Option<usize>,
}

impl Job {
    pub fn new(task: Task, redelivered: bool) -> Self {
        Self {
            task: Arc::new(task),
            redelivered,
            slot: None,
        }
    }

    /// How often it came back without an outcome.
    pub(super) fn returns(&self) -> u64 {
        super::messages::redeliveries(&self.task, self.redelivered)
    }
}

/// How commands are to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopSignal {
    /// They are asked to (TERM).
    Term,
    /// They are killed (KILL).
    Kill,
}

/// What has happened.
#[derive(Clone, Debug)]
pub enum Input {
    /// There is a connection. Answers [`super::Action::Connect`].
    Connected,
    /// The queue stands ready, on a new channel. Told before [`Input::Consuming`].
    Opened {
        /// It may have arguments that are not known here, such as `x-single-active-consumer`.
        has_unknown_arguments: bool,
        /// What goes back to it keeps its place, and does not count as returned.
        returns_are_free: bool,
    },
    /// The consumer has been started. Answers [`super::Action::Consume`].
    Consuming,
    /// A task was delivered.
    Delivery(Job, AckToken),
    /// The consumer is cancelled, and all that it had received was told before. Answers
    /// [`super::Action::CancelConsumer`].
    ConsumerStopped,
    /// The broker has cancelled the consumer: the queue was deleted or moved, or the broker has
    /// waited too long for an acknowledgement. The channel lives on.
    ConsumerCancelled(String),
    /// The connection or its channel is gone, and with it all that it delivered.
    ConnectionLost(Fault),
    /// This many acknowledgements could not be sent, or not all of them. [`Input::ConnectionLost`]
    /// follows.
    NotAcknowledged(usize),
    /// The command in this slot has ended.
    Ended(usize, Outcome),
    /// The same, and the slot has begun the first of [`super::Worker::next_tasks`] by itself. What else follows from it
    /// comes with the next input of another kind.
    WentOn(usize, Outcome),
    /// The command in this slot could not be started.
    NotStarted(usize, CannotRun),
    /// What came of the message of this number.
    PublishOutcome(u64, PublishOutcome),
    /// Users have cancelled tasks.
    Cancelled(Cancellation),
    /// What the queues hold. Answers [`super::Action::Count`]. Deliveries that came before the
    /// answer are told before it.
    Counts(Counts),
    /// Ctrl+C, SIGTERM or SIGHUP.
    Signal,
    /// The host is too busy for more tasks; why.
    Pause(String),
    /// It is not any more.
    Resume,
    /// The worker cannot go on: there will be no connection, as the time is up or access is refused.
    Failed(Fault),
    /// Stdout, with the worker's lines and the output of its commands, cannot be written any more.
    OutputLost(Fault),
    /// Time has passed.
    Time,
}

/// What has happened to a task. The names are those of the JSON events.
#[derive(Clone, Debug, strum::AsRefStr, strum::VariantNames)]
#[strum(serialize_all = "snake_case")]
pub enum Step {
    /// It begins.
    Received,
    /// It is done, after this time.
    Done(Duration),
    /// It has failed after this time; how, and what becomes of it.
    Failed(Duration, ExitStatus, Disposition),
    /// It waits this long in a delay queue, confirmed.
    Retried(Duration),
    /// It lies with the dead letters, confirmed; why.
    DeadLettered(String),
    Dropped,
    Cancelled,
    /// It goes back to the queue without an outcome, or a copy of it does.
    Returned,
    /// It has had its outcome here before, and is acknowledged without being done again.
    Skipped,
}

/// Something to tell.
#[derive(Clone, Debug)]
pub enum Event {
    /// Consuming began on a new channel.
    Consuming,
    Task(Job, Step),
    /// The connection was lost; why.
    Disconnected(String),
    /// No tasks are taken for now; why.
    Paused(String),
    /// Tasks are taken again.
    Resumed,
    /// No new tasks are taken; this many still run.
    Draining(usize),
    /// Of interest.
    Note(String),
    /// Of concern.
    Warning(String),
    /// Of interest to those who want to know everything.
    Detail(String),
}

/// A message to publish. Its number, from 1 and never used twice, comes back with the verdict.
pub type Outgoing = Message<Task>;

/// What came of a message.
#[derive(Clone, Debug)]
pub enum PublishOutcome {
    /// It is safe there, in this queue.
    Confirmed(String),
    /// It cannot be taken, now or later; why. This concerns the one message.
    Refused(Fault),
    /// It may be there or not; why.
    Undecided(Fault),
    /// It was not sent and will not be. Answers [`super::Action::Withdraw`].
    Withdrawn,
}

/// The present time, on both of the shell's clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// For everything that is measured.
    pub instant: Instant,
    /// For what is shown to people.
    pub wall: SystemTime,
}

impl Moment {
    /// What the system's clocks show.
    pub fn now() -> Self {
        let (instant, wall) = (Instant::now(), SystemTime::now());
        Self { instant, wall }
    }
}

/// Why a command does not run.
#[derive(Clone, Debug)]
pub enum CannotRun {
    /// For want of memory, processes or descriptors: it may run later. Why.
    ForNow(String),
    /// Its file is busy or missing: it may be back in a moment.
    Missing(Fault),
    /// It cannot be run any more, whatever the task.
    Ever(Fault),
}
