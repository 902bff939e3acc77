//! Reads the history of a job: the stream in which workers and senders record their work under `--history`.
//!
//! - `reader` reads the stream, and later only what is new.
//! - `senders` reads only the end of the stream, to find out which senders are still sending tasks.
//! - `accounts` counts the tasks in a `scope`, finds each `gap`, and keeps the latest `failures`.

mod accounts;
mod failures;
mod gap;
mod reader;
mod scope;
mod senders;

pub use accounts::{Accounts, Totals};
pub use failures::LatestFailures;
pub use gap::Gap;
pub use reader::Reader;
pub use scope::Scope;
pub(crate) use senders::SENDER_TIMEOUT;
pub(crate) use senders::{RecentSenders, recent_senders};
