//! The interface of the publisher's state machine: [`Input`], [`PublisherAction`] and [`Config`].

use super::throttle::{Refusal, Size};
use crate::queues::{DeclareRequest, Destination, QueueType, Thoroughness, WorkQueue};
use crate::task::Task;
use std::sync::Arc;
use std::time::{Duration, Instant};
use wq_amqp::{BrokerVersion, Properties, PublishEvent, QueueArguments};
use wq_base::Fault;

/// An event for the publisher's state machine (`Core`) to handle.
#[derive(Debug)]
pub enum Input<P> {
    /// A new message to publish.
    Message(Message<P>),
    /// Stop publishing the message with this number. Its outcome is [`PublishOutcome::Withdrawn`]
    /// unless another outcome comes first.
    Withdraw(u64),
    /// The result of the task with this number arrived, which proves that the broker accepted it.
    ResultReceived(u64),
    /// The connection that [`PublisherAction::Connect`] asked for is open.
    Connected {
        /// Whether the connection's first channel checks, with a passive declare, that the queue named in
        /// [`PublisherAction::Connect`] exists. If the queue is missing, the broker closes the channel with 404 and
        /// discards its messages.
        checks_queue: bool,
        /// The broker's version, on which the arguments of a new work queue depend.
        version: BrokerVersion,
    },
    /// The connection that [`PublisherAction::Connect`] asked for could not be opened: the error is permanent, or the
    /// time for retries has run out.
    ConnectFailed(Fault),
    /// The publishing channel that [`PublisherAction::OpenChannel`] asked for is open.
    ChannelOpened,
    /// The broker's reply to the queue declaration that [`PublisherAction::Request`] asked for. That declaration must
    /// have been sent on a channel other than the publishing channel, because the broker closes the channel if it
    /// refuses.
    Reply {
        /// The number that `PublisherAction::Request` gave to the request.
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

/// The next step that the publisher's state machine asks its caller to perform.
#[derive(Debug)]
pub enum PublisherAction<'a, P> {
    /// Connect to the broker after a delay, to which the caller may add jitter. Report the result as
    /// [`Input::Connected`] or [`Input::ConnectFailed`].
    Connect {
        /// The delay before connecting.
        pause: Duration,
        /// A queue whose existence the connection's first channel should check with a passive declare.
        expected_queue: Option<String>,
    },
    /// Abort the connection. The caller need not report back with an `Input`.
    Disconnect,
    /// Open a new publishing channel in confirm mode, replacing the previous one. Report
    /// [`Input::ChannelOpened`], [`Input::ChannelClosed`] or [`Input::ConnectionLost`].
    OpenChannel,
    /// Send a declare request on a separate channel. Report [`Input::Reply`] or
    /// [`Input::ConnectionLost`].
    Request {
        /// The number that identifies this request in `Input::Reply`.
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
        /// The number that the caller gave to the message.
        number: u64,
        /// The message's content.
        payload: &'a P,
    },
    /// Tell the sender of a message its final outcome: confirmed, refused or withdrawn.
    PublishOutcome(PublishOutcome<P>),
    /// Show a notice to the user.
    Notify(Notice),
    /// Record the detected type of the work queue.
    QueueTypeDetected(QueueType),
    /// A configured timeout expired, or publishing is impossible. The messages that have no outcome yet are kept, so
    /// the caller can either remove them or continue to publish.
    GiveUp(Fault),
    /// Wait for the next input, or until the given time.
    Wait(Option<Instant>),
}

/// The final outcome of a message, reported exactly once.
#[derive(Debug)]
pub enum PublishOutcome<P> {
    /// The broker has taken responsibility for the message.
    Confirmed {
        /// The number that the caller gave to the message.
        number: u64,
        /// The queue that accepted the message. The name is empty if the message was a task's result sent to a
        /// `reply_to` address.
        queue: Arc<str>,
        /// The message's content.
        payload: P,
    },
    /// The broker refuses the message permanently.
    Refused {
        /// The number that the caller gave to the message.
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
        /// The number that the caller gave to the message.
        number: u64,
        /// Whether the message may have reached its queue.
        sent: Sent,
    },
}

/// Which messages a permanent refusal by the broker applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Only this message is refused.
    Message,
    /// Every message to this destination is refused.
    Destination,
}

/// A condition to report while publishing continues.
#[derive(Debug)]
pub enum Notice {
    /// The connection was lost, and the in-flight messages will be republished.
    Lost {
        /// The cause of the loss.
        fault: Fault,
        /// The number of messages to republish.
        republished: usize,
    },
    /// A queue temporarily refuses messages, which will be published again.
    Refused {
        /// The destination's queue.
        queue: Arc<str>,
        /// The number of messages that are waiting to be published to the queue.
        waiting: usize,
        /// Why the broker most recently refused a message for the queue.
        refusal: Refusal,
    },
    /// The broker has blocked publishing for the given reason.
    Blocked(String),
    /// The broker accepts messages again.
    Unblocked,
    /// The work queue has arguments with which the broker may drop or dead-letter tasks, as this warning says.
    MayDrop(String),
}

/// The content of a message that can be published: a body and its properties.
pub trait Content: 'static {
    /// Returns the body and properties to publish.
    fn task(&self) -> &Task;

    /// Returns the properties to send when the message is actually published. They must be no larger than the
    /// properties of [`Self::task`], which are used for the size checks.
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

    /// Returns the encoded size of the message's properties and headers, which must fit into one AMQP frame.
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
    /// A number, chosen by the caller, that identifies the message when its outcome is reported. Among the messages to
    /// one destination, lower numbers are published first.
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
    /// The type of the work queue. The dead-letter queue is declared with the same type.
    pub queue_type: QueueType,
    /// The limit on unconfirmed messages per destination.
    pub window: Size,
    /// The longest time to wait for any confirm before giving up. Time without a connection does not count.
    pub confirm_timeout: Option<Duration>,
    /// How long to keep reconnecting while no message gets confirmed, or `None` for no limit.
    pub retry_for: Option<Duration>,
    /// How long to keep using a channel on which the broker nacks messages, before replacing it. Replacing can end the
    /// nacks if a queue's leader has died. Its cost is that results sent to the old channel by direct reply-to are
    /// lost.
    pub keep_channel: Duration,
}

/// Who is responsible for declaring the work queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeclaredBy {
    /// The publisher connects immediately and declares the work queue itself. It does so even if it sends only delayed
    /// messages, which would be dropped if the queue were missing when their delay expires.
    Publisher(Thoroughness),
    /// The publisher belongs to a worker, which has already declared the work queue in order to consume from it. The
    /// publisher therefore connects only when it has a message to publish.
    Consumer,
}
