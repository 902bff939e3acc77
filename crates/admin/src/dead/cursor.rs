//! Fetches the messages of a dead-letter queue in batches, and requeues them in their order.
//!
//! The broker requeues one consumer's deliveries in one step, whose cost grows with the length of
//! the queue. So each batch has one consumer, and is as large as memory allows. That consumer is
//! cancelled before any message is acknowledged or requeued, or it would receive further messages.
//!
//! The first message after the batch is held by a [`Marker`], whose consumer is not cancelled. That consumer shows
//! other commands that messages are being held.

use crossbeam_channel::never;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::{
    AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Consuming, Declared, Delivery,
    Properties,
};
use wq_base::{Fault, Kind};
use wq_queue::queues::QueueName;

/// The memory budget for one batch of fetched dead letters. Each letter counts as its body and
/// headers plus `MESSAGE_OVERHEAD`.
const BATCH_BYTES: usize = 16 << 20;
const MESSAGE_OVERHEAD: usize = 2 << 10;

/// The maximum size of the next batch of dead letters, as a multiple of the number of messages fetched so far. Batches
/// grow gradually because their memory use is estimated from their first message, and later ones may be far larger.
const BATCH_GROWTH: usize = 10;

/// How long to wait for a delivery before checking that the queue still has messages.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);

/// How long to wait for a delivery from a queue that is not empty, before failing.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// How long to wait for the queue's counts to show that messages were acknowledged or requeued.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A consumer that holds one message unacknowledged, to show other commands that the queue is being
/// read. Its prefetch is one, so it receives nothing more.
struct Marker<'a> {
    consumer: Consuming<'a>,
    token: AckToken,
    /// The message that this consumer holds. `None` once it has been returned as part of a batch.
    delivery: Option<Delivery>,
    /// Whether the caller has acknowledged the message. The ack is put off until the consumer is cancelled.
    is_acknowledged: bool,
}

impl<'a> Marker<'a> {
    /// Starts a consumer that holds the next message of `queue`. Returns `None` if the queue is empty.
    fn start(
        connection: &Connection,
        channel: &'a Channel,
        queue: &QueueName,
    ) -> Result<Option<Self>, Fault> {
        let mut consumer =
            channel.consume(connection, queue.as_str(), ConsumeOptions::new(1.into()))?;

        let Some(delivery) = receive_unless_empty(&mut consumer, queue)? else {
            let late_deliveries = consumer.cancel()?;
            for late in late_deliveries {
                channel.requeue(late.token)?;
            }
            return Ok(None);
        };

        Ok(Some(Self {
            consumer,
            token: delivery.token,
            delivery: Some(delivery),
            is_acknowledged: false,
        }))
    }
}

/// Returns the consumer's next message, or `None` if `queue` is empty. Fails after [`DELIVERY_TIMEOUT`].
fn receive_unless_empty(
    consumer: &mut Consuming,
    queue: &QueueName,
) -> Result<Option<Delivery>, Fault> {
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    while Instant::now() < deadline {
        if let Some(delivery) = receive(consumer, queue)? {
            return Ok(Some(delivery));
        }

        let is_empty = count(consumer.channel(), queue)?.ready == 0;
        if is_empty && Instant::now() < deadline {
            // The broker may have sent this consumer the last message just before counting.
            return receive(consumer, queue);
        }
    }

    let text = format!("queue `{queue}` does not deliver its dead letters");
    Err(Fault::new(Kind::NotAccepted, text))
}

/// Returns the counts of `queue`, from which `channel` must be consuming. Asks again while the reply shows no consumer,
/// because a quorum queue reports false zeros when its leader is slow.
fn count(channel: &Channel, queue: &QueueName) -> Result<Declared, Fault> {
    let deadline = Instant::now() + DELIVERY_TIMEOUT;
    while Instant::now() < deadline {
        let counts = channel.inspect(queue.as_str())?;
        if counts.consumers > 0 {
            return Ok(counts);
        }
        thread::sleep(Duration::from_millis(20));
    }

    let text = format!("the broker cannot count the dead letters in queue `{queue}`");
    Err(Fault::new(Kind::NotAccepted, text))
}

/// Returns the consumer's next message, or `None` if no message arrives within [`STALL_TIMEOUT`].
fn receive(consumer: &mut Consuming, queue: &QueueName) -> Result<Option<Delivery>, Fault> {
    match consumer.wait(&never::<()>(), STALL_TIMEOUT) {
        ConsumerEvent::Delivery(delivery) => Ok(Some(delivery)),
        ConsumerEvent::Ended(fault) => Err(fault),
        ConsumerEvent::Cancelled => {
            let text = format!("queue `{queue}` was deleted or became unavailable");
            Err(Fault::new(Kind::Queue, text))
        }
        ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => Ok(None),
    }
}

/// The messages that one consumer received before it was cancelled. They are requeued together.
struct Group {
    last: AckToken,
    unsettled: u32,
}

