//! What a caller asks an observer for.

use super::presence::Scope;
use std::time::Duration;

/// What a snapshot covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Plan {
    pub workers: Workers,
    pub scope: Scope,
    pub reads_senders: bool,
}

/// Where the workers' replies in a snapshot come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workers {
    Omitted,
    /// A new survey, with this timeout for a consumer near the broker.
    Surveyed(Duration),
}
