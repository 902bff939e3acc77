//! Lets workers find out cheaply whether the stream `QUEUE.cancelled` exists.
//!
//! An exchange has the same name as the stream, and its type serves as a flag. Workers declare the
//! exchange as `direct`, which takes under a millisecond and, unlike a failed passive declare, leaves
//! nothing in the broker's log. The first writer to the stream replaces the exchange with a `fanout`
//! exchange, so the workers' declaration fails from then on.

use crate::amqp::{Channel, Connection, ExchangeKind};
use crate::base::Fault;
use crate::queues::{Auxiliary, QueueName, lock};

/// Whether the stream of cancellations and pauses was ever created for the queue `work`. If it was, the check makes the
/// broker close `channel`.
pub fn exists(channel: &Channel, work: &QueueName) -> Result<bool, Fault> {
    has_other_kind(
        channel,
        &Auxiliary::StreamExchange.name(work),
        ExchangeKind::Direct,
    )
}

/// Tells workers that the queue `work` has a stream of cancellations and pauses, so that [`exists`] returns `true`. It
/// does so by changing the type of the exchange with the stream's name to `fanout`.
pub(super) fn announce(connection: &mut Connection, work: &QueueName) -> Result<(), Fault> {
    let name = &Auxiliary::StreamExchange.name(work);
    if !has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        return Ok(());
    }
    // Lock, so that a concurrent writer does not delete the fanout exchange that this writer is using. If locking fails
    // (a missing permission, a broker limit or a frozen lock holder), go on anyway, because the write matters more.
    let lock_name = Auxiliary::StreamLock.name(work);
    let is_locked = lock(connection, &lock_name).is_ok();
    // Loop, because a worker may recreate the exchange as `direct` between this deletion and the next declaration.
    while has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        connection.channel()?.delete_exchange(name)?;
    }
    if is_locked {
        connection.channel()?.delete(&lock_name)?;
    }
    Ok(())
}

/// Declares the exchange `name` as `kind`, and returns whether it already exists with another kind. In
/// that case, the broker closes `channel`.
fn has_other_kind(channel: &Channel, name: &str, kind: ExchangeKind) -> Result<bool, Fault> {
    match channel.declare_exchange(name, kind) {
        Ok(()) => Ok(false),
        Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(true),
        Err(fault) => Err(fault),
    }
}
