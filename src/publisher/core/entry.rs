//! A message as the core tracks it, whether waiting or in flight.

use super::io::Sent;
use super::suspicion::Suspicion;
use crate::queues::Destination;

/// A message and its publishing state.
#[derive(Debug)]
pub(super) struct Entry<P> {
    pub(super) number: u64,
    /// The index of the message's route.
    pub(super) route: usize,
    pub(super) to: Destination,
    pub(super) state: EntryState,
    pub(super) sent: Sent,
    /// Set if the message may have closed a channel or connection and must be published alone.
    pub(super) suspicion: Option<Suspicion>,
    pub(super) payload: P,
}

/// What has happened to an in-flight message ahead of its confirm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryState {
    /// The message is simply awaiting its confirm.
    Pending,
    /// The broker returned the message as unroutable.
    Returned,
    /// Withdrawal was requested, and the confirm will decide the outcome.
    Withdrawing,
    /// The message was withdrawn, and that outcome is already reported.
    Withdrawn,
    /// The task's result arrived, so the message counts as accepted even if it is nacked.
    ResultReceived,
}
