//! What the core is told ([`Input`]), what it wants done ([`Action`]), and what it is set up with ([`Config`]).

use super::pace::{Refusal, Size};
use crate::amqp::{PublishNews, QueueArguments};
use crate::base::Fault;
use crate::queues::{Ask, Care, Destination, QueueType, WorkQueue};
use crate::task::Task;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What the core is told, with the present time.
#[derive(Debug)]
pub enum Input<P> {
    /// A message to be confirmed.
    Message(Message<P>),
    /// The message of this number is not to be sent any more. Answered by [`PublishOutcome::Withdrawn`],
    /// or by the verdict that was faster.
    Withdraw(u64),
    /// The result of the task of this number came: so the broker took it, confirmed or not.
    Answered(u64),
    /// Answers [`Action::Connect`].
    Connected {
        /// As the first channel opens, it looks for the queue that [`Action::Connect`] names. Where that is
        /// missing, the broker closes the channel with 404, and takes nothing that was published on it.
        looks: bool,
    },
    /// Answers [`Action::Connect`]: no further try will help, or it took too long.
    ConnectFailed(Fault),
    /// Answers [`Action::OpenChannel`].
    ChannelOpened,
    /// Answers [`Action::Ask`]. A refusal closes the channel on which it was asked, which must not be the
    /// one that is published on.
    Answer {
        /// The question's number.
        number: u64,
        /// What the broker says.
        answer: Result<(), Fault>,
    },
    /// What the broker says of the publishes of the present channel.
    News(PublishNews),
    /// The broker has closed the channel that is published on; the connection stands.
    ChannelClosed(Fault),
    /// The connection is gone. The fault has the broker's code and words if it said why.
    ConnectionLost(Fault),
    /// The number of bytes that have left over this connection so far.
    Written(u64),
}

/// What the core wants done next.
#[derive(Debug)]
pub enum Action<'a, P> {
    /// Connect after a pause, to which jitter may be added. Answered by [`Input::Connected`] or
    /// [`Input::ConnectFailed`].
    Connect {
        /// How long to wait first.
        pause: Duration,
        /// A queue that is expected to be there.
        look_for: Option<String>,
    },
    /// End the connection at once: it is given up. No answer.
    Disconnect,
    /// Open a channel with confirms; it replaces the one before. Answered by
    /// [`Input::ChannelOpened`], [`Input::ChannelClosed`] or [`Input::ConnectionLost`].
    OpenChannel,
    /// Ask about a queue, on a channel of its own. Answered by [`Input::Answer`] or
    /// [`Input::ConnectionLost`].
    Ask {
        /// The question's number.
        number: u64,
        /// What is asked.
        ask: Ask,
    },
    /// Declare a queue on the channel that is published on, without waiting. A refusal closes that channel,
    /// and the broker discards what was published after it.
    Declare {
        /// Its name.
        queue: String,
        /// Its arguments.
        arguments: QueueArguments,
    },
    /// Publish on the present channel, as its next delivery tag.
    Publish {
        /// Where to.
        queue: &'a str,
        /// Which message.
        number: u64,
        /// What.
        payload: &'a P,
    },
    /// What became of a message.
    PublishOutcome(PublishOutcome<P>),
    /// Something for the user to know.
    Tell(Notice),
    /// The work queue is of this type.
    Learnt(QueueType),
    /// The limits of the configuration are reached: give up. Messages without a verdict are still
    /// here: take them out, or go on.
    GiveUp(Fault),
    /// Nothing is to be done until something comes in, or this moment.
    Wait(Option<Instant>),
}

/// What became of a message: one of these, once.
#[derive(Debug)]
pub enum PublishOutcome<P> {
    /// It is safe.
    Confirmed {
        /// Which message.
        number: u64,
        /// The queue that took it; empty for a result.
        queue: Arc<str>,
        /// The message.
        payload: P,
    },
    /// The broker will never take it.
    Refused {
        /// Which message.
        number: u64,
        /// The message.
        payload: P,
        /// Why.
        fault: Fault,
        /// What the refusal concerns.
        scope: Scope,
    },
    /// It is not sent any more, as its owner wished.
    Withdrawn {
        /// Which message.
        number: u64,
        /// Whether it may have arrived.
        sent: Sent,
    },
}

/// What a refusal concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// This message alone.
    Message,
    /// Whatever is sent to this destination.
    Destination,
}

/// What the user may want to know while messages are still tried.
#[derive(Debug)]
pub enum Notice {
    /// The connection was lost; messages that were in flight are sent again.
    Lost {
        /// Why.
        fault: Fault,
        /// How many.
        again: usize,
    },
    /// A destination does not take messages for now; they are sent again.
    Refused {
        /// Its queue.
        queue: Arc<str>,
        /// How many messages wait.
        waiting: usize,
        /// Why.
        refusal: Refusal,
    },
    /// The broker takes nothing for now; why.
    Blocked(String),
    /// The broker takes messages again.
    Unblocked,
}

/// A message with what is published.
pub trait Content: 'static {
    /// What is published.
    fn task(&self) -> &Task;

    /// `message_id`, by which a message that came back is recognised.
    fn id(&self) -> Option<&str> {
        self.task().properties.id()
    }

    /// Bytes of the body.
    fn body_len(&self) -> usize {
        self.task().body.len()
    }

    /// Bytes of the content header frame's payload. It cannot be split over frames.
    fn header_len(&self) -> usize {
        self.task().properties.header_len()
    }
}

impl Content for Task {
    fn task(&self) -> &Task {
        self
    }
}

/// A message to be confirmed.
#[derive(Clone, Debug)]
pub struct Message<P> {
    /// Its number, which is also in its verdict. Of messages to one destination those with smaller
    /// numbers are sent first.
    pub number: u64,
    /// Where it goes.
    pub to: Destination,
    /// What it consists of.
    pub payload: P,
}

/// Whether a message without a verdict may have arrived.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// It did not: it was never sent, or the broker refused it.
    No,
    /// It may have.
    Perhaps,
}

/// How messages are sent.
#[derive(Clone, Debug)]
pub struct Config {
    /// The work queue.
    pub work: WorkQueue,
    /// Who makes sure of it.
    pub upkeep: Upkeep,
    /// Its type, which the dead-letter queue is to have as well.
    pub queue_type: QueueType,
    /// How many may be unconfirmed for each destination.
    pub window: Size,
    /// How long the broker may go without confirming anything, while a connection stands.
    pub confirm_timeout: Option<Duration>,
    /// How long connections may be lost one after the other with nothing confirmed.
    pub retry_for: Option<Duration>,
    /// How long a channel is kept on which the broker refuses messages. A new one may help, where
    /// a queue's leader has died; but results come to the channel that their tasks were sent on.
    pub keep_channel: Duration,
}

/// Who makes sure of the work queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Upkeep {
    /// This core, over a connection that it makes at once; also before a message goes to a delay queue:
    /// without the work queue the message would not come back.
    Ours(Care),
    /// Somebody else on another connection: it is there, or comes back. A connection is made when there is
    /// something to send.
    Others,
}
