//! Decides when the listener thread performs or retries each of its duties, such as consuming control requests. This
//! module does no I/O.

use super::core::Duty;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};
use wq_base::{Backoff, Fault, Kind, refusal};
use wq_queue::queues::QueueType;

const MIN_BACKOFF: Duration = Duration::from_millis(50);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// When an operation of the listener thread (such as declaring a control queue) fails, the thread waits at least this
/// many times as long as the attempt took before it retries. It cannot receive control requests during an attempt, so
/// attempts must take only a small share of its time.
const SLOW_FAILURE_FACTOR: u32 = 20;

/// A broker call that has hung for this long when the connection is lost is taken to be the cause of the loss. A
/// cluster without a majority leaves a declaration unanswered for half a minute, and then closes the connection.
const STALL: Duration = Duration::from_secs(10);

/// The reply code with which the broker closes a connection after one of its channels has crashed.
const INTERNAL_ERROR: u16 = 541;

pub(super) struct Schedule {
    created: Instant,
    /// Whether the work queue is a quorum queue, which needs a majority of the cluster's nodes. If so, the listener
    /// need not avoid calls that lose the connection while there is no majority, since no task can be consumed then
    /// anyway.
    needs_majority: bool,
    assigned: BTreeSet<Duty>,
    /// The duties that cannot succeed on this connection, for lack of permission or because a queue name is too long.
    impossible: BTreeSet<Duty>,
    not_before: BTreeMap<Duty, Instant>,
    /// The backoff of each duty whose last attempt failed.
    failing: BTreeMap<Duty, Backoff>,
}

