//! Remembers which of this worker's retries may still be on their way back to the work queue.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use work_queue::task::Task;

/// A generous upper bound on the time that a retry needs to move from its delay queue to the work queue once it is due.
const TRANSIT_TIME: Duration = Duration::from_millis(200);

/// How long after its due time a retry is assumed to have left its delay queue. Any tasks that are still in that queue
/// then belong to other workers.
const OVERDUE: Duration = Duration::from_secs(5);

/// How much earlier than expected a retry can arrive. The worker counts the delay from the confirm, which comes
/// after the broker has started the delay.
const MAX_CONFIRM_TIME: Duration = Duration::from_secs(1);

/// The last retry that this worker has put into each delay queue.
#[derive(Debug, Default)]
pub(super) struct Retries(BTreeMap<String, Retry>);

#[derive(Debug)]
struct Retry {
    due: Instant,
    /// The ID of the retried task; `None` if the ID is not known to be unique.
    id: Option<String>,
}

impl Retries {
    pub fn expect(&mut self, delay_queue: String, task: &Task, due: Instant) {
        if self.0.get(&delay_queue).is_none_or(|last| last.due <= due) {
            let id = task.has_generated_id().then(|| task.id().to_owned());
            self.0.insert(delay_queue, Retry { due, id });
        }
    }

    /// Returns the delay queues that may hold retries of this worker.
    pub fn queues(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub fn last_due(&self) -> Option<Instant> {
        self.0.values().map(|retry| retry.due).max()
    }

    /// Whether one of this worker's retries is still delayed, or may still be on its way to the work queue.
    pub fn is_any_pending(&self, now: Instant) -> bool {
        self.last_due().is_some_and(|due| now < due + TRANSIT_TIME)
    }

    /// Records the first delivery of `task`. If it is the last retry that this worker put into a delay queue, that
    /// queue is no longer tracked: a delay queue keeps its order, so all earlier retries are back too.
    pub fn on_arrival(&mut self, task: &Task, now: Instant) {
        self.0.retain(|_, last| {
            last.id.as_deref() != Some(task.id()) || now + MAX_CONFIRM_TIME < last.due
        });
    }

    /// Forgets the retries that were already overdue at `alive`, a time at which the broker is known to have been
    /// running. The current time would not do, because an outage may be noticed late.
    pub fn on_broker_activity(&mut self, alive: Instant) {
        self.forget_older_than(OVERDUE, alive);
    }

    pub fn on_delay_queues_empty(&mut self, now: Instant) {
        self.forget_older_than(TRANSIT_TIME, now);
    }

    /// Postpones all expected retries to `held_until`, because a restarted broker may hold them back until then.
    pub fn on_outage(&mut self, held_until: Instant) {
        for retry in self.0.values_mut() {
            retry.due = held_until.max(retry.due);
            // The retry's ID is forgotten, because its arrival no longer proves that all earlier retries are back:
            // later tasks overtake those that the restarted broker holds back.
            retry.id = None;
        }
    }

    fn forget_older_than(&mut self, age: Duration, now: Instant) {
        self.0.retain(|_, retry| now < retry.due + age);
    }
}
