//! What the fleet asks the event loop to do.

use super::notice::ReplyAddress;
use crate::queues::Cancellation;
use std::num::NonZeroU16;

pub enum Effect {
    /// Keep deliveries but start no task, for this reason.
    Hold(&'static str),
    /// End a [`Effect::Hold`].
    Release,
    /// Stop consuming, for this reason.
    Pause(String),
    Resume,
    /// Apply a cancellation, and pass each running task that it hits to `Fleet::terminated`.
    Cancel(Cancellation),
    Concurrency(NonZeroU16),
    Drain,
    /// Call `Fleet::reply` with the worker's status, after the earlier effects have been carried out.
    Reply(PendingReply),
    Warn(String),
}

/// A reply that still lacks the worker's status.
pub struct PendingReply {
    pub(super) to: ReplyAddress,
    pub(super) outcome: Outcome,
}

/// What the worker did about a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Ignored,
    Applied,
    /// The worker has read the awaited record, which has this timestamp.
    Read {
        at: u64,
    },
    /// The worker drains once the reply is sent. An idle worker would otherwise exit before that.
    Stopping,
}
