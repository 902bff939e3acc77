//! Lets workers find out cheaply whether the stream exists.
//!
//! The type of the exchange with the stream's name serves as a flag. Workers declare it `direct`,
//! which takes under a millisecond and, unlike a failed passive declare, leaves nothing in the
//! broker's log. The first writer replaces it with a `fanout`, so the workers' declaration fails.

use crate::amqp::{Channel, Connection, ExchangeKind};
use crate::base::Fault;
use crate::control::names;
use crate::queues::QueueName;
use std::thread;
use std::time::{Duration, Instant};

const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Whether the stream was ever created. If it was, the broker closes `channel`.
pub fn exists(channel: &Channel, work: &QueueName) -> Result<bool, Fault> {
    has_other_kind(channel, &names::stream(work), ExchangeKind::Direct)
}

/// Makes [`exists`] return true.
pub(super) fn announce(connection: &mut Connection, name: &str) -> Result<(), Fault> {
    if !has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        return Ok(());
    }
    // Without a lock, a concurrent writer could delete the fanout exchange that this one is using.
    let lock = format!("{name}.sync");
    let is_locked = try_lock(connection, &lock)?;
    // A worker may recreate the direct exchange between the deletion and the declaration.
    while has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        connection.channel()?.delete_exchange(name)?;
    }
    if is_locked {
        connection.channel()?.delete(&lock)?;
    }
    Ok(())
}

/// Declares the exclusive queue `lock`, waiting while another connection has it. Returns false if
/// a permission, a limit or a frozen holder prevents that.
fn try_lock(connection: &mut Connection, lock: &str) -> Result<bool, Fault> {
    let deadline = Instant::now() + LOCK_TIMEOUT;
    while let Err(fault) = connection.channel()?.declare_exclusive(lock) {
        // RabbitMQ 3.10 replies 404 while the previous holder is deleting the queue.
        let is_taken = fault
            .reply()
            .is_some_and(|reply| matches!(reply.code, 404 | 405));
        if !is_taken || Instant::now() > deadline {
            return Ok(false);
        }
        thread::sleep(LOCK_POLL_INTERVAL);
    }
    Ok(true)
}

/// Declares the exchange. If it exists with another kind, the broker closes `channel`.
fn has_other_kind(channel: &Channel, name: &str, kind: ExchangeKind) -> Result<bool, Fault> {
    match channel.declare_exchange(name, kind) {
        Ok(()) => Ok(false),
        Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(true),
        Err(fault) => Err(fault),
    }
}
