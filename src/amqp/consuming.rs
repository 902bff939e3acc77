//! A running consumer: deliveries come in, and its end is told. What they are settled with.

use super::channel::Channel;
use super::name::check_name;
use super::queue::QueueArguments;
use super::{Connection, Properties, RPC_LIMIT};
use crate::base::{Fault, Kind};
use amiquip::Error::EventLoopDropped;
use amiquip::{ConnectionBlockedNotification, Consumer, ConsumerMessage, ConsumerOptions};
use crossbeam_channel::{Receiver, never, select};
use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::{Duration, Instant};

/// The argument of a consumer that [`ConsumeOptions::timeout`] becomes.
const CONSUMER_TIMEOUT: &str = "x-consumer-timeout";

/// Not [`Kind::Lost`]: it was we who ended the connection, and this is why.
const TOO_MUCH: &str =
    "the broker sent far more tasks than --prefetch allows; the connection was closed";

/// Who settles deliveries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckMode {
    /// We acknowledge each one.
    ByUs,
    /// The broker forgets each as it sends it (`no_ack`).
    ByTheBroker,
}

/// A message that the broker handed to us.
#[derive(Debug)]
pub struct Delivery {
    /// The body.
    pub body: Vec<u8>,
    /// The properties and headers.
    pub properties: Properties,
    /// The exchange that the message was published to; empty for the default exchange.
    pub exchange: String,
    /// Whether the broker may have handed it out before.
    pub redelivered: bool,
    /// What it is settled with.
    pub token: AckToken,
}

/// Names one delivery, to settle it: by its channel and the broker's tag. On another channel the
/// same tag would settle another task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct AckToken {
    /// The channel that it came over.
    pub channel: u64,
    /// Its number on that channel, from 1.
    pub tag: u64,
}

/// How many unacknowledged deliveries the broker hands to one consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prefetch {
    /// All there are: round robin between the consumers, without regard to who is busy.
    Unlimited,
    /// At most this many: the next comes after an acknowledgement.
    AtMost(NonZeroU16),
}

impl From<u16> for Prefetch {
    /// As AMQP says it: 0 is no limit.
    fn from(count: u16) -> Self {
        NonZeroU16::new(count).map_or(Self::Unlimited, Self::AtMost)
    }
}

/// How a consumer is started.
#[derive(Clone, Copy, Debug)]
pub struct ConsumeOptions {
    /// How many deliveries it may hold.
    pub prefetch: Prefetch,
    /// Who settles them.
    pub settlement: AckMode,
    /// How long each may stay unacknowledged (`x-consumer-timeout`). Only quorum queues of RabbitMQ
    /// 4.3 and later heed it; classic queues there refuse it with 406, older brokers ignore it.
    pub timeout: Option<Duration>,
}

impl ConsumeOptions {
    /// For deliveries that we acknowledge, in the time that the broker allows.
    pub fn new(prefetch: Prefetch) -> Self {
        Self {
            prefetch,
            settlement: AckMode::ByUs,
            timeout: None,
        }
    }
}

/// How many messages of a stream may be here and not acknowledged.
const STREAM_PREFETCH: Prefetch = Prefetch::AtMost(NonZeroU16::new(1000).unwrap());

/// What [`Consuming::wait`] waited for.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "nearly all are deliveries")]
pub enum ConsumerEvent<T> {
    /// A message was delivered.
    Delivery(Delivery),
    /// Something came in on the other channel.
    Inbox(T),
    /// The broker ended the consumer, as when the queue is deleted. The channel lives on.
    Cancelled,
    /// The channel or the connection is gone.
    Ended(Fault),
    /// Nothing came within the limit.
    Timeout,
}

/// A running consumer on a channel.
pub struct Consuming<'a> {
    /// The channel that it runs on.
    channel: &'a Channel,
    consumer: Consumer<'a>,
    /// Where its messages come in; never ready once it has ended.
    pub(super) messages: Receiver<ConsumerMessage>,
    connection: Receiver<ConnectionBlockedNotification>,
    /// How many deliveries may have come to the channel, and be unsettled, at once.
    most: usize,
    /// We have cancelled it. If not, amiquip does when the consumer is dropped, without a watchdog.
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

    /// Starts a consumer on a stream, which hands out what it holds to everybody, `from` the `first` message or those
    /// that were written `last`, and goes on with what comes. What is acknowledged makes room for more.
    pub fn consume_stream(
        &self,
        connection: &Connection,
        stream: &str,
        from: &str,
    ) -> Result<Consuming<'_>, Fault> {
        let options = ConsumeOptions::new(STREAM_PREFETCH);
        let arguments = QueueArguments::default().with_text("x-stream-offset", from);
        self.start_consumer(connection, stream, options, arguments)
    }

    fn start_consumer(
        &self,
        connection: &Connection,
        queue: &str,
        options: ConsumeOptions,
        arguments: QueueArguments,
    ) -> Result<Consuming<'_>, Fault> {
        check_name(queue)?;
        let count = match options.prefetch {
            Prefetch::Unlimited => 0,
            Prefetch::AtMost(count) => count.get(),
        };
        let settlement = options.settlement;
        let options = ConsumerOptions {
            no_ack: settlement == AckMode::ByTheBroker,
            arguments: arguments.into_table(),
            ..ConsumerOptions::default()
        };
        // Per consumer and not `global`, which quorum queues do not know.
        self.request(|channel| channel.qos(0, count, false))?;
        self.settlement.set(settlement);
        let consumer = self.request(|channel| channel.basic_consume(queue, options))?;
        let most = match (count, settlement) {
            // RabbitMQ limits only deliveries that it wants to be acknowledged.
            (0, _) | (_, AckMode::ByTheBroker) => usize::MAX,
            // What an earlier consumer of the channel was handed does not count for the broker. The
            // receiver holds one message more that is no delivery, at its end.
            _ => self.unsettled.borrow().len() + 2 * usize::from(count) + 1,
        };
        Ok(Consuming {
            channel: self,
            messages: consumer.receiver().clone(),
            consumer,
            connection: connection.blocked.clone(),
            most,
            is_cancelled: false,
        })
    }

    /// What a consumer has received: a delivery, or why the channel or the connection is gone. Without a
    /// reason, only the consumer has ended, and it was the broker who ended it.
    pub(super) fn heard(&self, said: Option<ConsumerMessage>) -> Result<Delivery, Option<Fault>> {
        use ConsumerMessage as Said;
        let error = match said {
            Some(Said::Delivery(delivery)) => return Ok(self.received(delivery)),
            Some(Said::ServerCancelled) => return Err(None),
            Some(Said::ServerClosedChannel(error) | Said::ServerClosedConnection(error)) => error,
            _ => EventLoopDropped,
        };
        Err(Some(error.into()))
    }
}