/// Reads, in batches, the messages that a queue held when the cursor was opened. Messages that the
/// caller does not acknowledge are requeued by `close`, or on drop.
pub(super) struct Cursor<'a> {
    connection: &'a Connection,
    channel: &'a Channel,
    queue: &'a QueueName,
    /// The consumer that holds one message to show other commands that the queue is being read. `None` once closed.
    marker: Option<Marker<'a>>,
    groups: Vec<Group>,
    total: u32,
    /// How many of the `total` messages the broker has not delivered yet.
    unfetched: u32,
    /// The number of consumers that other clients had on the queue when the cursor was opened.
    other_consumers: u32,
}

impl<'a> Cursor<'a> {
    /// Opens a cursor on `queue`: receives its first message and counts the rest. Returns `None` if the queue is empty.
    pub(super) fn open(
        connection: &'a Connection,
        channel: &'a Channel,
        queue: &'a QueueName,
    ) -> Result<Option<Self>, Fault> {
        let Some(marker) = Marker::start(connection, channel, queue)? else {
            return Ok(None);
        };

        let counts = count(channel, queue)?;
        Ok(Some(Self {
            connection,
            channel,
            queue,
            marker: Some(marker),
            groups: Vec::new(),
            total: counts.ready.saturating_add(1),
            unfetched: counts.ready.min(u32::MAX - 1),
            other_consumers: counts.consumers - 1,
        }))
    }

    pub(super) fn other_consumers(&self) -> u32 {
        self.other_consumers
    }

    pub(super) fn total(&self) -> u32 {
        self.total
    }

    /// Returns the properties of the first message of the next batch.
    pub(super) fn peek(&self) -> Option<&Properties> {
        Some(&self.marker.as_ref()?.delivery.as_ref()?.properties)
    }

    /// Returns the next batch of messages. The batch is empty at the end, or if another client has taken the remaining
    /// messages. `on_progress` receives the number of messages fetched so far.
    pub(super) fn next_batch(
        &mut self,
        on_progress: impl FnMut(u32),
    ) -> Result<Vec<Delivery>, Fault> {
        let Some(first) = self.take_marker_delivery() else {
            return Ok(Vec::new());
        };
        if self.unfetched == 0 {
            // The last message stays with the marker, and `close` acknowledges or requeues it.
            return Ok(vec![first]);
        }

        self.record_marker_group(&first);

        let rest = self.fetch_after(&first, on_progress)?;
        self.record_group(&rest);
        let mut batch = vec![first];
        batch.extend(rest);

        self.advance_marker()?;
        Ok(batch)
    }

    /// Takes the marker's message, with which each batch starts. Returns `None` after the last batch.
    fn take_marker_delivery(&mut self) -> Option<Delivery> {
        self.marker.as_mut()?.delivery.take()
    }

    /// Replaces the marker with a new marker on the next message. If no message is left, the old marker stays until the
    /// cursor is closed.
    fn advance_marker(&mut self) -> Result<(), Fault> {
        let Some(new_marker) = Marker::start(self.connection, self.channel, self.queue)? else {
            return Ok(());
        };
        self.unfetched -= 1;

        if let Some(mut old_marker) = self.marker.replace(new_marker) {
            old_marker.consumer.cancel()?;
        }
        Ok(())
    }

    /// Returns how many messages to fetch after `first`, judging their size by that of `first`.
    fn prefetch_after(&self, first: &Delivery, fetched: u32) -> u16 {
        let size = first.body.len() + first.properties.header_len() + MESSAGE_OVERHEAD;
        let limit = fetched as usize * BATCH_GROWTH;
        let count = (BATCH_BYTES / size)
            .min(limit)
            .min(self.unfetched as usize - 1);
        u16::try_from(count).unwrap_or(u16::MAX)
    }

    /// Fetches the messages that follow `first` in its batch, with a consumer that is cancelled afterwards. Leaves at
    /// least one message in the queue, for the next [`Marker`] to hold. `on_progress` receives the number of messages
    /// that the cursor has fetched so far.
    fn fetch_after(
        &self,
        first: &Delivery,
        mut on_progress: impl FnMut(u32),
    ) -> Result<Vec<Delivery>, Fault> {
        let fetched_before = self.total.saturating_sub(self.unfetched);
        let prefetch = self.prefetch_after(first, fetched_before);
        if prefetch == 0 {
            return Ok(Vec::new());
        }

        let options = ConsumeOptions::new(prefetch.into());
        let mut consumer = self
            .channel
            .consume(self.connection, self.queue.as_str(), options)?;

        // Stop early if the queue stalls, or if the messages exceed the memory budget.
        let mut deliveries = Vec::new();
        let mut body_bytes = 0;
        for number in 1..=u32::from(prefetch) {
            let Some(delivery) = receive(&mut consumer, self.queue)? else {
                break;
            };
            on_progress(fetched_before + number);
            body_bytes += delivery.body.len();
            deliveries.push(delivery);
            if body_bytes > BATCH_BYTES {
                break;
            }
        }

        let late_deliveries = consumer.cancel()?;
        deliveries.extend(late_deliveries);
        Ok(deliveries)
    }

