//! Makes a new queue survive a broker kill.

use super::auxiliary::Auxiliary;
use crate::amqp::{BrokerVersion, Channel};
use crate::base::Fault;
use crate::task::SHORT_STRING_MAX;
use std::thread;
use std::time::Duration;

/// How long to wait until a new quorum queue or stream is safely on disk. A killed broker may lose
/// a queue that was declared less than a second ago, and this value adds a margin. The first retry
/// that uses a new delay queue is held up by this wait.
pub const NEW_QUEUE_SYNC_TIME: Duration = Duration::from_millis(1500);

/// The first RabbitMQ version that cannot store its metadata in Mnesia, which may lose a new queue in a crash. An
/// earlier broker that already uses Khepri is treated as if it used Mnesia, at the cost of one needless round trip.
const FIRST_WITHOUT_MNESIA: BrokerVersion = (4, 3);

/// How long to wait for Mnesia (RabbitMQ's metadata store before 4.3) to flush its log by itself:
/// at most two seconds, plus a margin.
const FLUSH_INTERVAL: Duration = Duration::from_millis(2500);

/// Whether a killed broker of this `version` may lose a newly declared queue.
pub fn may_lose_new_queue(version: BrokerVersion) -> bool {
    version < FIRST_WITHOUT_MNESIA
}

/// Waits until the declaration of `queue` is on disk. Returns the channel unless the broker closed
/// it.
///
/// Mnesia logs a declaration, flushes the log and replies. The commit is a second record, which
/// misses that flush about one time in ten and is written with the next flush or two seconds later
/// (Erlang's `disk_log`). A broker killed in between loses the queue and all its confirmed messages
/// (3.10.8: 6 of 44 kills). Declaring and deleting an exchange forces the next flush. Without
/// permission for that, the function sleeps instead.
///
/// Fails only if the connection is lost.
pub fn make_durable(channel: Channel, queue: &str) -> Result<Option<Channel>, Fault> {
    let exchange = Auxiliary::SyncExchange.name(queue);
    if exchange.len() > SHORT_STRING_MAX {
        thread::sleep(FLUSH_INTERVAL);
        return Ok(Some(channel));
    }
    match channel.declare_and_delete_exchange(&exchange) {
        Ok(()) => Ok(Some(channel)),
        Err(fault) if fault.reply().is_none() => Err(fault),
        Err(_) => {
            drop(channel);
            thread::sleep(FLUSH_INTERVAL);
            Ok(None)
        }
    }
}
