//! Remembers which of this worker's retries may still be on their way back to the work queue.

use crate::completion::held_delays::HOLD_TIME;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// A generous bound on the time that a task needs from its delay queue to the work queue.
const TRANSIT_TIME: Duration = Duration::from_millis(200);

/// This long after this worker's last retry was due, tasks in its delay queue belong to others.
const OVERDUE: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct Retries {
    /// For each delay queue that this worker used, when its last retry is due.
    due: BTreeMap<String, Instant>,
}

impl Retries {
    pub fn expect(&mut self, delay_queue: String, due: Instant) {
        let last = self.due.entry(delay_queue).or_insert(due);
        *last = due.max(*last);
    }

    /// The delay queues that may hold retries of this worker.
    pub fn queues(&self) -> Vec<String> {
        self.due.keys().cloned().collect()
    }

    /// Whether a retry has certainly not reached the work queue yet.
    pub fn is_any_pending(&self, now: Instant) -> bool {
        self.due.values().any(|due| now < *due + TRANSIT_TIME)
    }

    /// Forgets overdue retries. Time alone does not suffice, because an outage may be noticed late.
    pub fn on_broker_activity(&mut self, now: Instant) {
        self.forget_older_than(OVERDUE, now);
    }

    pub fn on_delay_queues_empty(&mut self, now: Instant) {
        self.forget_older_than(TRANSIT_TIME, now);
    }

    /// Expects the retries as late as a restarted broker may move them.
    pub fn on_outage(&mut self, now: Instant) {
        for due in self.due.values_mut() {
            *due = (now + HOLD_TIME).max(*due);
        }
    }

    fn forget_older_than(&mut self, age: Duration, now: Instant) {
        self.due.retain(|_, due| now < *due + age);
    }
}
