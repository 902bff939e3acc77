//! Gives a task its last attempt on the worker where it is most likely to succeed.
//!
//! The circuit breaker needs a streak of failures, which small jobs and partly broken hosts do not
//! provide. So each retry records where the task has failed, and a worker *defers* a last attempt
//! while a peer has a better [`Prospect`]: it puts a copy back in the queue, and no retry is used.
//!
//! All workers rank their prospects in the same way, so they never defer to each other in a circle.

use super::Placement;
use super::peers::{Peer, Peers};
use crate::consumer::core::{BreakerMode, Moment, messages};
use std::time::Duration;
use work_queue::task::Task;
use work_queue::task::headers::{self, Place, has_failed_on};

/// How long a task's last attempt is left to a more promising worker that completes no task meanwhile. The DUR of
/// `--circuit-breaker` replaces this default.
const DEFERRAL_TIMEOUT: Duration = Duration::from_secs(30);

/// How many times a task whose last attempt is left to another worker is put back in the queue without a delay. The
/// broker delivers round-robin, so a few immediate copies reach any worker that has a free slot. After that the others
/// are evidently busy, and later copies wait as long as a first retry.
pub const IMMEDIATE_DEFERRALS: u64 = 10;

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
            // A task that has failed on this worker has also failed on its host. Both are checked, because release
            // 0.2.0 records only the worker in the task.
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
    /// Chooses how long a task's last attempt waits for a better worker, if no sender is blocked on the result.
    /// `is_patient` means that no task has succeeded on this worker, and that it is not expected to exit before the
    /// others.
    pub fn of(mode: BreakerMode, is_patient: bool) -> Self {
        match mode {
            _ if is_patient => Self::WhileItWorks,
            BreakerMode::Outage(limit) => Self::WhileItProgresses(limit),
            BreakerMode::Peers | BreakerMode::Off => Self::WhileItProgresses(DEFERRAL_TIMEOUT),
        }
    }

    /// Whether the last attempt of `task` should keep waiting for the worker `peer`, which may still start it soon
    /// enough.
    fn lasts(self, peer: &Peer, task: &Task, now: Moment) -> bool {
        let (stalled_since, timeout) = match self {
            Self::Briefly if !peer.has_had_room_within(SHORT_TASK) => return false,
            Self::Briefly => (Some(peer.unchanged_since), DEFERRAL_TIMEOUT),
            Self::WhileItProgresses(timeout) => (Some(peer.unchanged_since), timeout),
            Self::WhileItWorks => (peer.idle_since, DEFERRAL_TIMEOUT),
        };
        stalled_since.is_none_or(|since| peer.seen_at.saturating_duration_since(since) < timeout)
            || messages::deferred_for(task, now.wall) < timeout
            // A task that was put back only a few times keeps waiting even after the timeout, because it may have spent
            // that time behind a hanging command.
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
