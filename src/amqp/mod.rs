//! The wall around amiquip: the one module that knows the client library.
//!
//! No type of amiquip's appears in what other modules see. Read `open` first (how a connection
//! comes about), then `channel` and `consuming`. `tls` carries `amqps://`. amiquip's dangers, and
//! where each is dealt with:
//!
//! 1. Dropping a `Consumer` races with its own cancel: `consuming` cancels and drains first.
//! 2. `ConfirmSmoother` turns nacks into acks: `publisher::core` tracks tags itself.
//! 3. `close` and every drop hang while the broker blocks the connection: `watch` guards
//!    each, and [`Connection`] cuts the connection before it is dropped.
//! 4. Client and server that close at once panic the I/O thread: [`quiet_client`] keeps that
//!    panic quiet, `panic = "abort"` is never set, and errors of a close after all was confirmed
//!    are not failures ([`Connection::close`]).
//! 5. Short strings of more than 255 bytes corrupt the stream: tasks and names
//!    of queues refuse them.
//! 6. Header values that are not UTF-8 drop the rest of the table: [`Properties`] takes `&str`.
//! 7. `immediate` kills the connection and a consumer's channel is unbounded: `channel` never
//!    sets the one and always sets a prefetch unless the user asks for none.
//!    A broker that hands out more than the prefetch is given up (`consuming`).
//! 8. A body is copied whole into the write buffer: bodies are bounded by what the broker takes.
//! 9. It answers `channel.close` in the middle of a message, which breaks the connection:
//!    `wire` completes the message first.
//! 10. It trusts sizes: `wire` checks all that comes in before amiquip sees it.
//! 11. Its parser calls itself for tables in tables: `crates/nom`, on which it rests, ends that.

mod channel;
mod confirms;
mod connection;
pub mod connector;
mod consuming;
mod errors;
#[cfg(test)]
pub(crate) mod fuzz;
mod name;
mod open;
mod properties;
mod queue;
mod tls;
mod watch;
mod wire;

pub use channel::Channel;
pub use confirms::{Confirm, Confirms, PublishNews, Waited};
pub use connection::{BrokerVersion, Connection};
pub use connector::Connecting;
pub use consuming::{
    AckMode, AckToken, ConsumeOptions, ConsumerEvent, Consuming, Delivery, Prefetch,
};
pub use name::check_name;
pub use open::{OpenOptions, open};
pub use properties::{DIRECT_REPLY_TO, Properties};
pub use queue::{Argument, Declared, ExchangeKind, QueueArguments};
pub use tls::{Peer, Tls};

use std::time::Duration;

/// How long one request to the broker may take before the connection is given up. A healthy
/// broker answers in milliseconds; one that is busy with a large backlog in seconds.
const RPC_LIMIT: Duration = Duration::from_secs(30);

/// The same where nobody waits: a cluster may answer only when a node that is frozen counts as down.
const ASIDE_LIMIT: Duration = Duration::from_secs(5 * 60);

/// How long the goodbye may take. Nothing depends on it any more.
const CLOSE_LIMIT: Duration = Duration::from_secs(2);

/// Keeps a panic of the client library quiet.
pub fn quiet_client() {
    // amiquip's I/O thread panics when client and server close at once (measured: 59 of 10,000).
    // The caller gets an error for it; the message of the panic says nothing to a user.
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        if std::thread::current().name() != Some("amiquip-io") {
            default(info);
        }
    }));
}
