//! Gives a task its last attempt on the worker where it is most likely to succeed.
//!
//! The circuit breaker needs a streak of failures, which small jobs and partly broken hosts do not
//! provide. So each retry records where the task has failed, and a worker *defers* a last attempt
//! while a peer has a better [`Prospect`]: it puts a copy back in the queue, and no retry is used.
//!
//! All workers rank their prospects in the same way, so they never defer to each other in a circle.

use super::Placement;
use super::peers::{Peer, Peers};
use crate::core::{BreakerMode, messages};
use std::time::Duration;
use wq_queue::task::headers::{Place, has_failed_on};
use wq_queue::task::{Task, headers};
use wq_slots::Moment;

/// How long a task's last attempt waits for another worker on which it is more likely to succeed, if that worker
/// completes no task meanwhile. `--circuit-breaker DUR` replaces this default.
const DEFERRAL_TIMEOUT: Duration = Duration::from_secs(30);

/// How many times a task is put back in the queue without a delay, so that another worker can make its last attempt.
/// The broker delivers round-robin, so this many tries reach any worker with a free slot. If they do not, the other
/// workers are busy, and each further try is delayed like a first retry.
pub(crate) const IMMEDIATE_DEFERRALS: u64 = 10;

/// Another worker whose running tasks have all run for longer than this is not expected to have a free slot soon.
const SHORT_TASK: Duration = Duration::from_secs(5);

/// A worker that could make a task's last attempt: this worker or another one.
pub(super) struct Candidate<'a> {
    pub id: &'a str,
    pub host: &'a str,
    pub done: u64,
    pub failed: u64,
    pub failures_in_a_row: u64,
}

impl<'a> Candidate<'a> {
    fn of(peer: &'a Peer) -> Self {
        let status = &peer.status;
        Self {
            id: &status.id,
            host: &status.host,
            done: status.done,
            failed: status.failed,
            failures_in_a_row: status.failures_in_a_row,
        }
    }

    fn prospect(&self, task: &Task) -> Prospect {
        let is_new_worker = !has_failed_on(task, Place::Worker(self.id));
        Prospect {
            // The task's headers are checked for a failure on this worker as well as on its host, because release 0.2.0
            // records only the worker. A failure on the worker implies one on its host.
            is_new_host: is_new_worker && !has_failed_on(task, Place::Host(self.host)),
            is_new_worker,
            has_succeeded: self.done > 0,
            is_not_failing: self.failures_in_a_row == 0,
            has_never_failed: self.failed == 0,
        }
    }
}

/// How likely a task is to succeed on a given worker. Greater is better, and earlier fields take precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Prospect {
    /// Whether the task has never failed on the worker's host.
    is_new_host: bool,
    is_new_worker: bool,
    has_succeeded: bool,
    is_not_failing: bool,
    has_never_failed: bool,
}

impl Prospect {
    const BEST: Self = Self {
        is_new_host: true,
        is_new_worker: true,
        has_succeeded: true,
        is_not_failing: true,
        has_never_failed: true,
    };
}

/// How long a task's last attempt waits for another worker on which it is more likely to succeed.
#[derive(Clone, Copy, Debug)]
pub(super) enum Wait {
    /// Wait only for a worker that can start the task soon, because the task's sender is blocked on the result.
    Briefly,
    /// Wait until the other worker has completed no task for this time.
    WhileItProgresses(Duration),
    /// Wait however long the other worker's tasks take, because no task has ever succeeded on this worker.
    WhileItWorks,
}

impl Wait {
    /// Chooses how long a task's last attempt waits for a worker on which it is more likely to succeed. Used only if no
    /// sender is waiting for the result. `is_patient` says that no task has ever succeeded on this worker, and that
    /// this worker is not expected to exit before the others.
    pub(super) fn of(mode: BreakerMode, is_patient: bool) -> Self {
        match mode {
            _ if is_patient => Self::WhileItWorks,
            BreakerMode::Outage(limit) => Self::WhileItProgresses(limit),
            BreakerMode::Peers | BreakerMode::Off => Self::WhileItProgresses(DEFERRAL_TIMEOUT),
        }
    }

    /// Whether it is still worth waiting for the worker `peer` to make the last attempt of `task`.
    fn lasts(self, peer: &Peer, task: &Task, now: Moment) -> bool {
        let (stalled_since, timeout) = match self {
            Self::Briefly if !peer.has_had_room_within(SHORT_TASK) => return false,
            Self::Briefly => (Some(peer.unchanged_since), DEFERRAL_TIMEOUT),
            Self::WhileItProgresses(timeout) => (Some(peer.unchanged_since), timeout),
            Self::WhileItWorks => (peer.idle_since, DEFERRAL_TIMEOUT),
        };
        stalled_since.is_none_or(|since| peer.seen_at.saturating_duration_since(since) < timeout)
            || messages::deferred_for(task, now.wall) < timeout
            // Even after the timeout, the task keeps waiting for the other worker until it has been put back in the
            // queue several times. It may have spent the whole time prefetched behind a hanging command.
            || headers::count(task, headers::DEFERRALS) < IMMEDIATE_DEFERRALS
    }
}

/// Decides whether the last attempt of `task` runs on this worker (`own`), or is left to another worker on which it is
/// more likely to succeed and that is worth waiting for.
pub(super) fn place(
    task: &Task,
    own: &Candidate,
    peers: &Peers,
    wait: Wait,
    now: Moment,
) -> Placement {
    let own = own.prospect(task);
    if own == Prospect::BEST {
        return Placement::Here;
    }
    if !peers.is_fresh(now.instant) {
        return Placement::Unknown;
    }

    let is_better = |peer: &&Peer| Candidate::of(peer).prospect(task) > own;
    let mut better = peers.candidates().filter(is_better);
    if better.any(|peer| wait.lasts(peer, task, now)) {
        Placement::Peer
    } else {
        Placement::Here
    }
}
