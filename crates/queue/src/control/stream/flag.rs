//! Lets workers find out cheaply whether the stream `QUEUE.cancelled` exists.
//!
//! The type of an exchange, also named `QUEUE.cancelled`, serves as a flag: `direct` means that there is no stream, and
//! `fanout` that there is. A worker tests the flag by declaring the exchange as `direct`, which fails if it is
//! `fanout`. Without a stream, the test takes under a millisecond and logs no error on the broker, unlike a passive
//! declare of the missing stream. The first writer to the stream changes the type to `fanout`.

use crate::queues::{Auxiliary, QueueName, lock};
use wq_amqp::{Channel, Connection, ExchangeKind};
use wq_base::Fault;

/// Whether the stream of cancellations and pauses was ever created for the queue `work`. If it was, the check makes the
/// broker close `channel`.
pub fn exists(channel: &Channel, work: &QueueName) -> Result<bool, Fault> {
    has_other_kind(
        channel,
        &Auxiliary::StreamExchange.name(work),
        ExchangeKind::Direct,
    )
}

/// What has the name of the stream's exchange.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Exchange {
    /// A `fanout` exchange, which sets the flag and can carry pauses.
    Own,
    /// Another program's exchange with other properties, which workers take for a set flag.
    Different,
    /// A `direct` exchange that another program has bound to, so that the flag cannot be set.
    Bound,
}

/// Sets the flag by which workers learn that the queue `work` has a stream of cancellations and pauses, so that
/// [`exists`] returns `true`. The flag is the type of the exchange `QUEUE.cancelled`, which this function recreates as
/// `fanout`, unless it is another program's.
pub(super) fn announce(connection: &mut Connection, work: &QueueName) -> Result<Exchange, Fault> {
    let name = &Auxiliary::StreamExchange.name(work);
    if !has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        return Ok(Exchange::Own);
    }

    // Take a lock before replacing the exchange, so that two processes that both replace it do not delete each other's
    // new exchange. If locking fails (a missing permission, a broker limit or a frozen lock holder), go on without the
    // lock, because storing the cancellation or pause matters more.
    let lock_name = Auxiliary::StreamLock.name(work);
    let is_locked = lock(connection, &lock_name).is_ok();

    let exchange = replace_own_exchange(connection, name)?;

    if is_locked {
        connection.channel()?.delete(&lock_name)?;
    }

    Ok(exchange)
}

fn replace_own_exchange(connection: &mut Connection, name: &str) -> Result<Exchange, Fault> {
    let mut obstacle = None;

    // Loop, because a worker may recreate the exchange as `direct` between a deletion and the next declaration. And
    // an obstacle may be the `fanout` exchange that a process without the lock has just declared.
    while has_other_kind(&connection.channel()?, name, ExchangeKind::Fanout)? {
        if let Some(exchange) = obstacle {
            return Ok(exchange);
        }

        if has_other_kind(&connection.channel()?, name, ExchangeKind::Direct)? {
            obstacle = Some(Exchange::Different);
        } else if !connection.channel()?.delete_unbound_exchange(name)? {
            obstacle = Some(Exchange::Bound);
        }
    }
    Ok(Exchange::Own)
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
