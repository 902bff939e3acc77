//! A message as the publisher tracks it, from the time it waits to be published until the broker confirms it.

use super::io::Sent;
use super::suspicion::Suspicion;
use crate::queues::Destination;

/// A message and its publishing state.
#[derive(Debug)]
pub(super) struct Entry<P> {
    pub(super) number: u64,
    /// The index of the message's destination in the publisher's list of routes.
    pub(super) route: usize,
    pub(super) to: Destination,
    pub(super) state: EntryState,
    pub(super) sent: Sent,
    /// Set if the message may have closed a channel or connection and must be published alone.
    pub(super) suspicion: Option<Suspicion>,
    pub(super) payload: P,
}

/// What has happened to a published message that the broker has not confirmed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntryState {
    /// The message is simply awaiting its confirm.
    Pending,
    /// The broker returned the message as unroutable.
    Returned,
    /// The caller asked to withdraw the message (stop publishing it) when it had already been published. The broker's
    /// reply decides the outcome: confirmed after an ack, withdrawn after a nack.
    Withdrawing,
    /// The caller has withdrawn the message, and has already been told that outcome. A later confirm is ignored.
    Withdrawn,
    /// The task's result arrived, so the message counts as accepted even if it is nacked.
    ResultReceived,
}
