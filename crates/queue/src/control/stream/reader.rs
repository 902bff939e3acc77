//! Reads the stream of cancellations and pauses. Some functions here read any RabbitMQ stream.

use super::record::{Pause, StreamRecord};
use crate::queues::{Auxiliary, QueueName, inspect};
use crossbeam_channel::{Receiver, never};
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};
use wq_amqp::{Channel, Connection, ConsumerEvent, Consuming, Delivery};
use wq_base::{Fault, Kind};

/// How long the broker may take to deliver a record that is known to exist.
const STREAM_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of times that the broker must report 0 messages, without delivering any, before a RabbitMQ stream counts
/// as empty. Polling is needed because AMQP does not signal the end of a stream, and one report is not enough because
/// the count can lag by seconds. After as many reports of messages, the consumer counts as having missed them.
const SILENT_CHECKS: u32 = 5;
const SILENT_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The number of messages that are read first when a RabbitMQ stream is searched backwards from its end. Each further
/// step reads `WINDOW_GROWTH` times as many messages as the step before.
const FIRST_WINDOW: u64 = 16;
const WINDOW_GROWTH: u64 = 8;

/// Reads the stream that stores a queue's cancellations and pauses.
pub struct Reader<'a> {
    name: String,
    consumer: Consuming<'a>,
}

impl<'a> Reader<'a> {
    /// Passes all stored cancellations and pauses of the queue `work` to `on_record`, and returns a reader for the
    /// records that are written later.
    pub fn replay(
        connection: &Connection,
        channel: &'a Channel,
        work: &QueueName,
        mut on_record: impl FnMut(StreamRecord),
    ) -> Result<Self, Fault> {
        let name = Auxiliary::Stream.name(work);
        let end = end_offset(connection, channel, &name)?;
        let mut consumer = channel.consume_stream(connection, &name, "first")?;

        let mut position = None;
        while position < end {
            let delivery = receive_and_ack(&mut consumer, &never::<()>(), STREAM_TIMEOUT)?
                .ok_or_else(timed_out)?;
            position = offset(&delivery);
            if let Some(record) = StreamRecord::decode(&delivery, &name) {
                on_record(record);
            }
        }

        Ok(Self { name, consumer })
    }

