//! Publishing with confirms: a message counts as sent once the broker has confirmed it.
//!
//! [`core`] makes the decisions. [`Driver`] carries them out against a real broker on behalf of a
//! [`Client`]: `new_task`, or a worker that publishes retries, dead letters and results. Messages
//! that were unconfirmed when a connection broke are resent with the same ID, because a duplicate
//! is better than a loss.

mod client;
pub mod core;
mod driver;

pub use client::{
    Client, ConfirmHandler, ConnectionEvent, MessageSource, QueuePoller, Receipt, ResultEvent,
    ResultSink, ResultSource,
};
pub use core::Content;
pub use driver::Driver;

/// The maximum total size of the bodies of published but unconfirmed messages, which bounds memory use. It is half of
/// what the AMQP library amiquip buffers before it blocks.
pub const WINDOW_BYTES: usize = 8 << 20;
