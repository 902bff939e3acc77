//! The choice of what a snapshot of a queue should include.

use super::presence::Scope;
use std::time::Duration;

/// What to include in a snapshot of a queue and its workers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    pub workers: Workers,
    pub scope: Scope,
    pub reads_senders: bool,
}

/// Whether a snapshot includes the workers' replies to a status request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workers {
    Omitted,
    /// Ask all workers for their status. The duration is how long to wait for a reply if the broker is nearby.
    Surveyed(Duration),
}
