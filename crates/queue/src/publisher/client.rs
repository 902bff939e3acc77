//! The traits through which the publishing loop (`Driver`) calls the code that uses it, its client. There is one trait
//! per concern. An error from any method stops the loop.

use super::core::{Content, Core, Notice, PublishOutcome};
use crate::queues::{QueueType, ResultsQueue};
use crossbeam_channel::Receiver;
use std::time::Instant;
use wq_amqp::{AckToken, BrokerVersion, Declared, Delivery};
use wq_base::Fault;

/// The code on whose behalf a `Driver` publishes: it supplies the messages and handles their outcomes. It may also
/// receive the results of tasks and poll the queue's counts.
pub trait Client: MessageSource + ConfirmHandler<Self::Payload> {
    /// Returns the receiver of results, if the client waits for results.
    fn result_sink(&mut self) -> Option<&mut dyn ResultSink> {
        None
    }

    /// Returns the object that receives the work queue's message and consumer counts, if the client wants them polled.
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
    /// The type of the items that arrive on the channel that `inbox` returns.
    type Item;

    /// Returns the channel on which more input for the client arrives, so that the publishing loop can wait on it.
    /// Returns `None` while the client wants no input.
    fn inbox(&self) -> Option<&Receiver<Self::Item>>;

    /// Handles an item that the publishing loop has received from the `inbox` channel. `None` means that the channel
    /// has closed.
    fn accept(&mut self, item: Option<Self::Item>, core: &mut Core<Self::Payload>, now: Instant);

    /// Passes the messages that are ready for publishing to `core`, without blocking.
    fn feed(&mut self, core: &mut Core<Self::Payload>, now: Instant);

    /// Does the client's periodic work before the publishing loop blocks. Returns the time by which the loop must call
    /// this method again, if there is such a deadline.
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

    /// Handles a notice about a temporary problem, such as a lost connection, that the publisher is still retrying.
    fn on_notice(&mut self, notice: Notice);

    /// Handles progress in connecting to the broker.
    fn on_connection(&mut self, event: ConnectionEvent<'_>);

    /// Handles an expired timeout or a permanent error in publishing. Returning `Ok` lets publishing continue, and an
    /// error stops it.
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
    /// The broker refused a connection, channel or queue because it has reached its limit on their number. This event
    /// lets the client close or delete those that it can do without. The failure is also reported in the usual way.
    LimitReached(&'a Fault),
    /// A warning for the user that subcommands such as `worker status` may overlook delayed tasks or workers, because
    /// the auxiliary queue that lists them could not be updated or was deleted. This event is emitted at most once.
    Unindexed(&'a str),
    /// The named queue was declared, and the broker reported these numbers of messages and consumers. It may wrongly
    /// report both as zero.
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
    /// Returns where the results of tasks must be consumed from.
    fn source(&self) -> ResultSource;

    /// Handles one result message.
    fn receive(&mut self, delivery: Delivery) -> Receipt;

    /// Handles an event, such as a closed channel or a deleted queue, that affects which results can still arrive.
    fn on_event(&mut self, event: ResultEvent) -> Result<(), Fault>;

    /// Takes the tokens of the results that are ready to be acknowledged.
    fn take_acks(&mut self) -> Vec<AckToken>;

    /// Returns the number of results that are held back unacknowledged because they must be output after a result that
    /// has not arrived yet.
    fn held(&self) -> usize;

    /// Whether every result has been handled, so that the results queue can be deleted.
    fn is_drained(&self) -> bool;
}

/// Where results are consumed from.
#[derive(Clone, Debug)]
pub enum ResultSource {
    /// RabbitMQ's direct reply-to, which needs no queue. Results that have not arrived yet are lost when the publishing
    /// channel closes.
    DirectReply,
    /// A queue that keeps results until they are acknowledged.
    Queue(ResultsQueue),
}

/// An event that affects which results of tasks can still arrive.
#[derive(Debug)]
pub enum ResultEvent {
    /// The task with this number is being published on the current channel.
    Publishing(u64),
    /// The publishing channel has closed.
    ChannelClosed,
    /// The results queue was deleted, with its contents.
    QueueDeleted,
    /// The broker refuses to declare the results queue or to deliver from it. The receiver of this event must switch to
    /// another source of results, or fail.
    QueueRefused(Fault),
    /// The results queue is temporarily unusable, and the publisher will try it again.
    QueueUnavailable(Fault),
}

/// What a `ResultSink` reports after it has handled one result message.
#[derive(Debug)]
pub struct Receipt {
    /// The number of the task that the result belongs to, if the client was waiting for that task. A
    /// result proves that the broker accepted the task.
    pub number: Option<u64>,
    /// The outcome of storing or printing the task's result.
    pub handled: Result<(), Fault>,
}

/// Polls the work queue's message and consumer counts.
pub trait QueuePoller<P: Content> {
    /// Returns when the next poll is due, or `None` if no poll is needed at present.
    fn next_poll(&self, core: &mut Core<P>) -> Option<Instant>;

    /// Handles the broker's reply to a poll.
    fn on_poll(&mut self, reply: Result<Declared, Fault>, now: Instant) -> Result<(), Fault>;
}