impl Schedule {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            created: now,
            needs_majority: false,
            assigned: BTreeSet::new(),
            impossible: BTreeSet::new(),
            not_before: BTreeMap::new(),
            failing: BTreeMap::new(),
        }
    }

    pub(super) fn assign(&mut self, duties: BTreeSet<Duty>) {
        self.assigned = duties;
    }

    pub(super) fn unassign(&mut self, duty: Duty) {
        self.assigned.remove(&duty);
    }

    /// Records a new connection. The duties that were given up as impossible are tried again, since permissions may
    /// have changed.
    pub(super) fn reconnected(&mut self, queue_type: Option<QueueType>) {
        self.needs_majority = queue_type == Some(QueueType::Quorum);
        self.impossible.clear();
    }

    pub(super) fn is_assigned(&self, duty: Duty) -> bool {
        self.assigned.contains(&duty)
    }

    pub(super) fn is_impossible(&self, duty: Duty) -> bool {
        self.impossible.contains(&duty)
    }

    pub(super) fn has_duties(&self) -> bool {
        self.next(|_| false).is_some()
    }

    /// Returns the duty that is due first among those that are not running yet, and when it is due.
    pub(super) fn next(&self, is_running: impl Fn(Duty) -> bool) -> Option<(Instant, Duty)> {
        self.assigned
            .difference(&self.impossible)
            .filter(|duty| !is_running(**duty))
            // `Duty::Roster` adds this worker to the count of workers from which clients expect replies. It must
            // therefore wait until the worker can receive their requests.
            .filter(|duty| **duty != Duty::Roster || is_running(Duty::Requests))
            .map(|duty| (*self.not_before.get(duty).unwrap_or(&self.created), *duty))
            .min()
    }

    pub(super) fn postpone(&mut self, duty: Duty, until: Instant) {
        self.not_before.insert(duty, until);
    }

    /// Postpones `duty` to `until`, if that is later than planned. Does nothing if the duty is already due, or if its
    /// last attempt failed.
    pub(super) fn postpone_if_waiting(&mut self, duty: Duty, until: Instant, now: Instant) {
        if self.failing.contains_key(&duty) {
            return;
        }
        if let Some(due) = self.not_before.get_mut(&duty).filter(|due| **due > now) {
            *due = until.max(*due);
        }
    }

    /// Makes a duty due at once, unless its last attempt failed. Returns whether it did so.
    pub(super) fn expedite(&mut self, duty: Duty) -> bool {
        if self.impossible.contains(&duty) || self.failing.contains_key(&duty) {
            return false;
        }
        self.not_before.remove(&duty);
        true
    }

    pub(super) fn succeeded(&mut self, duty: Duty) {
        self.failing.remove(&duty);
    }

    /// Records that the broker refused an attempt at `duty` and kept the connection open.
    pub(super) fn refused(&mut self, duty: Duty, fault: &Fault, started: Instant, now: Instant) {
        if matches!(fault.kind, Kind::Refused | Kind::Config) {
            self.impossible.insert(duty);
        } else {
            let wait = self
                .backoff(duty)
                .step()
                .max((now - started) * SLOW_FAILURE_FACTOR);
            self.postpone(duty, now + wait);
        }
    }

    /// Records that the connection was lost during an attempt at `duty` that began at `started`. If the attempt seems
    /// to have caused the loss, the duty is postponed, so that it does not break the next connection too.
    pub(super) fn lost_connection(
        &mut self,
        duty: Duty,
        fault: &Fault,
        started: Instant,
        now: Instant,
    ) {
        let has_stalled = now >= started + STALL;

        // The duty is not postponed if the cluster itself is failing: a consumer could not be started, or a call hung
        // while the work queue needs a majority. The worker should reply to requests as soon as the cluster recovers.
        if fault.reply().is_some_and(refusal::is_failed_consumer)
            || (has_stalled && self.needs_majority && duty == Duty::Requests)
        {
            return;
        }

        // A channel crash postpones every duty except `Duty::Probe`, the check whether the stream of cancellations
        // exists. That check is postponed only if it hung, because cancelled tasks may run until it is made.
        let has_crashed_channel = duty != Duty::Probe
            && fault
                .reply()
                .is_some_and(|reply| reply.code == INTERNAL_ERROR);
        if has_crashed_channel || has_stalled {
            self.backoff(duty).step();
            self.postpone(duty, now + MAX_BACKOFF);
        }
    }

    fn backoff(&mut self, duty: Duty) -> &mut Backoff {
        self.failing
            .entry(duty)
            .or_insert(Backoff::new(MIN_BACKOFF, MAX_BACKOFF))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_base::Reply;

    #[test]
    fn a_worker_that_may_not_listen_stays_off_the_roster() {
        let now = Instant::now();
        let mut schedule = Schedule::new(now);
        schedule.assign([Duty::Requests, Duty::Roster].into());
        assert_eq!(
            schedule.next(|duty| duty == Duty::Requests),
            Some((now, Duty::Roster))
        );
        schedule.refused(Duty::Requests, &Fault::new(Kind::Refused, "403"), now, now);
        assert!(!schedule.has_duties());
    }

    #[test]
    fn a_probe_that_the_worker_waits_for_is_not_postponed() {
        let now = Instant::now();
        let [soon, later] = [1, 5].map(|seconds| now + Duration::from_secs(seconds));
        let mut schedule = Schedule::new(now);
        schedule.assign([Duty::Probe].into());
        schedule.postpone(Duty::Probe, soon);
        schedule.postpone_if_waiting(Duty::Probe, later, now);
        assert_eq!(schedule.next(|_| false), Some((later, Duty::Probe)));
        schedule.expedite(Duty::Probe);
        schedule.postpone_if_waiting(Duty::Probe, later, now);
        assert_eq!(schedule.next(|_| false), Some((now, Duty::Probe)));
    }

    #[test]
    fn only_a_stalled_probe_is_blamed_for_a_lost_connection() {
        let now = Instant::now();
        let mut schedule = Schedule::new(now);
        let lost = Fault::new(Kind::Lost, "reset");
        schedule.lost_connection(Duty::Probe, &lost, now, now);
        assert!(schedule.expedite(Duty::Probe));
        schedule.lost_connection(Duty::Probe, &lost, now, now + STALL);
        schedule.reconnected(None);
        assert!(!schedule.expedite(Duty::Probe));
    }

    #[test]
    fn requests_are_postponed_only_where_that_lets_the_worker_work() {
        use QueueType::{Classic, Quorum};
        let binding = "INTERNAL_ERROR - Could not add binding due to timeout";
        let consumer =
            "INTERNAL_ERROR - failed consuming from quorum queue 'job' in vhost '/': noproc";
        for (queue_type, text, took, is_postponed) in [
            (Classic, binding, STALL, true),
            (Quorum, binding, STALL, false),
            (Quorum, consumer, STALL, false),
            (Quorum, consumer, Duration::ZERO, false),
            (Quorum, "INTERNAL_ERROR", Duration::ZERO, true),
        ] {
            let now = Instant::now();
            let mut schedule = Schedule::new(now);
            schedule.reconnected(Some(queue_type));
            let fault = Fault::new(Kind::Lost, "").with_reply(Reply {
                code: INTERNAL_ERROR,
                text: text.to_owned(),
            });
            schedule.lost_connection(Duty::Requests, &fault, now, now + took);
            let is_due = schedule.expedite(Duty::Requests);
            assert_eq!(!is_due, is_postponed, "{queue_type:?}, {text}, {took:?}");
        }
    }
}
