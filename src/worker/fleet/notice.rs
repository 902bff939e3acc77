//! What the fleet's threads report to the worker's main thread.

use crate::base::Fault;
use crate::control::Request;
use crate::control::stream::{Pause, Record};
use std::sync::Arc;

/// A message that the event loop passes on to `Fleet::handle`.
pub enum Notice {
    Request {
        request: Request,
        reply_to: Option<ReplyAddress>,
    },
    /// Progress in reading the stream. An event of an earlier `generation` is stale.
    Stream { generation: u64, event: StreamEvent },
    /// An optional broker operation failed, possibly because of a limit.
    Failed(Fault),
    /// The reply to a stop request was sent, or cannot be.
    StopAcknowledged,
}

pub enum StreamEvent {
    /// Nothing was ever cancelled or paused.
    Absent,
    /// The stream exists and must be read.
    Exists,
    /// The worker cannot find out whether the stream exists.
    Unknown,
    Record(Record),
    /// All stored records have been reported, and this pause is in force.
    UpToDate(Option<Pause>),
    Unreadable(Fault),
}

/// Where the sender of a request waits for replies.
pub struct ReplyAddress {
    pub routing_key: String,
    pub correlation_id: String,
}

/// Delivers a notice to the event loop.
pub type Notify = Arc<dyn Fn(Notice) + Send + Sync>;
