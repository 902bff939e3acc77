//! Appends records to a queue's stream of cancellations and pauses.

use super::flag::{self, Exchange};
use super::record::{Change, StreamRecord};
use crate::queues::{
    Auxiliary, NEW_QUEUE_SYNC_TIME, QueueName, declare_stream, inspect, make_durable,
    may_lose_new_queue,
};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use wq_amqp::Connection;
use wq_base::{Fault, Kind};

const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);
const DEFAULT_EXCHANGE: &str = "";

/// A cancellation, pause or resume that was appended to the stream, and that the broker has confirmed.
pub struct Appended {
    /// The record's ID.
    pub id: String,
    /// The earliest time at which the caller may report success to the user. If the stream is new, the delay lets the
    /// broker save it to disk, so that the record survives a crash. For a cancellation, the delay lasts at least until
    /// the next whole second, so that tasks sent afterwards have a later timestamp and are not cancelled.
    pub final_at: Instant,
}

/// Appends `change` to the stream that stores the cancellations and pauses of the queue `work`, creating the stream if
/// necessary.
pub fn append(
    connection: &mut Connection,
    work: &QueueName,
    change: Change,
) -> Result<Appended, Fault> {
    try_append(connection, work, change).map_err(|fault| match fault.reply() {
        // A 404 (not found) means that another process, which was setting up the stream without the lock, has deleted
        // the stream's exchange in order to recreate it. Report a transient error, so that the caller retries.
        Some(reply) if reply.code == 404 && !fault.is_transient() => Fault::new(
            Kind::Lost,
            format!("`{work}.cancelled` was deleted during the write"),
        ),
        _ => fault,
    })
}

/// Declares the stream of the queue `work`, publishes `change` to it as a new record, and waits for the confirms.
/// Returns the record's ID and the time from which the change counts as final.
fn try_append(
    connection: &mut Connection,
    work: &QueueName,
    change: Change,
) -> Result<Appended, Fault> {
    let name = Auxiliary::Stream.name(work);
    let is_new = inspect(connection, &name)?.is_none();
    declare_stream(connection, Auxiliary::Stream, work)?;

    // Set the flag from which workers learn that the stream exists.
    match flag::announce(connection, work)? {
        Exchange::Own => {}
        // A cancellation does not pass through the exchange.
        Exchange::Different if !change.is_privileged() => {}
        Exchange::Different | Exchange::Bound => {
            let text = format!(
                "this request needs the name `{work}.cancelled`, but another program uses an exchange of that name; \
                 rename that exchange or the queue, or end the workers with `{}`",
                work.hint("worker", "stop")
            );
            return Err(Fault::new(Kind::Queue, text));
        }
    }

    let exchange = prepare_exchange(connection, &name, &change)?;

    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let record = StreamRecord {
        id: uuid::Uuid::now_v7().to_string(),
        at: now.as_secs(),
        change,
    };
    for (properties, body) in record.encode() {
        let is_routed =
            connection.publish_through(exchange, &name, properties, &body, CONFIRM_TIMEOUT)?;
        if !is_routed {
            let text = format!("the stream `{work}.cancelled` was deleted");
            return Err(Fault::new(Kind::Lost, text));
        }
    }

    let wait = if is_new {
        // A new stream needs time to reach the disk.
        NEW_QUEUE_SYNC_TIME
    } else {
        time_until_final(&record, now)
    };
    let final_at = Instant::now() + wait;

    // Some broker versions can lose a new queue in a crash, unless they are made to write it to disk.
    if may_lose_new_queue(connection.version()) {
        make_durable(connection.channel()?, &name)?;
    }

    Ok(Appended {
        id: record.id,
        final_at,
    })
}

/// Returns the exchange through which `change` must reach `stream`. Workers accept a privileged change only through the
/// stream's own exchange, which has the stream's name, and which this function binds to the stream.
fn prepare_exchange<'a>(
    connection: &mut Connection,
    stream: &'a str,
    change: &Change,
) -> Result<&'a str, Fault> {
    if !change.is_privileged() {
        return Ok(DEFAULT_EXCHANGE);
    }

    connection.channel()?.bind(stream, stream)?;
    Ok(stream)
}

/// Returns how long it takes from `now`, a time since the Unix epoch, until `record` counts as final.
fn time_until_final(record: &StreamRecord, now: Duration) -> Duration {
    match record.change {
        // From the next whole second on, new tasks have a later timestamp than the record, and are not cancelled.
        Change::Cancel(_) => Duration::from_secs(record.at + 1).saturating_sub(now),
        Change::Pause { .. } | Change::Resume => Duration::ZERO,
    }
}
