//! The driver's interface to its client, with one trait per concern. An error from any method stops
//! the driver.

use super::core::{Content, Core, Notice, PublishOutcome};
use crate::amqp::{AckToken, BrokerVersion, Declared, Delivery};
use crate::base::Fault;
use crate::queues::{QueueType, ResultsQueue};
use crossbeam_channel::Receiver;
use std::time::Instant;

/// Supplies messages and handles their confirms. Results and queue polling are optional.
pub trait Client: MessageSource + ConfirmHandler<Self::Payload> {
    /// Returns the receiver of results, if the client waits for results.
    fn result_sink(&mut self) -> Option<&mut dyn ResultSink> {
        None
    }

    /// Returns the receiver of the work queue's counts, if the client needs them.
    fn queue_poller(&mut self) -> Option<&mut dyn QueuePoller<Self::Payload>> {
        None
    }

    /// Whether the client needs [`ConnectionEvent::QueueFound`] for the work queue, which costs an
    /// extra round trip before the first publish.
    fn wants_counts(&self) -> bool {
        false
    }
}

/// Supplies the messages to publish.
pub trait MessageSource {
    /// The content of a message.
    type Payload: Content;
    /// An item of the inbox.
    type Item;

    /// Returns the channel on which the driver waits for more input, or `None` while the client wants no input.
    fn inbox(&self) -> Option<&Receiver<Self::Item>>;

    /// Takes an item that the driver received from the inbox. `None` means the inbox has closed.
    fn accept(&mut self, item: Option<Self::Item>, core: &mut Core<Self::Payload>, now: Instant);

    /// Passes available messages to the core, without blocking.
    fn feed(&mut self, core: &mut Core<Self::Payload>, now: Instant);

    /// Does the client's periodic work before the driver blocks. Returns the time by which the driver
    /// must call this method again, if there is such a deadline.
    fn tick(
        &mut self,
        _core: &mut Core<Self::Payload>,
        _now: Instant,
    ) -> Result<Option<Instant>, Fault> {
        Ok(None)
    }

    /// Whether all work is finished and no more input will arrive.
    fn is_done(&self, core: &mut Core<Self::Payload>) -> bool;
}

/// Handles the outcomes of messages, and the conditions that delay them.
pub trait ConfirmHandler<P: Content> {
    /// Handles the final outcome of one message.
    fn on_outcome(&mut self, outcome: PublishOutcome<P>) -> Result<(), Fault>;

    /// Handles a problem that the core is still retrying.
    fn on_notice(&mut self, notice: Notice);

    /// Handles progress in connecting to the broker.
    fn on_connection(&mut self, event: ConnectionEvent<'_>);

    /// Handles an expired timeout or a permanent error. `Ok` keeps the driver running.
    fn on_give_up(&mut self, fault: Fault, core: &mut Core<P>) -> Result<(), Fault>;
}

/// Progress in connecting to the broker.
#[derive(Clone, Copy, Debug)]
pub enum ConnectionEvent<'a> {
    /// A connection is open, and nothing has been published on it yet.
    Connected {
        /// The node's `host:port`.
        address: &'a str,
        /// The broker's version.
        version: BrokerVersion,
    },
    /// A connection attempt failed and will be repeated.
    Retrying(&'a Fault),
    /// A broker limit refused a connection, channel or queue. Emitted in addition to the usual
    /// notice, so that the client can release optional resources.
    LimitReached(&'a Fault),
    /// The subcommands of `worker` may overlook a delay queue or a worker, because a queue that lists them
    /// could not be updated or was deleted. The text is a warning for the user, emitted at most once.
    Unindexed(&'a str),
    /// Declaring the named queue returned these counts. The broker may wrongly report both counts as zero.
    QueueFound(&'a str, Declared),
    /// Declaring the work queue revealed its type.
    QueueDeclared {
        /// The work queue's type.
        queue_type: QueueType,
        /// The broker's version.
        version: BrokerVersion,
    },
}

/// Receives the results of published tasks.
pub trait ResultSink {
    /// Returns the source from which the driver must consume results.
    fn source(&self) -> ResultSource;

    /// Handles one result message.
    fn receive(&mut self, delivery: Delivery) -> Receipt;

    /// Handles a change in which results can still arrive.
    fn on_event(&mut self, event: ResultEvent) -> Result<(), Fault>;

    /// Takes the tokens of the results that are ready to be acknowledged.
    fn take_acks(&mut self) -> Vec<AckToken>;

    /// Returns the number of results that stay unacknowledged until an earlier result arrives.
    fn held(&self) -> usize;

    /// Whether every result has been handled, so that the results queue can be deleted.
    fn is_drained(&self) -> bool;
}

/// Where results are consumed from.
#[derive(Clone, Debug)]
pub enum ResultSource {
    /// Direct reply-to. Outstanding results are lost when the publishing channel closes.
    DirectReply,
    /// A queue that keeps results until they are acknowledged.
    Queue(ResultsQueue),
}

/// A change in which results can still arrive.
#[derive(Debug)]
pub enum ResultEvent {
    /// The task with this number is being published on the current channel.
    Publishing(u64),
    /// The publishing channel has closed.
    ChannelClosed,
    /// The results queue was deleted, with its contents.
    QueueDeleted,
    /// The broker refuses the results queue. The sink must switch its source or fail.
    QueueRefused(Fault),
    /// The results queue is temporarily unusable, and the driver will retry.
    QueueUnavailable(Fault),
}

/// The effect of one result message.
#[derive(Debug)]
pub struct Receipt {
    /// The number of the task that the result belongs to, if the client was waiting for that task. A
    /// result proves that the broker accepted the task.
    pub number: Option<u64>,
    /// Whether the result could be stored or written.
    pub handled: Result<(), Fault>,
}

/// Polls the work queue's message and consumer counts.
pub trait QueuePoller<P: Content> {
    /// Returns when the next poll is due, or `None` if no poll is needed at present.
    fn next_poll(&self, core: &mut Core<P>) -> Option<Instant>;

    /// Handles the broker's reply to a poll.
    fn on_poll(&mut self, reply: Result<Declared, Fault>, now: Instant) -> Result<(), Fault>;
}