impl<'a> Consuming<'a> {
    /// The channel that the consumer runs on.
    pub fn channel(&self) -> &'a Channel {
        self.channel
    }

    /// Waits up to `limit` for a delivery, the end, or something in `inbox`.
    pub fn wait<T>(&mut self, inbox: &Receiver<T>, limit: Duration) -> ConsumerEvent<T> {
        loop {
            select! {
                recv(self.messages) -> message => return self.translate(message.ok()),
                recv(inbox) -> item => return item.map_or(ConsumerEvent::Timeout, ConsumerEvent::Inbox),
                recv(self.connection) -> news => {
                    // News that publishing is blocked does not concern a consumer; the end does.
                    if news.is_err() && self.messages.is_empty() {
                        return ConsumerEvent::Ended(EventLoopDropped.into());
                    }
                }
                default(limit) => return ConsumerEvent::Timeout,
            }
        }
    }

    /// A delivery that is here already.
    pub fn try_delivery<T>(&mut self) -> Option<ConsumerEvent<T>> {
        let message = self.messages.try_recv().ok()?;
        Some(self.translate(Some(message)))
    }

    /// Ends the consumer and returns what had been delivered meanwhile. The channel lives on, so
    /// that running tasks can still be acknowledged.
    pub fn cancel(&mut self) -> Result<Vec<Delivery>, Fault> {
        if self.is_cancelled {
            return Ok(Vec::new());
        }
        self.is_cancelled = true;
        self.messages = never();
        // amiquip sends `basic.cancel` and drops its end of the receiver after the answer; until
        // the receiver is drained to that point, dropping the consumer races with it.
        let cancelled = self.channel.request(|_| self.consumer.cancel());
        let deadline = Instant::now() + RPC_LIMIT;
        let mut left = Vec::new();
        while let Ok(message) = self.consumer.receiver().recv_deadline(deadline) {
            left.extend(self.channel.heard(Some(message)));
            if self.is_too_much() {
                self.channel.watchdog.cut();
                break;
            }
        }
        cancelled.map(|()| left)
    }

    fn translate<T>(&mut self, message: Option<ConsumerMessage>) -> ConsumerEvent<T> {
        let end = match self.channel.heard(message) {
            Ok(delivery) if !self.is_too_much() => return ConsumerEvent::Delivery(delivery),
            Ok(_) => {
                self.channel.watchdog.cut();
                self.is_cancelled = true;
                Some(Fault::new(Kind::Unreachable, TOO_MUCH))
            }
            Err(end) => end,
        };
        self.messages = never();
        end.map_or(ConsumerEvent::Cancelled, ConsumerEvent::Ended)
    }

    fn is_too_much(&self) -> bool {
        self.channel.unsettled.borrow().len() + self.consumer.receiver().len() > self.most
    }
}

impl Drop for Consuming<'_> {
    fn drop(&mut self) {
        // What was delivered and not settled goes back when the channel closes.
        let _ = self.cancel();
    }
}

/// Takes the deliveries with these `tags` out of those that are `unsettled`. Returns the frames that
/// acknowledge them: a delivery, and whether its frame settles all before it, too (`multiple`).
///
/// That may only be sent for a tag up to which every delivery has its outcome: the broker must keep one that
/// has none.
pub(super) fn acknowledge<T>(
    unsettled: &mut BTreeMap<u64, T>,
    tags: impl IntoIterator<Item = u64>,
) -> Vec<(T, bool)> {
    let settled = tags.into_iter();
    let settled = settled.filter_map(|tag| Some((tag, unsettled.remove(&tag)?)));
    let mut settled: Vec<(u64, T)> = settled.collect();
    settled.sort_unstable_by_key(|(tag, _)| *tag);
    let first = unsettled.keys().next().copied().unwrap_or(u64::MAX);
    let together = settled.partition_point(|(tag, _)| *tag < first);
    settled.drain(..together.saturating_sub(1));
    let frames = settled.into_iter().enumerate();
    frames
        .map(|(number, (_, delivery))| (delivery, number == 0 && together > 1))
        .collect()
}

#[cfg(test)]
mod tests;
