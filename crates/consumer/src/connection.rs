//! The connection on which the worker receives tasks. It declares the work queue, starts consumers, and acknowledges or
//! requeues deliveries.

use crate::core::{Ack, Counts, Input, QueueKind};
use crossbeam_channel::Receiver;
use std::cell::Cell;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::{
    AckMode, AckToken, BrokerVersion, COMMIT_TIMEOUT, Channel, Connection, ConsumeOptions,
    ConsumerEvent, Consuming, Declared, Delivery, Prefetch, RPC_TIMEOUT,
};
use wq_base::{Fault, Kind, refusal};
use wq_queue::queues::{
    DEFAULT_QUEUE, Declare, KnownQueue, QueueType, WorkQueue, consumer_timeout,
    describe_missing_leader, inspect, inspect_briefly, is_timeout_refused, verify_zeros,
};

/// The first RabbitMQ version in which a task that is requeued to a quorum queue keeps its position and does not count
/// towards the delivery limit.
const FIRST_WITH_FREE_REQUEUE: BrokerVersion = (4, 3);

/// How long a quorum queue may still seem to exist after its deletion has cancelled its consumers.
const DELETION_TIME: Duration = Duration::from_secs(1);

/// An open connection to the work queue.
pub(crate) struct QueueConnection<'a> {
    connection: &'a mut Connection,
    queue: &'a WorkQueue,
    /// The queue's actual type, as far as it is known.
    queue_type: Option<QueueType>,
    /// Earlier channels, which have no consumer but stay open until their deliveries are acknowledged or requeued.
    retired: Vec<Channel>,
    /// Whether the queue is known to have had a leader (the node that serves a quorum queue) when it was last counted.
    /// Any message or consumer count above zero proves this, since a queue without a leader reports only zeros.
    had_leader: Cell<bool>,
    /// Whether the queue was missing when the current channel was opened. It then acts like an empty queue.
    is_missing: bool,
    /// Whether a consumer's pending deliveries are awaited before it is cancelled. That needs the permission to inspect
    /// the queue, and would be in vain for an inactive consumer of an application's queue.
    awaits_deliveries: bool,
}

impl<'a> QueueConnection<'a> {
    pub(crate) fn new(
        connection: &'a mut Connection,
        queue: &'a WorkQueue,
        queue_type: Option<QueueType>,
    ) -> Self {
        Self {
            connection,
            queue,
            queue_type,
            retired: Vec::new(),
            had_leader: Cell::new(false),
            is_missing: false,
            awaits_deliveries: false,
        }
    }

    /// Returns the underlying connection, for components that open their own channel.
    pub(crate) fn amqp(&mut self) -> &mut Connection {
        self.connection
    }

    pub(crate) fn queue_type(&self) -> Option<QueueType> {
        self.queue_type
    }

    /// Opens a channel and declares the queue.
    pub(crate) fn open_channel(&mut self) -> Result<(Channel, KnownQueue), Fault> {
        let (channel, known) = self.queue.as_found(self.queue_type).open(self.connection)?;
        self.queue_type = known.queue_type.or(self.queue_type);
        self.is_missing = false;
        self.awaits_deliveries = self.is_quorum() && known.allows_prefetching();
        Ok((channel, known))
    }

    /// Opens a channel without creating the queue, which is missing.
    pub(crate) fn open_channel_without_queue(&mut self) -> Result<Channel, Fault> {
        self.is_missing = true;
        self.connection.channel()
    }

    pub(crate) fn has_queue(&mut self) -> Result<bool, Fault> {
        let counts = inspect(self.connection, self.queue.name.as_str())?;
        Ok(counts.is_some())
    }

    /// Builds the `Input::Opened` that tells the worker's state machine the properties of the declared queue.
    pub(crate) fn opened(&self, known: &KnownQueue) -> Input {
        Input::Opened {
            kind: self.queue_kind(known),
            allows_prefetching: known.allows_prefetching(),
            requeue_is_free: self.is_quorum()
                && self.connection.version() >= FIRST_WITH_FREE_REQUEUE,
        }
    }

    fn queue_kind(&self, known: &KnownQueue) -> QueueKind {
        if known.has_default_limit {
            QueueKind::Default
        } else if self.queue.name.as_str() == DEFAULT_QUEUE {
            QueueKind::Tutorial
        } else {
            QueueKind::Other
        }
    }

    /// Keeps a channel that has no consumer open until all its deliveries are acknowledged or requeued.
    pub(crate) fn retire(&mut self, channel: Channel) {
        self.retired.push(channel);
        self.retired.retain(Channel::has_unsettled);
    }

