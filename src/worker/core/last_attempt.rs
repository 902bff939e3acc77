//! Gives a task its last attempt on the worker where it is most likely to succeed.
//!
//! The circuit breaker needs a streak of failures, which small jobs and partly broken hosts do not
//! provide. So each retry records where the task has failed, and a worker *defers* a last attempt
//! while a peer has a better [`Prospect`]: it puts a copy back in the queue, and no retry is used.
//!
//! All workers apply the same order, so they never defer to each other in a circle.

use super::peers::Peer;
use super::settlement::{AttemptReport, Settlement};
use super::tasks::{Held, Stage};
use super::{BreakerMode, Disposition, Event, Worker, messages};
use crate::base::Fault;
use crate::task::{Task, headers};
use std::time::Duration;

/// How long a worker defers to peers that complete nothing, unless `--circuit-breaker` has a DUR.
const DEFERRAL_TIMEOUT: Duration = Duration::from_secs(30);

/// The broker delivers round-robin, so a few immediate copies reach a peer that has a free slot.
/// After these the peers are evidently busy, and further copies wait like a first retry.
const IMMEDIATE_DEFERRALS: u64 = 10;

/// How promising a worker is for a task. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(
    clippy::struct_excessive_bools,
    reason = "the criteria are independent"
)]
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

    fn of_peer(peer: &Peer, task: &Task) -> Self {
        Self {
            has_not_failed_task: !headers::has_failed_on(task, &peer.status.id),
            has_succeeded: peer.status.done > 0,
            is_not_failing: peer.status.failures_in_a_row == 0,
            has_never_failed: peer.status.failed == 0,
        }
    }
}

/// What a worker does with a last attempt for which it has a free slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Placement {
    Here,
    /// The task waits for a survey of the peers.
    Unknown,
    Peer,
    /// No worker that has succeeded is left, so the task may only serve as a probe.
    Nowhere,
}

impl Worker {
    /// Whether the task must get a [`Placement`] before it starts.
    pub(super) fn needs_placement(&self, held: &Held) -> bool {
        self.places_last_attempts()
            && !held.is_placed
            // A failed probe uses no retry.
            && !self.breaker.is_open()
            && headers::attempt(&held.job.task) > u64::from(self.settings.policy.retries)
    }

    pub(super) fn places_last_attempts(&self) -> bool {
        self.settings.breaker != BreakerMode::Off
            && self.settings.policy.has_retries()
            && !self.tally.cannot_copy
    }

    pub(super) fn placement(&self, task: &Task) -> Placement {
        let own = self.own_prospect(task);
        if own == Prospect::BEST {
            return Placement::Here;
        }
        if !self.peers.is_fresh(self.now) {
            return Placement::Unknown;
        }
        let is_better = |peer: &&Peer| Prospect::of_peer(peer, task) > own;
        let mut better = self.peers.candidates().filter(is_better);
        if better.any(|peer| self.is_worth_waiting_for(peer, task)) {
            Placement::Peer
        } else if self.is_left_behind() && !self.is_awaited(task) {
            Placement::Nowhere
        } else {
            Placement::Here
        }
    }

    fn own_prospect(&self, task: &Task) -> Prospect {
        Prospect {
            has_not_failed_task: !headers::has_failed_on(task, &self.settings.worker_id),
            has_succeeded: self.tally.done > 0,
            is_not_failing: self.breaker.failed_tasks() == 0,
            has_never_failed: self.tally.failed == 0,
        }
    }

    /// Whether the peer may still get to the task in good time.
    fn is_worth_waiting_for(&self, peer: &Peer, task: &Task) -> bool {
        let (stalled_since, timeout) = match self.settings.breaker {
            _ if self.is_awaited(task) => (Some(peer.unchanged_since), DEFERRAL_TIMEOUT),
            // Nothing speaks for this host, so the peer's tasks may take any time.
            _ if self.tally.done == 0 => (peer.idle_since, DEFERRAL_TIMEOUT),
            BreakerMode::Outage(limit) => (Some(peer.unchanged_since), limit),
            BreakerMode::Peers | BreakerMode::Off => (Some(peer.unchanged_since), DEFERRAL_TIMEOUT),
        };
        stalled_since.is_none_or(|since| self.now.saturating_duration_since(since) < timeout)
            || messages::deferred_for(task, self.wall) < timeout
    }

    /// Whether the sender is blocked until the task has a result, as with `new_task --wait`.
    pub(super) fn is_awaited(&self, task: &Task) -> bool {
        let reply_to = task.properties.reply_to();
        reply_to.is_some_and(|name| self.settings.replies.is_awaited(name))
    }

    /// Replaces the task by a copy for a peer.
    pub(super) fn defer(&mut self, held: Held) {
        let deferrals = headers::count(&held.job.task, headers::DEFERRALS);
        if deferrals == IMMEDIATE_DEFERRALS {
            let text = "keeping the last attempt for another worker, which is busy";
            self.report(Event::Note(format!("{text}: {}", held.job.task.line())));
        }
        let delay = (deferrals >= IMMEDIATE_DEFERRALS).then(|| self.settings.policy.delay_after(1));
        self.settle(held, Disposition::Defer { delay }, AttemptReport::default());
    }

    /// Runs a task here after all, because the broker refuses its copy.
    pub(super) fn on_deferral_refused(&mut self, mut held: Held, fault: &Fault) {
        let text = "cannot leave the last attempt of a task to another worker: ";
        self.warn_once(text, &fault.to_string());
        held.settlement = Settlement::default();
        held.is_placed = true;
        if held.token.is_some() {
            self.put(Stage::Ready, held);
        }
    }
}
