//! Makes a new queue survive a broker kill.

use super::auxiliary::Auxiliary;
use crate::task::SHORT_STRING_MAX;
use std::thread;
use std::time::Duration;
use wq_amqp::{BrokerVersion, Channel};
use wq_base::Fault;

/// How long to wait after declaring a quorum queue or stream until it is safely on disk. A killed broker may lose a
/// queue that is less than a second old, and this value adds a margin. The cost is that the first task sent to a new
/// delay queue is late by this time.
pub const NEW_QUEUE_SYNC_TIME: Duration = Duration::from_millis(1500);

/// The first RabbitMQ version that never uses Mnesia, the metadata store that may lose a new queue in a crash. All
/// earlier versions are assumed to use Mnesia. If one uses the newer store Khepri, that only wastes a round trip.
const FIRST_WITHOUT_MNESIA: BrokerVersion = (4, 3);

/// How long to wait for Mnesia (RabbitMQ's metadata store before 4.3) to flush its log by itself:
/// at most two seconds, plus a margin.
const FLUSH_INTERVAL: Duration = Duration::from_millis(2500);

/// Whether a killed broker of this `version` may lose a newly declared queue.
pub(crate) fn may_lose_new_queue(version: BrokerVersion) -> bool {
    version < FIRST_WITHOUT_MNESIA
}

/// Waits until the declaration of `queue` is on disk. Returns the channel unless the broker closed it.
///
/// Mnesia, RabbitMQ's metadata store, replies to a declaration before its commit record is certain to be on disk. About
/// one time in ten, that record is written only with the next flush, or two seconds later (Erlang's `disk_log`). A
/// broker that is killed in between loses the queue and all its confirmed messages (6 of 44 kills on 3.10.8). This
/// function forces a flush by declaring and deleting an exchange. If the user may not do that, it sleeps instead.
///
/// Fails only if the connection is lost.
pub(crate) fn make_durable(channel: Channel, queue: &str) -> Result<Option<Channel>, Fault> {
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
