//! Replaces dead letters with copies before their quorum queue discards them.
//!
//! Before RabbitMQ 4.3, each reading counts as a delivery, and the queue discards a letter beyond its delivery limit. A
//! client cannot see that limit, which a policy may set. But the letters show their count, which a copy starts from zero.

use super::cursor::Cursor;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_amqp::{Connection, Properties};
use wq_base::{Fault, Kind};
use wq_queue::queues::QueueName;
use wq_queue::task::headers::{DEFAULT_DELIVERY_LIMIT, delivery_count};

/// How long the broker may take to confirm the copies of one batch. An alarm holds up a command for this long.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// The number of readings after which letters are renewed. Applications often choose a limit as low as three.
pub(super) const MAX_READINGS: u64 = 2;

/// Returns how often the letters of `cursor` have been read. The first letter is the oldest, and was read most often.
pub(super) fn readings(cursor: &Cursor<'_>) -> u64 {
    cursor.peek().map_or(0, delivery_count)
}

/// Whether letters with this many `readings` are near the default limit. Beyond it, their queue evidently has another.
pub(super) fn is_urgent(readings: u64) -> bool {
    (DEFAULT_DELIVERY_LIMIT / 2..=DEFAULT_DELIVERY_LIMIT).contains(&readings)
}

/// Opens a connection for the copies. Fails if the user may not publish, which costs the letters no reading.
pub(super) fn connect(connector: &Connector) -> Result<Connection, Fault> {
    // During an alarm, the broker blocks a connection that publishes, and the letters must stay readable.
    let mut connection = connector.without_retries().connect()?;

    // No queue has the empty name. An alarm blocks a connection only after its first message.
    for _ in 0..2 {
        connection.publish_through("", "", Properties::default(), &[], CONFIRM_TIMEOUT)?;
    }
    Ok(connection)
}

/// Moves every letter of `cursor` to the end of its `queue`, in order. A letter is removed only after the broker has
/// confirmed its copy.
pub(super) fn renew(
    mut cursor: Cursor<'_>,
    queue: &QueueName,
    mut connection: Connection,
) -> Result<(), Fault> {
    loop {
        let batch = cursor.next_batch(drop)?;
        if batch.is_empty() {
            break;
        }

        let copies = batch
            .iter()
            .map(|letter| (letter.properties.for_renewal(), &letter.body[..]));
        let is_routed = connection.publish_all("", queue.as_str(), copies, CONFIRM_TIMEOUT)?;
        if !is_routed {
            return Err(Fault::new(Kind::Queue, "the queue was deleted"));
        }

        cursor.acknowledge(batch.iter().map(|letter| letter.token).collect())?;
    }

    let _ = connection.close();
    cursor.close()
}

/// Explains what can happen to the letters in `queue`, whose renewal has failed with `fault`.
pub(super) fn describe_failure(queue: &QueueName, fault: &Fault) -> String {
    format!(
        "the letters in the quorum queue `{queue}` have been read so often that the broker may soon discard them (after \
         20 readings by default), and they cannot be replaced by fresh copies: {fault}; if an application has declared \
         the queue, give it a policy with {{\"delivery-limit\": -1}}"
    )
}
