//! Starts consumers, receives their deliveries and cancels them safely.

use crate::channel::Channel;
use crate::delivery::{AckMode, Delivery};
use crate::errors::explain;
use crate::name::check_name;
use crate::properties::DIRECT_REPLY_TO;
use crate::queue::QueueArguments;
use crate::{Connection, RPC_TIMEOUT};
use amiquip::Error::EventLoopDropped;
use amiquip::{ConnectionBlockedNotification, Consumer, ConsumerMessage, ConsumerOptions};
use crossbeam_channel::{Receiver, never, select};
use std::num::NonZeroU16;
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind};

/// The name of the consumer argument that passes the acknowledgement timeout, [`ConsumeOptions::timeout`], to the
/// broker.
const CONSUMER_TIMEOUT: &str = "x-consumer-timeout";

/// The error message for a connection that this client aborted because the broker delivered far more messages than the
/// prefetch limit allows. The error is not given the kind [`Kind::Lost`], because errors of that kind are diagnosed
/// further, and here the cause is already known.
const PREFETCH_EXCEEDED: &str =
    "the broker sent far more tasks than --prefetch allows; the connection was closed";

/// The limit on a consumer's unacknowledged deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefetch {
    /// No limit: the broker dispatches round-robin, even to busy consumers.
    Unlimited,
    /// Once this many deliveries are unacknowledged, the broker waits for an acknowledgement before it delivers more.
    AtMost(NonZeroU16),
}

impl From<u16> for Prefetch {
    /// Converts AMQP's prefetch count, in which 0 means unlimited.
    fn from(count: u16) -> Self {
        NonZeroU16::new(count).map_or(Self::Unlimited, Self::AtMost)
    }
}

/// The settings of a consumer.
#[derive(Clone, Copy, Debug)]
pub struct ConsumeOptions {
    /// The limit on unacknowledged deliveries.
    pub prefetch: Prefetch,
    /// Manual or automatic acknowledgement.
    pub ack_mode: AckMode,
    /// How long the broker waits for a delivery to be acknowledged (the consumer argument `x-consumer-timeout`). From
    /// RabbitMQ 4.3 on, quorum queues honour the argument and classic queues refuse it with the error code 406. Older
    /// brokers ignore it.
    pub timeout: Option<Duration>,
}

impl ConsumeOptions {
    /// Creates options with manual acknowledgement and the broker's default timeout.
    pub fn new(prefetch: Prefetch) -> Self {
        Self {
            prefetch,
            ack_mode: AckMode::Manual,
            timeout: None,
        }
    }

    /// Returns the prefetch limit, which RabbitMQ applies only with manual acknowledgement.
    fn limit(self) -> Option<NonZeroU16> {
        match (self.prefetch, self.ack_mode) {
            (Prefetch::AtMost(limit), AckMode::Manual) => Some(limit),
            (Prefetch::Unlimited, _) | (_, AckMode::Automatic) => None,
        }
    }
}

/// The maximum number of unacknowledged deliveries for a consumer that reads a RabbitMQ stream.
const STREAM_PREFETCH: Prefetch = Prefetch::AtMost(NonZeroU16::new(1000).unwrap());

/// The event that ended [`Consuming::wait`].
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are deliveries")]
pub enum ConsumerEvent<T> {
    /// A message was delivered.
    Delivery(Delivery),
    /// An item arrived on the `inbox` receiver that the caller passed in.
    Inbox(T),
    /// The broker cancelled the consumer, for example because the queue was deleted. The channel
    /// remains open.
    Cancelled,
    /// The channel or the connection is gone.
    Ended(Fault),
    /// The timeout expired.
    Timeout,
}

/// A running consumer on a channel.
pub struct Consuming<'a> {
    channel: &'a Channel,
    /// amiquip's consumer, or `None` if this value is a placeholder from [`Channel::without_consumer`].
    consumer: Option<Consumer<'a>>,
    /// The consumer's incoming messages. Once the consumer has ended, this is replaced by a receiver on which nothing
    /// arrives.
    pub(super) messages: Receiver<ConsumerMessage>,
    blocked: Receiver<ConnectionBlockedNotification>,
    /// The maximum number of unacknowledged deliveries to expect. More deliveries mean that the broker ignores the
    /// prefetch limit.
    max_unsettled: usize,
    /// The limit on this consumer's unacknowledged deliveries, if the broker applies one.
    limit: Option<NonZeroU16>,
    /// This consumer's deliveries have this delivery tag or a higher one.
    first_tag: u64,
    /// Whether the consumer has been cancelled. An active consumer must be cancelled explicitly before it is dropped,
    /// because amiquip's `Drop` would cancel it without a timeout and could hang.
    is_cancelled: bool,
}

impl Channel {
    /// Starts a consumer on `queue`.
    pub fn consume(
        &self,
        connection: &Connection,
        queue: &str,
        options: ConsumeOptions,
    ) -> Result<Consuming<'_>, Fault> {
        let mut arguments = QueueArguments::default();
        if let Some(timeout) = options.timeout {
            arguments = arguments.with_milliseconds(CONSUMER_TIMEOUT, timeout);
        }

