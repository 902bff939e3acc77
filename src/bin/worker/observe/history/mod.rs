//! Reads the history of a job.
//!
//! - `reader` reads the stream, and later only what is new.
//! - `senders` reads only its end, to find out who is still sending.
//! - `ledger` counts the tasks in a `scope`, finds each `gap`, and keeps the latest `failures`.

mod failures;
mod gap;
mod ledger;
mod reader;
mod scope;
mod senders;

pub use failures::LatestFailures;
pub use gap::Gap;
pub use ledger::{Ledger, Totals};
pub use reader::Reader;
pub use scope::Scope;
pub use senders::{RecentSenders, SENDER_TIMEOUT, recent_senders};