    /// Records the marker's `delivery` for `close` to requeue. It is a group by itself, because the marker's consumer
    /// receives nothing else.
    fn record_marker_group(&mut self, delivery: &Delivery) {
        self.groups.push(Group {
            last: delivery.token,
            unsettled: 1,
        });
    }

    /// Counts the `deliveries` of one consumer as fetched, and records them as a group for `close` to requeue.
    fn record_group(&mut self, deliveries: &[Delivery]) {
        let Some(last) = deliveries.last() else {
            return;
        };

        let unsettled = u32::try_from(deliveries.len()).unwrap_or(u32::MAX);
        // One message remains for the next marker, even if the broker has delivered more than the prefetch allows.
        self.unfetched = self.unfetched.saturating_sub(unsettled).max(1);
        self.groups.push(Group {
            last: last.token,
            unsettled,
        });
    }

    /// Frees the client's memory for the deliveries with these `tokens`, whose messages stay in the
    /// queue and will be requeued. All tokens must be from one batch.
    pub(super) fn forget_deliveries(&self, tokens: &[AckToken]) {
        // The first token is skipped because its message may be held by the `Marker` consumer, which requeues that
        // message separately from the rest of the batch.
        self.channel
            .forget_between(tokens.get(1..).unwrap_or_default());
    }

    /// Removes messages from the queue.
    pub(super) fn acknowledge(&mut self, mut tokens: Vec<AckToken>) -> Result<(), Fault> {
        if let Some(marker) = &mut self.marker {
            marker.is_acknowledged |= tokens.contains(&marker.token);
            tokens.retain(|token| *token != marker.token);
        }

        for token in &tokens {
            let index = self.groups.partition_point(|group| group.last < *token);
            if let Some(group) = self.groups.get_mut(index) {
                group.unsettled = group.unsettled.saturating_sub(1);
            }
        }
        self.channel.ack_all(tokens)
    }

    /// Requeues all unacknowledged messages with `basic.nack`. Closing the channel would requeue them too, but would
    /// count towards each message's delivery limit. From RabbitMQ 4.3 on, a nack does not.
    pub(super) fn close(&mut self) -> Result<(), Fault> {
        let Some(mut marker) = self.marker.take() else {
            return Ok(());
        };

        if self.is_in_group(marker.token) {
            // Cancel the marker first, or it would receive the requeued messages again.
            self.cancel_marker(&mut marker)?;
            self.requeue_groups()?;
        } else {
            // The marker's message follows the groups, so requeue it last to keep the original order.
            self.requeue_groups()?;
            self.cancel_marker(&mut marker)?;
            if !marker.is_acknowledged {
                self.channel.requeue(marker.token)?;
            }
        }

        // Wait until our consumers are gone from the count. A quorum queue counts a cancelled
        // consumer until its messages are acknowledged or requeued.
        self.wait_for(|counts| counts.consumers <= self.other_consumers)
            .map(drop)
    }

    /// Whether the message with `token` belongs to a group, and so is requeued by [`Self::requeue_groups`]. The marker's
    /// message does if it has started a batch after which no message was left for a new marker.
    fn is_in_group(&self, token: AckToken) -> bool {
        self.groups.last().is_some_and(|group| token <= group.last)
    }

    /// Cancels the consumer of `marker`, then sends the ack for its message if [`Self::acknowledge`] has put it off.
    fn cancel_marker(&mut self, marker: &mut Marker<'_>) -> Result<(), Fault> {
        marker.consumer.cancel()?;
        if marker.is_acknowledged {
            self.acknowledge(vec![marker.token])?;
        }
        Ok(())
    }

    /// Requeues the unacknowledged messages group by group, and waits after each group until the queue's count includes
    /// it. Without the wait, the messages could be reordered: a quorum queue preserves the order of only 32 pending
    /// requests.
    fn requeue_groups(&mut self) -> Result<(), Fault> {
        let mut groups = std::mem::take(&mut self.groups);
        groups.retain(|group| group.unsettled > 0);
        if groups.is_empty() {
            return Ok(());
        }

        let mut expected = self.channel.inspect(self.queue.as_str())?.ready;
        let mut is_counting = true;
        for group in groups {
            self.channel.requeue_up_to(group.last)?;
            expected = expected.saturating_add(group.unsettled);
            // Stop waiting after the first timeout: if a worker consumes the messages, the count is never reached.
            is_counting = is_counting && self.wait_for(|counts| counts.ready >= expected)?;
        }
        Ok(())
    }

    /// Polls the queue's counts until they meet `condition`. Returns `false` if `SETTLE_TIMEOUT` passes first.
    fn wait_for(&self, condition: impl Fn(Declared) -> bool) -> Result<bool, Fault> {
        let deadline = Instant::now() + SETTLE_TIMEOUT;
        while !condition(self.channel.inspect(self.queue.as_str())?) {
            if Instant::now() >= deadline {
                return Ok(false);
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(true)
    }
}

impl Drop for Cursor<'_> {
    fn drop(&mut self) {
        // If the connection is lost, the broker requeues the messages itself.
        let _ = self.close();
    }
}
