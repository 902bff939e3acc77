//! What a worker is told ([`Input`]), what it wants done ([`Action`]), and what it tells ([`Event`]).

use super::idle::Counts;
use super::known::Delivery;
use super::stop::End;
use super::{Ending, Next, Outcome};
use crate::amqp::AckToken;
use crate::base::Fault;
use crate::publisher::core::Message;
use crate::queues::Cancellation;
use crate::task::Task;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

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
    /// Run the command for a task.
    Start(Start),
    /// Signal all commands that run.
    Signal(Urgency),
    /// End the command for this task, in this slot.
    EndTask(usize, Arc<Task>),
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

/// A task to be run.
#[derive(Clone, Debug)]
pub struct Start {
    /// Where, from 0.
    pub slot: usize,
    /// The task.
    pub task: Arc<Task>,
    /// Whether it was, or may have been, delivered before.
    pub redelivered: bool,
    /// Whether its turn has come. Otherwise it stands behind others in its slot.
    pub is_first: bool,
}

/// How commands are to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Urgency {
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
    Delivery(Delivery),
    /// The consumer is cancelled, and all that it had received was told before. Answers
    /// [`super::Action::CancelConsumer`].
    ConsumerStopped,
    /// The broker has cancelled the consumer: the queue was deleted or moved, or the broker has
    /// waited too long for an acknowledgement. The channel lives on.
    ConsumerCancelled(String),
    /// The connection or its channel is gone, and with it all that it delivered.
    ConnectionLost(Fault),
    /// These acknowledgements could not be sent, or not all of them. [`Input::ConnectionLost`]
    /// follows.
    NotAcknowledged(Vec<AckToken>),
    /// A command has ended.
    Ended {
        /// Where it ran.
        slot: usize,
        /// How.
        outcome: Outcome,
    },
    /// A command could not be started.
    NotStarted {
        /// Where it was to run.
        slot: usize,
        /// Why.
        why: CannotRun,
    },
    /// What came of a message.
    Verdict {
        /// Its number.
        number: u64,
        /// What came of it.
        verdict: Verdict,
    },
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

/// The task that an event is about.
#[derive(Clone, Debug)]
pub struct TaskEvent {
    /// The task.
    pub task: Arc<Task>,
    /// Whether it was, or may have been, delivered before.
    pub redelivered: bool,
    /// Where it ran, from 0, if it did.
    pub slot: Option<usize>,
}

impl TaskEvent {
    pub(super) fn of(delivery: &Delivery) -> Self {
        Self {
            task: Arc::clone(&delivery.task),
            redelivered: delivery.redelivered,
            slot: None,
        }
    }

    /// How often it came back without an outcome.
    pub(super) fn returns(&self) -> u64 {
        super::messages::redeliveries(&self.task, self.redelivered)
    }
}

/// Something to tell.
#[derive(Clone, Debug)]
pub enum Event {
    /// Consuming began on a new channel.
    Consuming,
    /// A task begins.
    Received(TaskEvent),
    /// A task is done.
    Done {
        /// Which.
        of: TaskEvent,
        /// How long it took.
        took: Duration,
    },
    /// A task has failed.
    Failed {
        /// Which.
        of: TaskEvent,
        /// How long it took.
        took: Duration,
        /// How it ended.
        ending: Ending,
        /// What becomes of it.
        next: Next,
    },
    /// A task waits in a delay queue, confirmed.
    Retried {
        /// Which.
        of: TaskEvent,
        /// How long.
        pause: Duration,
    },
    /// A task lies with the dead letters, confirmed.
    DeadLettered {
        /// Which.
        of: TaskEvent,
        /// Why.
        reason: String,
    },
    /// A task is forgotten.
    Dropped(TaskEvent),
    /// A task is not done, as it was cancelled.
    Cancelled(TaskEvent),
    /// A task goes back to the queue without an outcome, or a copy of it does.
    Returned(TaskEvent),
    /// A task that has had its outcome here before is acknowledged without being done again.
    Skipped(TaskEvent),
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

pub use crate::queues::Destination;

/// A message to publish. Its number, from 1 and never used twice, comes back with the verdict.
pub type Outgoing = Message<Task>;

/// What came of a message.
#[derive(Clone, Debug)]
pub enum Verdict {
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
        Self {
            instant: Instant::now(),
            wall: SystemTime::now(),
        }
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