        self.start_consumer(connection, queue, options, arguments)
    }

    /// Starts a consumer on a RabbitMQ stream at `offset`: `first` for the oldest message, or `last` for the most
    /// recently written chunk of messages. Acknowledging a stream's message does not remove it, but only lets the
    /// broker deliver more.
    pub fn consume_stream(
        &self,
        connection: &Connection,
        stream: &str,
        offset: &str,
    ) -> Result<Consuming<'_>, Fault> {
        let options = ConsumeOptions::new(STREAM_PREFETCH);
        let arguments = QueueArguments::default().with_text("x-stream-offset", offset);
        self.start_consumer(connection, stream, options, arguments)
    }

    /// Starts a consumer like [`Self::consume_stream`], but at the message with the numeric `offset`.
    /// If the stream has no such message, the consumer starts at the nearest message.
    pub fn consume_stream_at(
        &self,
        connection: &Connection,
        stream: &str,
        offset: u64,
    ) -> Result<Consuming<'_>, Fault> {
        let options = ConsumeOptions::new(STREAM_PREFETCH);
        let offset = i64::try_from(offset).unwrap_or(i64::MAX);
        let arguments = QueueArguments::default().with_number("x-stream-offset", offset);
        self.start_consumer(connection, stream, options, arguments)
    }

    /// Returns a placeholder that behaves like a cancelled consumer: it receives no deliveries, but it
    /// notices a lost connection.
    pub fn without_consumer(&self, connection: &Connection) -> Consuming<'_> {
        Consuming {
            channel: self,
            consumer: None,
            messages: never(),
            blocked: connection.blocked.clone(),
            max_unsettled: usize::MAX,
            limit: None,
            first_tag: 0,
            is_cancelled: true,
        }
    }

    /// Sets the channel's prefetch limit, and starts consuming from `queue` with the consumer `arguments`.
    fn start_consumer(
        &self,
        connection: &Connection,
        queue: &str,
        options: ConsumeOptions,
        arguments: QueueArguments,
    ) -> Result<Consuming<'_>, Fault> {
        check_name(queue)?;

        // RabbitMQ's direct reply-to pseudo-queue does not support a prefetch limit.
        if queue != DIRECT_REPLY_TO {
            self.set_prefetch(connection, options.prefetch)?;
        }

        self.ack_mode.set(options.ack_mode);
        let client_options = ConsumerOptions {
            no_ack: options.ack_mode == AckMode::Automatic,
            arguments: arguments.into_table(),
            ..ConsumerOptions::default()
        };
        let consumer = self.request(|channel| channel.basic_consume(queue, client_options))?;

        let last_earlier_tag = self.unsettled.borrow().keys().next_back().copied();
        Ok(Consuming {
            channel: self,
            messages: consumer.receiver().clone(),
            consumer: Some(consumer),
            blocked: connection.blocked.clone(),
            max_unsettled: self.max_unsettled(options),
            limit: options.limit(),
            first_tag: last_earlier_tag.map_or(0, |tag| tag + 1),
            is_cancelled: false,
        })
    }

    /// Sets the prefetch limit for the channel's next consumer.
    fn set_prefetch(&self, connection: &Connection, prefetch: Prefetch) -> Result<(), Fault> {
        let prefetch_count = match prefetch {
            Prefetch::Unlimited => 0,
            Prefetch::AtMost(limit) => limit.get(),
        };
        // Quorum queues do not support a limit that all consumers of a channel share.
        let is_global = false;

        let started = Instant::now();
        self.request(|channel| channel.qos(0, prefetch_count, is_global))?;

        // The request also measures the round-trip time, unless pipelining has answered it locally.
        if !connection.is_pipelined() {
            self.kill_switch.wire.round_trip.record(started.elapsed());
        }
        Ok(())
    }

    /// Returns how many unacknowledged deliveries to tolerate on this channel while a new consumer with `options` runs.
    fn max_unsettled(&self, options: ConsumeOptions) -> usize {
        let Some(limit) = options.limit() else {
            return usize::MAX;
        };

        let of_earlier_consumers = self.unsettled.borrow().len();
        let of_new_consumer = 2 * usize::from(limit.get());
        // amiquip buffers its notice that the consumer has ended among the deliveries.
        let end_notice = 1;
        of_earlier_consumers + of_new_consumer + end_notice
    }

    /// Converts a consumer's message to a delivery. Returns `Err(None)` if the broker cancelled the
    /// consumer, and `Err(Some(_))` if the channel or connection closed.
    pub(super) fn convert_message(
        &self,
        message: Option<ConsumerMessage>,
    ) -> Result<Delivery, Option<Fault>> {
        use ConsumerMessage as Message;
        let error = match message {
            Some(Message::Delivery(delivery)) => return Ok(self.track_delivery(delivery)),
            Some(Message::ServerCancelled) => return Err(None),
            Some(Message::ServerClosedChannel(error) | Message::ServerClosedConnection(error)) => {
                error
            }
            _ => EventLoopDropped,
        };
        Err(Some(explain(error)))
    }
}

