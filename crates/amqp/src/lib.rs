//! Connections to RabbitMQ. This is the wrapper around amiquip, and the only crate that uses that client library.
//!
//! This crate knows messages and queues, but not tasks, and its callers need no amiquip type. Start reading at `open`,
//! which establishes a connection, then `channel` and `consuming`. The wrapper handles these amiquip pitfalls:
//!
//! 1. Dropping a `Consumer` races with its own cancel: `consuming` cancels and drains it first.
//! 2. `ConfirmSmoother` turns nacks into acks: the publisher of `wq-queue` tracks delivery tags itself.
//! 3. `close` and every drop hang while the broker blocks the connection: `kill_switch` guards each
//!    call, and [`Connection`] shuts down the socket before it is dropped.
//! 4. The I/O thread panics if client and server close simultaneously: [`silence_client_panics`] hides the
//!    panic, `panic = "abort"` is never set, and an error from [`Connection::close`] is not a
//!    failure once everything is confirmed.
//! 5. Short strings over 255 bytes corrupt the stream: tasks and [`check_name`] reject them.
//! 6. A header value that is not UTF-8 drops the rest of its table: [`Properties`] takes strings.
//! 7. The `immediate` flag kills the connection, so it is never set. A consumer's buffer is
//!    unbounded, so `consuming` sets a prefetch unless the user disables it, and disconnects from a
//!    broker that exceeds it.
//! 8. A whole body is copied into the write buffer: the broker's message size limit bounds it.
//! 9. Replying to `channel.close` in mid-message breaks the connection: `wire` completes the
//!    message first.
//! 10. Announced sizes are trusted: `wire` validates all input before amiquip sees it.
//! 11. The parser recurses into nested tables without a limit: `patches/nom` bounds the depth.

mod brief_request;
mod channel;
mod confirms;
mod connect_errors;
mod connection;
pub mod connector;
mod consuming;
mod count;
mod delivery;
mod errors;
mod kill_switch;
pub mod login;
mod name;
mod open;
mod optional;
pub mod origin;
mod pipelining;
mod properties;
mod queue;
mod quorum;
mod round_trip;
mod route;
mod stalls;
mod tls;
mod wire;

pub use channel::Channel;
pub use confirms::{Confirm, Confirms, ConfirmsEvent, PublishEvent};
pub use connection::{BrokerVersion, Connection};
pub use connector::Connecting;
pub use consuming::{ConsumeOptions, ConsumerEvent, Consuming, Prefetch};
pub use count::ELECTION_TIME;
pub use delivery::{AckMode, AckToken, Delivery};
pub use name::check_name;
pub use open::{OpenOptions, is_listening, open};
pub use optional::OptionalConnection;
pub use properties::{DIRECT_REPLY_TO, Properties};
pub use queue::{Argument, Declared, ExchangeKind, QueueArguments};
pub use quorum::COMMIT_TIMEOUT;
pub use route::Route;
pub use stalls::Stalls;
pub use tls::{Peer, Tls};

use std::time::Duration;

/// The timeout of one request, after which the connection is aborted. A healthy broker replies in
/// milliseconds, and one with a large backlog in seconds.
pub const RPC_TIMEOUT: Duration = Duration::from_secs(30);

/// The request timeout of channels that do background work. It is long because a cluster with a frozen node may not
/// reply until it has declared that node down.
const BACKGROUND_RPC_TIMEOUT: Duration = Duration::from_mins(5);

/// The timeout for closing a channel or a connection. It can be short because no task depends on a clean close.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Suppresses the messages of amiquip's panics, which reach the caller as errors.
pub fn silence_client_panics() {
    // amiquip's I/O thread panics when client and server close simultaneously (measured: 59 of 10,000 closes). The
    // caller receives an error anyway, and the panic message is of no use to a user.
    let default = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        let text = info.payload().downcast_ref::<String>();
        let lacks_thread = text.is_some_and(|text| text.starts_with("failed to spawn thread"));
        if !lacks_thread && std::thread::current().name() != Some("amiquip-io") {
            default(info);
        }
    }));
}