    /// Waits until closing `channel` can no longer lose acknowledgements. If the queue has other consumers, or may not be
    /// inspected, nothing shows when that is, and the wait has a fixed length.
    pub(crate) fn await_settlements(&self, channel: &Channel) {
        if self.queue_type == Some(QueueType::Classic) || !channel.may_lose_settlements() {
            return;
        }

        match self.queue.declare {
            // An error means that the channel is gone, or that the queue has not replied for long.
            Declare::Yes => drop(channel.await_no_consumers(self.queue.name.as_str())),
            Declare::No => thread::sleep(COMMIT_TIMEOUT),
        }
    }

    /// Whether a consumer that has failed to start after `elapsed` suggests that the queue has no leader. Such a queue
    /// can be declared, but never replies to a consumer.
    fn may_lack_leader(&self, elapsed: Duration) -> bool {
        self.queue_type != Some(QueueType::Classic) && elapsed >= RPC_TIMEOUT
    }

    /// Starts a consumer on `channel`. Returns `None` if the broker refused the consumer timeout and closed the
    /// channel; the caller must then try again on a new channel. Calls `warn` if the queue seems to lack a leader.
    pub(crate) fn subscribe<'s>(
        &'s mut self,
        channel: &'s Channel,
        prefetch: Prefetch,
        ack: Ack,
        warn: impl FnOnce(&str),
    ) -> Result<Option<Subscription<'s, 'a>>, Fault> {
        if self.is_missing {
            return Ok(Some(self.without_consumer(channel)));
        }

        let mut options = ConsumeOptions::new(prefetch);
        if ack == Ack::Auto {
            options.ack_mode = AckMode::Automatic;
        } else {
            let assumed_type = self.queue_type.unwrap_or(QueueType::Quorum);
            options.timeout = consumer_timeout(assumed_type, self.connection.version());
        }

        let started = Instant::now();
        match channel.consume(self.connection, self.queue.name.as_str(), options) {
            Ok(consumer) => Ok(Some(Subscription {
                owner: self,
                consumer,
            })),
            // Only a classic queue refuses the consumer timeout. With `--no-declare`, this refusal is how the worker
            // learns the queue's type.
            Err(fault) if options.timeout.is_some() && is_timeout_refused(&fault) => {
                self.queue_type = Some(QueueType::Classic);
                Ok(None)
            }
            Err(fault) if self.may_lack_leader(started.elapsed()) => {
                warn(&describe_missing_leader(&self.queue.name));
                Err(fault)
            }
            Err(fault) => Err(self.explain_missing(fault, " just after it was declared")),
        }
    }

    /// Creates a subscription that receives no deliveries. It can still acknowledge or requeue earlier deliveries, and
    /// count the tasks in the queue.
    pub(crate) fn without_consumer<'s>(&'s mut self, channel: &'s Channel) -> Subscription<'s, 'a> {
        Subscription {
            consumer: channel.without_consumer(self.connection),
            owner: self,
        }
    }

    fn is_quorum(&self) -> bool {
        self.queue_type == Some(QueueType::Quorum)
    }

    /// Returns the queue's message and consumer `counts`, after checking that they are not the false zeros that a
    /// quorum queue reports while it has no leader node. The check ([`verify_zeros`]) needs an extra channel, so it is
    /// skipped if the previous counts were not all zero.
    fn verified(&self, counts: Declared) -> Result<Declared, Fault> {
        let had_leader = self.had_leader.replace(!counts.is_blank());
        if self.is_quorum() && !had_leader {
            return verify_zeros(self.connection, &self.queue.name, counts);
        }
        Ok(counts)
    }

    /// Turns the error for a missing work queue into the error for a lost connection, so that the worker reconnects and
    /// declares the queue again. Any other error is returned unchanged. With `--no-declare`, no error is changed.
    fn explain_missing(&self, fault: Fault, when: &str) -> Fault {
        let name = &self.queue.name;
        let is_missing = |reply| refusal::is_missing(reply, name.as_str());
        if self.queue.declare == Declare::Yes && fault.reply().is_some_and(is_missing) {
            return Fault::new(Kind::Lost, format!("queue `{name}` was deleted{when}"));
        }
        fault
    }
}

/// A consumer of the work queue. After the consumer is cancelled, the subscription can still acknowledge or requeue
/// deliveries, and count the tasks in the queue.
pub(crate) struct Subscription<'s, 'a> {
    owner: &'s mut QueueConnection<'a>,
    consumer: Consuming<'s>,
}

impl Subscription<'_, '_> {
    /// Waits up to `timeout` for the next event of the consumer or the next message in `inbox`.
    pub(crate) fn wait<T>(&mut self, inbox: &Receiver<T>, timeout: Duration) -> ConsumerEvent<T> {
        self.consumer.wait(inbox, timeout)
    }

