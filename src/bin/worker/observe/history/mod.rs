//! Reads the history of a job.
//!
//! - `reader` reads the stream, and later only what is new.
//! - `senders` reads only its end, to find out who is still sending.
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
pub use senders::{RecentSenders, SENDER_TIMEOUT, recent_senders};