impl<'a> Consuming<'a> {
    /// Returns the channel that the consumer runs on.
    pub fn channel(&self) -> &'a Channel {
        self.channel
    }

    /// Waits up to `timeout` for a delivery, the end of the consumer, or an item in `inbox`.
    pub fn wait<T>(&mut self, inbox: &Receiver<T>, timeout: Duration) -> ConsumerEvent<T> {
        loop {
            select! {
                recv(self.messages) -> message => return self.next_event(message.ok()),
                recv(inbox) -> item => return item.map_or(ConsumerEvent::Timeout, ConsumerEvent::Inbox),
                recv(self.blocked) -> notification => {
                    // A consumer does not care whether the broker blocks publishing. It watches the `blocked` receiver
                    // only because that receiver disconnects when the connection ends.
                    if notification.is_err() && self.messages.is_empty() {
                        return ConsumerEvent::Ended(explain(EventLoopDropped));
                    }
                }
                default(timeout) => return ConsumerEvent::Timeout,
            }
        }
    }

    /// Returns a pending event without blocking.
    pub fn try_delivery<T>(&mut self) -> Option<ConsumerEvent<T>> {
        let message = self.messages.try_recv().ok()?;
        Some(self.next_event(Some(message)))
    }

    /// Cancels the consumer and returns the deliveries still buffered. The channel remains open, so
    /// running tasks can still be acknowledged.
    pub fn cancel(&mut self) -> Result<Vec<Delivery>, Fault> {
        let consumer = match &self.consumer {
            Some(consumer) if !self.is_cancelled => consumer,
            _ => return Ok(Vec::new()),
        };

        self.is_cancelled = true;
        self.messages = never();

        let cancel_result = self.channel.request(|_| consumer.cancel());
        // A quorum queue commits a cancellation after all earlier acknowledgements.
        self.channel.settlements.set(0);
        // Drain even after an error: dropping the consumer any earlier would race with amiquip's I/O thread.
        let buffered = self.drain(consumer);
        cancel_result.map(|()| buffered)
    }

    /// Receives the remaining deliveries of the cancelled `consumer`, until amiquip disconnects the receiver after the
    /// broker's reply. Aborts the connection if the broker ignores the prefetch limit, because the deliveries might
    /// never end.
    fn drain(&self, consumer: &Consumer<'_>) -> Vec<Delivery> {
        // The deliveries that the channel already holds may belong to other consumers, so they do not count here.
        let held_before = self.channel.unsettled.borrow().len();
        let deadline = Instant::now() + RPC_TIMEOUT;

        let mut deliveries = Vec::new();
        while let Ok(message) = consumer.receiver().recv_deadline(deadline) {
            deliveries.extend(self.channel.convert_message(Some(message)));

            let added = self.unsettled().saturating_sub(held_before);
            if added > self.max_unsettled {
                self.channel.kill_switch.abort();
                break;
            }
        }
        deliveries
    }

    /// Cancels the consumer of a channel that is about to be closed. The caller must not use the channel for anything
    /// else afterwards. If the connection pipelines its requests (to save round trips to a distant broker), the call
    /// does not wait for the broker's reply.
    pub fn abandon(mut self) {
        let tag = self.consumer.as_ref().map(Consumer::consumer_tag);
        let tag = tag.unwrap_or_default().to_owned();

        let abandoned = &self.channel.kill_switch.wire.abandoned;
        abandoned.during(tag.as_bytes(), || drop(self.cancel()));
    }

    fn next_event<T>(&mut self, message: Option<ConsumerMessage>) -> ConsumerEvent<T> {
        let end = match self.channel.convert_message(message) {
            Ok(delivery) if !self.exceeds_prefetch() => return ConsumerEvent::Delivery(delivery),
            Ok(_) => {
                self.channel.kill_switch.abort();
                self.is_cancelled = true;
                Some(Fault::new(Kind::Unreachable, PREFETCH_EXCEEDED))
            }
            Err(end) => end,
        };

        self.messages = never();
        end.map_or(ConsumerEvent::Cancelled, ConsumerEvent::Ended)
    }

    /// Whether this consumer has a prefetch limit, and the broker may deliver more messages before it is reached.
    pub(super) fn has_credit(&self) -> bool {
        let received = self
            .channel
            .unsettled
            .borrow()
            .range(self.first_tag..)
            .count();
        let is_below = |limit: NonZeroU16| received + self.messages.len() < limit.get().into();
        !self.is_cancelled && self.limit.is_some_and(is_below)
    }

    fn exceeds_prefetch(&self) -> bool {
        self.unsettled() > self.max_unsettled
    }

    /// Counts the channel's unacknowledged deliveries, including those that amiquip still buffers for this consumer.
    fn unsettled(&self) -> usize {
        let buffered = self
            .consumer
            .as_ref()
            .map_or(0, |consumer| consumer.receiver().len());
        self.channel.unsettled.borrow().len() + buffered
    }
}

impl Drop for Consuming<'_> {
    fn drop(&mut self) {
        // The buffered deliveries can be discarded, because the broker requeues them when the channel closes.
        let _ = self.cancel();
    }
}