    /// Waits for the next record. Returns `None` if `wake` receives a message or disconnects.
    pub fn next<T>(&mut self, wake: &Receiver<T>) -> Result<Option<StreamRecord>, Fault> {
        while let Some(delivery) = receive_and_ack(&mut self.consumer, wake, Duration::MAX)? {
            if let Some(record) = StreamRecord::decode(&delivery, &self.name) {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }
}

/// Returns the pause that is in force on the queue `work`, or `None` if the queue is not paused. Changes nothing on the
/// broker.
pub fn pause_state(connection: &mut Connection, work: &QueueName) -> Result<Option<Pause>, Fault> {
    let mut pause = None;
    if inspect(connection, &Auxiliary::Stream.name(work))?.is_some() {
        let channel = connection.channel()?;
        let reader = Reader::replay(connection, &channel, work, |record| {
            record.update(&mut pause);
        })?;
        reader.consumer.abandon();
    }
    Ok(pause)
}

/// Reads the stream `name` up to its current end, and passes the offset and body of each message to `on_message`.
/// Reading begins at the offset `start`, or at the oldest message if `start` is `None`. It stops early if `on_message`
/// returns `Break`.
pub fn read_from(
    connection: &mut Connection,
    name: &str,
    start: Option<u64>,
    mut on_message: impl FnMut(u64, &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let channel = connection.channel()?;
    let Some(end) = end_offset(connection, &channel, name)? else {
        // The stream is empty.
        return Ok(());
    };
    if start.is_some_and(|start| start > end) {
        return Ok(());
    }

    let mut consumer = match start {
        Some(start) => channel.consume_stream_at(connection, name, start)?,
        None => channel.consume_stream(connection, name, "first")?,
    };

    loop {
        let delivery = receive_expected(&mut consumer)?;
        let position = offset(&delivery).unwrap_or(0);
        let flow = on_message(position, &delivery.body);
        if flow.is_break() || position >= end {
            consumer.abandon();
            return Ok(());
        }
    }
}

/// Returns the offset of the latest message in the stream `name` for whose body `is_wanted` returns true. The cost
/// grows with that message's distance from the end, and not with the length of the stream.
pub fn find_latest(
    connection: &mut Connection,
    name: &str,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Option<u64>, Fault> {
    let channel = connection.channel()?;
    let mut window_end = end_offset(connection, &channel, name)?.map_or(0, |last| last + 1);
    let mut window_size = FIRST_WINDOW;

    // Search backwards in growing windows.
    while window_end > 0 {
        let window_start = window_end.saturating_sub(window_size);
        let found = find_latest_within(connection, name, window_start..window_end, &is_wanted)?;
        if found.is_some() {
            return Ok(found);
        }

        window_end = window_start;
        window_size = window_size.saturating_mul(WINDOW_GROWTH);
    }
    Ok(None)
}

/// Like [`find_latest`], but reads only the messages whose offsets are in `window`.
fn find_latest_within(
    connection: &mut Connection,
    name: &str,
    window: Range<u64>,
    is_wanted: impl Fn(&[u8]) -> bool,
) -> Result<Option<u64>, Fault> {
    let mut latest = None;
    read_from(connection, name, Some(window.start), |offset, message| {
        if offset < window.end && is_wanted(message) {
            latest = Some(offset);
        }

        if offset + 1 < window.end {
            ControlFlow::Continue(())
        } else {
            ControlFlow::Break(())
        }
    })?;
    Ok(latest)
}

/// Passes to `on_message` the body of each message that the stream `name` has received within the last `period`.
pub fn read_recent(
    connection: &mut Connection,
    name: &str,
    period: Duration,
    mut on_message: impl FnMut(&[u8]),
) -> Result<(), Fault> {
    let channel = connection.channel()?;
    let start = format!("{}s", period.as_secs());
    let mut consumer = channel.consume_stream(connection, name, &start)?;

    let end = end_offset(connection, &channel, name)?;

    // The first message needs no wait. The channel serves its consumers in turn, and has just served the temporary
    // consumer of `end_offset`. If `consumer` has received nothing by now, the stream has no recent messages.
    let mut next = receive_if_arrived(&mut consumer)?;
    while let Some(delivery) = next {
        on_message(&delivery.body);
        if offset(&delivery) >= end {
            break;
        }
        next = Some(receive_expected(&mut consumer)?);
    }

    consumer.abandon();
    Ok(())
}

/// What a consumer that has subscribed at the last chunk of a stream receives first.
#[derive(Clone, Copy)]
enum FirstDelivery {
    /// The message at this offset.
    At(u64),
    /// Nothing, and the broker reports that the stream is empty.
    Empty,
    /// Nothing, although the broker reports that the stream has messages.
    Missed,
}

/// Returns the offset of the last message in the stream `name`, or `None` if the stream is empty.
fn end_offset(
    connection: &Connection,
    channel: &Channel,
    name: &str,
) -> Result<Option<u64>, Fault> {
    let subscribe = || channel.consume_stream(connection, name, "last");
    let mut consumer = subscribe()?;
    let deadline = Instant::now() + STREAM_TIMEOUT;

    loop {
        let first = await_first_delivery(&mut consumer, channel, name, deadline)?;

        // The first delivery need not be the stream's last message, because the consumer started at the last chunk,
        // which may hold several messages. The broker delivers the whole chunk before it confirms a cancel, so
        // cancelling the consumer returns the remaining messages.
        let rest = consumer.cancel()?;
        if let Some(last_offset) = rest.last().and_then(offset) {
            return Ok(Some(last_offset));
        }

        match first {
            FirstDelivery::At(first_offset) => return Ok(Some(first_offset)),
            FirstDelivery::Empty => return Ok(None),
            // If RabbitMQ finds no last chunk, it starts the consumer after whatever the stream holds a moment later.
            // The consumer thus misses a first message that is written in between. Another consumer receives it.
            FirstDelivery::Missed => consumer = subscribe()?,
        }
    }
}

/// Waits for the first delivery to `consumer`, or until the broker has reported `SILENT_CHECKS` times that the stream
/// `name` is empty, or as often that it has messages. Fails at `deadline`.
fn await_first_delivery(
    consumer: &mut Consuming<'_>,
    channel: &Channel,
    name: &str,
    deadline: Instant,
) -> Result<FirstDelivery, Fault> {
    let mut empty_checks = 0;
    let mut filled_checks = 0;
    while Instant::now() <= deadline {
        let delivery = receive_and_ack(consumer, &never::<()>(), SILENT_CHECK_INTERVAL)?;
        if let Some(first_offset) = delivery.as_ref().and_then(offset) {
            return Ok(FirstDelivery::At(first_offset));
        }

        if channel.inspect(name)?.ready == 0 {
            empty_checks += 1;
        } else {
            filled_checks += 1;
        }

        if empty_checks == SILENT_CHECKS {
            return Ok(FirstDelivery::Empty);
        }
        if filled_checks == SILENT_CHECKS {
            return Ok(FirstDelivery::Missed);
        }
    }
    Err(timed_out())
}

/// Receives and acknowledges a message without waiting. Returns `None` if no message has arrived.
fn receive_if_arrived(consumer: &mut Consuming<'_>) -> Result<Option<Delivery>, Fault> {
    receive_and_ack(consumer, &never::<()>(), Duration::ZERO)
}

/// Receives and acknowledges a message that is known to exist. Fails if it does not arrive within `STREAM_TIMEOUT`.
fn receive_expected(consumer: &mut Consuming<'_>) -> Result<Delivery, Fault> {
    receive_and_ack(consumer, &never::<()>(), STREAM_TIMEOUT)?.ok_or_else(timed_out)
}

/// Receives one message from a stream and acknowledges it, so that the broker sends more. Returns `None` on timeout, or
/// if `wake` receives an item or disconnects.
fn receive_and_ack<T>(
    consumer: &mut Consuming<'_>,
    wake: &Receiver<T>,
    timeout: Duration,
) -> Result<Option<Delivery>, Fault> {
    match consumer.wait(wake, timeout) {
        // A message without an offset comes from an ordinary queue, not a stream. Acknowledging it would delete it.
        ConsumerEvent::Delivery(delivery) if offset(&delivery).is_none() => {
            Err(Fault::new(Kind::Queue, "the queue is not a stream"))
        }
        ConsumerEvent::Delivery(delivery) => {
            consumer.channel().ack_all([delivery.token])?;
            Ok(Some(delivery))
        }
        ConsumerEvent::Timeout | ConsumerEvent::Inbox(_) => Ok(None),
        ConsumerEvent::Ended(fault) => Err(fault),
        ConsumerEvent::Cancelled => Err(Fault::new(Kind::Lost, "the stream moved or was deleted")),
    }
}

fn offset(delivery: &Delivery) -> Option<u64> {
    delivery.properties.header("x-stream-offset")?.parse().ok()
}

fn timed_out() -> Fault {
    Fault::new(
        Kind::Lost,
        "the broker did not deliver the stream's records in time",
    )
}
