//! Replaces dead letters with copies before their quorum queue discards them.
//!
//! Before RabbitMQ 4.3, each reading counts as a delivery, and the queue discards a letter beyond its delivery limit. A
//! client cannot see that limit, which a policy may set. But the letters show their count, which a copy starts from zero.

use super::cursor::Cursor;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_base::{Fault, Kind};
use wq_queue::queues::QueueName;
use wq_queue::task::headers::{has_outlived_delivery_limit, is_near_delivery_limit};

/// How long the broker may take to confirm the copies of one batch.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(30);

/// Whether the letters of `cursor` need copies. The first letter is the oldest, and has been read most often.
pub(super) fn is_due(cursor: &Cursor<'_>) -> bool {
    cursor.peek().is_some_and(is_near_delivery_limit)
}

/// Whether the letters of `cursor` are safe even without copies, as far as their count shows.
pub(super) fn is_optional(cursor: &Cursor<'_>) -> bool {
    cursor.peek().is_some_and(has_outlived_delivery_limit)
}

/// Moves every letter of `cursor` to the end of its `queue`, in order. A letter is removed only after the broker has
/// confirmed its copy.
pub(super) fn renew(
    mut cursor: Cursor<'_>,
    queue: &QueueName,
    connector: &Connector,
) -> Result<(), Fault> {
    // During an alarm, the broker blocks a connection that publishes, and the letters must stay readable.
    let mut connection = connector.without_retries().connect()?;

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
