//! Gives a task its last attempt on the worker where it is most likely to succeed.
//!
//! The circuit breaker needs a streak of failures, which small jobs and partly broken hosts do not
//! provide. So each retry records where the task has failed, and a worker *defers* a last attempt
//! while a peer has a better [`Prospect`]: it puts a copy back in the queue, and no retry is used.
//!
//! All workers apply the same order, so they never defer to each other in a circle.

use super::peers::{Peer, Peers};
use crate::task::{Task, headers};
use crate::worker::core::{BreakerMode, Moment, messages};
use std::time::Duration;

/// How long a worker defers to peers that complete nothing, unless `--circuit-breaker` has a DUR.
const DEFERRAL_TIMEOUT: Duration = Duration::from_secs(30);

/// What a worker does with a last attempt for which it has a free slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    Here,
    /// The task waits for a survey of the peers.
    Unknown,
    Peer,
    /// No worker that has succeeded is left, so the task may only serve as a probe.
    Nowhere,
}

/// A worker that could run the attempt: this one or a peer.
pub(super) struct Candidate<'a> {
    pub id: &'a str,
    pub done: u64,
    pub failed: u64,
    pub failures_in_a_row: u64,
}

impl<'a> Candidate<'a> {
    fn of(peer: &'a Peer) -> Self {
        let status = &peer.status;
        Self {
            id: &status.id,
            done: status.done,
            failed: status.failed,
            failures_in_a_row: status.failures_in_a_row,
        }
    }

    fn prospect(&self, task: &Task) -> Prospect {
        Prospect {
            has_not_failed_task: !headers::has_failed_on(task, self.id),
            has_succeeded: self.done > 0,
            is_not_failing: self.failures_in_a_row == 0,
            has_never_failed: self.failed == 0,
        }
    }
}

/// How promising a worker is for a task. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Prospect {
    has_not_failed_task: bool,
    has_succeeded: bool,
    is_not_failing: bool,
    has_never_failed: bool,
}

impl Prospect {
    const BEST: Self = Self {
        has_not_failed_task: true,
        has_succeeded: true,
        is_not_failing: true,
        has_never_failed: true,
    };
}

/// How long a task waits for a better peer.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// Until the peer has completed nothing for this time.
    WhileItProgresses(Duration),
    /// Nothing speaks for this host, so the peer's tasks may take any time.
    WhileItWorks,
}

impl Wait {
    pub fn of(mode: BreakerMode, own: &Candidate, is_awaited: bool) -> Self {
        match mode {
            _ if is_awaited => Self::WhileItProgresses(DEFERRAL_TIMEOUT),
            _ if own.done == 0 => Self::WhileItWorks,
            BreakerMode::Outage(limit) => Self::WhileItProgresses(limit),
            BreakerMode::Peers | BreakerMode::Off => Self::WhileItProgresses(DEFERRAL_TIMEOUT),
        }
    }

    /// Whether the peer may still get to the task in good time.
    fn lasts(self, peer: &Peer, task: &Task, now: Moment) -> bool {
        let (stalled_since, timeout) = match self {
            Self::WhileItProgresses(timeout) => (Some(peer.unchanged_since), timeout),
            Self::WhileItWorks => (peer.idle_since, DEFERRAL_TIMEOUT),
        };
        stalled_since.is_none_or(|since| now.instant.saturating_duration_since(since) < timeout)
            || messages::deferred_for(task, now.wall) < timeout
    }
}

/// Returns `None` if no better peer is worth waiting for.
pub(super) fn place(
    task: &Task,
    own: &Candidate,
    peers: &Peers,
    wait: Wait,
    now: Moment,
) -> Option<Placement> {
    let own = own.prospect(task);
    if own == Prospect::BEST {
        return Some(Placement::Here);
    }
    if !peers.is_fresh(now.instant) {
        return Some(Placement::Unknown);
    }
    let is_better = |peer: &&Peer| Candidate::of(peer).prospect(task) > own;
    let mut better = peers.candidates().filter(is_better);
    better
        .any(|peer| wait.lasts(peer, task, now))
        .then_some(Placement::Peer)
}
