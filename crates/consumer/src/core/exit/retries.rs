//! Remembers which of this worker's retries may still be on their way back to the work queue.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use wq_queue::task::Task;

/// A generous upper bound on the time that a retry needs to move from its delay queue to the work queue once it is due.
const TRANSIT_TIME: Duration = Duration::from_millis(200);

/// How long after its due time a retry of this worker is assumed to have left its delay queue. From then on the worker
/// does not wait for that queue to empty, since any tasks in it are other workers' retries.
const OVERDUE: Duration = Duration::from_secs(5);

/// How much earlier than its computed due time a retry can be delivered. The worker measures the retry's delay from the
/// broker's confirm, but the broker starts the delay before it confirms.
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
    pub(super) fn expect(&mut self, delay_queue: String, task: &Task, due: Instant) {
        if self.0.get(&delay_queue).is_none_or(|last| last.due <= due) {
            let id = task.has_generated_id().then(|| task.id().to_owned());
            self.0.insert(delay_queue, Retry { due, id });
        }
    }

    /// Returns the delay queues that may hold retries of this worker.
    pub(super) fn queues(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub(super) fn last_due(&self) -> Option<Instant> {
        self.0.values().map(|retry| retry.due).max()
    }

    /// Whether one of this worker's retries is still delayed, or may still be on its way to the work queue.
    pub(super) fn is_any_pending(&self, now: Instant) -> bool {
        self.last_due().is_some_and(|due| now < due + TRANSIT_TIME)
    }

    /// Records that `task` was delivered, other than as a redelivery. If it is the last retry that this worker put into
    /// some delay queue, the worker stops waiting for that queue: the queue keeps its order, so the worker's earlier
    /// retries have left it too.
    pub(super) fn on_arrival(&mut self, task: &Task, now: Instant) {
        self.0.retain(|_, last| {
            last.id.as_deref() != Some(task.id()) || now + MAX_CONFIRM_TIME < last.due
        });
    }

    /// Stops waiting for the retries that were already overdue at `alive`, a time at which the broker is known to have
    /// been running. The current time is not used, because an unnoticed broker outage may be holding retries back.
    pub(super) fn on_broker_activity(&mut self, alive: Instant) {
        self.forget_older_than(OVERDUE, alive);
    }

    pub(super) fn on_delay_queues_empty(&mut self, now: Instant) {
        self.forget_older_than(TRANSIT_TIME, now);
    }

    /// Handles a broker outage: expects no retry before `held_until`, since a restarted broker may delay retries that
    /// long.
    pub(super) fn on_outage(&mut self, held_until: Instant) {
        for retry in self.0.values_mut() {
            retry.due = held_until.max(retry.due);
            // The ID is cleared so that this retry's arrival is not taken as proof that all earlier retries have
            // arrived. After a broker restart, later tasks can overtake the ones that the broker holds back.
            retry.id = None;
        }
    }

    fn forget_older_than(&mut self, age: Duration, now: Instant) {
        self.0.retain(|_, retry| now < retry.due + age);
    }
}