    /// Returns the consumer's next event if it has already arrived, without waiting.
    pub(crate) fn try_receive<T>(&mut self) -> Option<ConsumerEvent<T>> {
        self.consumer.try_delivery()
    }

    /// Cancels the consumer, and returns the deliveries that arrived before the broker's reply.
    pub(crate) fn cancel(&mut self) -> Result<Vec<Delivery>, Fault> {
        if self.owner.awaits_deliveries {
            let awaited = self
                .consumer
                .await_deliveries(self.owner.queue.name.as_str());
            awaited.map_err(|fault| self.owner.explain_missing(fault, ""))?;
        }
        self.consumer.cancel()
    }

    pub(crate) fn acknowledge(&mut self, tokens: &[AckToken]) -> Result<(), Fault> {
        self.on_each_channel(|channel| channel.ack_all(tokens.iter().copied()))?;
        self.owner.retired.retain(Channel::has_unsettled);
        Ok(())
    }

    pub(crate) fn requeue(&self, token: AckToken) -> Result<(), Fault> {
        self.on_each_channel(|channel| channel.requeue(token))
    }

    /// Calls `settle`, which acknowledges or requeues deliveries, on the current channel and on all earlier channels
    /// that are still open, even if a call fails. Trying every channel is safe, because a channel ignores the
    /// deliveries of other channels.
    fn on_each_channel(&self, settle: impl Fn(&Channel) -> Result<(), Fault>) -> Result<(), Fault> {
        let channels = self.owner.retired.iter().chain([self.consumer.channel()]);
        channels.map(settle).fold(Ok(()), Result::and)
    }

    /// Counts the tasks in `delay_queues`, and then in the work queue. Returns `None` if a queue is unavailable, so
    /// that its count cannot be trusted.
    pub(crate) fn count(&self, delay_queues: &[String]) -> Result<Option<Counts>, Fault> {
        if self.owner.is_missing {
            let found = inspect_briefly(self.owner.connection, self.owner.queue.name.as_str());
            let may_be_back = !matches!(found, Ok(None));
            if may_be_back {
                return Ok(None);
            }
        }

        match self.try_count(delay_queues) {
            Err(fault) if fault.is_unavailable() => Ok(None),
            counts => counts.map(Some),
        }
    }

    fn try_count(&self, delay_queues: &[String]) -> Result<Counts, Fault> {
        let mut delayed = 0_u32;
        for queue in delay_queues {
            delayed = delayed.saturating_add(self.count_delayed(queue)?);
        }

        if self.owner.is_missing {
            return Ok(Counts {
                ready: 0,
                delayed,
                consumers: 0,
                includes_cancelled: false,
            });
        }

        // The queue is counted on the consumer's own channel, so that the reply arrives after all earlier deliveries.
        let found = self
            .consumer
            .channel()
            .count(self.owner.queue.name.as_str());
        let found = found.map_err(|fault| self.owner.explain_missing(fault, ""))?;
        let found = self.owner.verified(found)?;

        Ok(Counts {
            ready: found.ready,
            delayed,
            consumers: found.consumers,
            includes_cancelled: self.owner.is_quorum(),
        })
    }

    /// Counts the tasks in a delay queue (where retries wait), using the consumer's channel because the broker's
    /// `max-channels` may not allow a second channel. If the queue was deleted, the broker closes the channel. That is
    /// reported as a lost connection, so that the worker reconnects.
    fn count_delayed(&self, queue: &str) -> Result<u32, Fault> {
        match self.consumer.channel().count(queue) {
            Ok(found) => Ok(found.ready),
            Err(fault) if fault.kind == Kind::Queue => {
                Err(Fault::new(Kind::Lost, fault.to_string()))
            }
            Err(fault) => Err(fault),
        }
    }

    pub(crate) fn has_queue(&mut self) -> Result<bool, Fault> {
        self.owner.has_queue()
    }

    /// Waits until a deletion that may have cancelled the consumer is complete. Until then, the queue seems to
    /// exist, and a declaration that met the end of the deletion would create it in its owner's place.
    pub(crate) fn await_deletion(&mut self) -> Result<(), Fault> {
        if self.owner.is_quorum() && self.has_queue()? {
            thread::sleep(DELETION_TIME);
        }
        Ok(())
    }

    /// Finds out why the broker cancelled the consumer.
    pub(crate) fn explain_cancellation(&mut self) -> Result<String, Fault> {
        let WorkQueue { name, declare, .. } = self.owner.queue;
        let reason = match (inspect(self.owner.connection, name.as_str())?, declare) {
            (None, Declare::Yes) => "was deleted",
            (None, Declare::No) => "was deleted; checking whether it exists again",
            (Some(_), _) => "was replaced, or moved to another node; consuming again",
        };

        Ok(format!(
            "the broker cancelled the consumer: queue `{name}` {reason}"
        ))
    }
}
