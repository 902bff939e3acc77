//! The core's interface: [`Input`], [`Action`] and [`Config`].

use super::throttle::{Refusal, Size};
use crate::amqp::{Properties, PublishEvent, QueueArguments};
use crate::base::Fault;
use crate::queues::{DeclareRequest, Destination, QueueType, Thoroughness, WorkQueue};
use crate::task::Task;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An event for the core to handle.
#[derive(Debug)]
pub enum Input<P> {
    /// A new message to publish.
    Message(Message<P>),
    /// Stop publishing the message with this number. Its outcome is [`PublishOutcome::Withdrawn`]
    /// unless another outcome comes first.
    Withdraw(u64),
    /// The result of the task with this number arrived, which proves that the broker accepted it.
    ResultReceived(u64),
    /// [`Action::Connect`] succeeded.
    Connected {
        /// Whether the first channel passively declares the queue named in [`Action::Connect`]. If
        /// the queue is missing, the broker closes the channel with 404 and discards its messages.
        checks_queue: bool,
    },
    /// [`Action::Connect`] failed permanently or timed out.
    ConnectFailed(Fault),
    /// [`Action::OpenChannel`] succeeded.
    ChannelOpened,
    /// The reply to [`Action::Request`]. A refusal closes the request's channel, so the request must
    /// not be sent on the publishing channel.
    Reply {
        /// The request's number.
        number: u64,
        /// Success, or the broker's refusal.
        result: Result<(), Fault>,
    },
    /// A broker event on the current publishing channel.
    Event(PublishEvent),
    /// The broker closed the publishing channel; the connection is still open.
    ChannelClosed(Fault),
    /// The connection was lost. The fault includes the broker's reply, if there was one.
    ConnectionLost(Fault),
    /// The total bytes written on the current connection.
    Written(u64),
}

/// The next step for the driver to perform.
#[derive(Debug)]
pub enum Action<'a, P> {
    /// Connect after a delay, optionally with jitter. Report [`Input::Connected`] or
    /// [`Input::ConnectFailed`].
    Connect {
        /// The delay before connecting.
        pause: Duration,
        /// A queue for the first channel to declare passively.
        expected_queue: Option<String>,
    },
    /// Abort the connection. No input is expected in response.
    Disconnect,
    /// Open a new publishing channel in confirm mode, replacing the previous one. Report
    /// [`Input::ChannelOpened`], [`Input::ChannelClosed`] or [`Input::ConnectionLost`].
    OpenChannel,
    /// Send a declare request on a separate channel. Report [`Input::Reply`] or
    /// [`Input::ConnectionLost`].
    Request {
        /// The request's number.
        number: u64,
        /// The request to send.
        request: DeclareRequest,
    },
    /// Declare a queue on the publishing channel without waiting. A refusal closes the channel, and
    /// the broker discards the messages published after the declaration.
    Declare {
        /// The queue's name.
        queue: String,
        /// The queue's arguments.
        arguments: QueueArguments,
    },
    /// Publish a message on the current channel, where it takes the next delivery tag.
    Publish {
        /// The routing key.
        queue: &'a str,
        /// The message's number.
        number: u64,
        /// The message's content.
        payload: &'a P,
    },
    /// Deliver a message's final outcome.
    PublishOutcome(PublishOutcome<P>),
    /// Show a notice to the user.
    Notify(Notice),
    /// Record the detected type of the work queue.
    QueueTypeDetected(QueueType),
    /// A configured timeout expired, or publishing is impossible. The core keeps the messages
    /// without an outcome, so the caller can remove them or continue.
    GiveUp(Fault),
    /// Wait for the next input, or until the given time.
    Wait(Option<Instant>),
}

/// The final outcome of a message, reported exactly once.
#[derive(Debug)]
pub enum PublishOutcome<P> {
    /// The broker has taken responsibility for the message.
    Confirmed {
        /// The message's number.
        number: u64,
        /// The queue that accepted the message; empty for a result sent to a reply address.
        queue: Arc<str>,
        /// The message's content.
        payload: P,
    },
    /// The broker refuses the message permanently.
    Refused {
        /// The message's number.
        number: u64,
        /// The message's content.
        payload: P,
        /// The reason for the refusal.
        fault: Fault,
        /// Whether other messages to the destination are affected too.
        scope: Scope,
    },
    /// The message was withdrawn with [`Input::Withdraw`].
    Withdrawn {
        /// The message's number.
        number: u64,
        /// Whether the message may have reached its queue.
        sent: Sent,
    },
}

/// The extent of a permanent refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only this message is refused.
    Message,
    /// Every message to this destination is refused.
    Destination,
}

/// A temporary condition to report while publishing continues.
#[derive(Debug)]
pub enum Notice {
    /// The connection was lost, and the in-flight messages will be republished.
    Lost {
        /// The cause of the loss.
        fault: Fault,
        /// The number of messages to republish.
        republished: usize,
    },
    /// A destination temporarily refuses messages, which will be retried.
    Refused {
        /// The destination's queue.
        queue: Arc<str>,
        /// The number of messages waiting for the destination.
        waiting: usize,
        /// The latest refusal.
        refusal: Refusal,
    },
    /// The broker has blocked publishing for the given reason.
    Blocked(String),
    /// The broker accepts messages again.
    Unblocked,
}

/// A payload that the core can publish.
pub trait Content: 'static {
    /// Returns the body and properties to publish.
    fn task(&self) -> &Task;

    /// Returns the properties to publish now. They must be no larger than the properties of [`Self::task`].
    fn properties(&self) -> Properties {
        self.task().properties.clone()
    }

    /// Returns the `message_id`, which identifies a returned message.
    fn id(&self) -> Option<&str> {
        self.task().properties.id()
    }

    /// Returns the body size in bytes.
    fn body_len(&self) -> usize {
        self.task().body.len()
    }

    /// Returns the payload size of the content header, which must fit into one frame.
    fn header_len(&self) -> usize {
        self.task().properties.header_len()
    }
}

impl Content for Task {
    fn task(&self) -> &Task {
        self
    }
}

/// A message to publish.
#[derive(Clone, Debug)]
pub struct Message<P> {
    /// Identifies the message in its outcome. Each destination publishes lower numbers first.
    pub number: u64,
    /// The message's destination.
    pub to: Destination,
    /// The message's content.
    pub payload: P,
}

/// Whether an unconfirmed message may have reached its queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sent {
    /// The message was never published, or the broker refused it.
    No,
    /// The message was published, and its fate is unknown.
    Perhaps,
}

/// The publisher's settings.
#[derive(Clone, Debug)]
pub struct Config {
    /// The work queue.
    pub work: WorkQueue,
    /// Who declares the work queue.
    pub declared_by: DeclaredBy,
    /// The work queue's type, which the dead-letter queue also gets.
    pub queue_type: QueueType,
    /// The limit on unconfirmed messages per destination.
    pub window: Size,
    /// The maximum connected time without a confirm.
    pub confirm_timeout: Option<Duration>,
    /// How long to keep reconnecting while nothing is confirmed.
    pub retry_for: Option<Duration>,
    /// How long to keep a channel on which messages are nacked. A new channel can help after a queue's
    /// leader has died, but the direct replies addressed to the old channel are lost.
    pub keep_channel: Duration,
}

/// Who is responsible for declaring the work queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclaredBy {
    /// This core connects immediately and declares the work queue. It does so for delayed messages
    /// too, which would otherwise be dropped when their delay expires.
    Publisher(Thoroughness),
    /// Another connection keeps the queue declared. The core connects only when it has a message.
    Consumer,
}
