//! Collects the deadlines of all parts of the worker.

use super::Worker;
use std::time::Instant;

impl Worker {
    /// Returns when the worker needs an [`super::Input::Time`] if nothing else happens.
    pub fn wakes_at(&self) -> Option<Instant> {
        let next_timer = if self.is_stopping() {
            self.stop.next_deadline()
        } else if self.is_paused() {
            self.exit.idle_deadline(self.situation())
        } else {
            // `step` does not check for long tasks in these states, so a timer for that check would never be cleared.
            let long_task_check = if self.is_suspended() || self.has_lone_task() {
                None
            } else {
                self.long_tasks.next_check()
            };
            let timers = [
                self.readiness.wakes_at(),
                self.exit.idle_deadline(self.situation()),
                long_task_check,
                self.health.wakes_at(self.probe_state()),
                self.wait_deadline(),
                self.lone_task_deadline(),
            ];
            timers.into_iter().flatten().min()
        };

        let stage_deadlines = self.stage_deadlines().map(|(_stage, at)| at);
        stage_deadlines
            .chain(next_timer)
            .chain(self.transfers.wakes_at())
            .chain(self.exit.election_deadline())
            .min()
    }
}
