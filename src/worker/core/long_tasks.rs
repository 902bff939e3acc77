//! Detects a long task that delays prefetched tasks which other workers could run.

use super::Worker;
use super::tasks::{IN_SLOT, STARTABLE, Stage};
use std::time::{Duration, Instant};

/// How often a worker with a long task counts the queue's other consumers.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a count of other consumers stays valid while the next one is pending.
const COUNT_LIFETIME: Duration = Duration::from_secs(10);

/// How long a lone worker keeps a prefetched task. RabbitMQ up to 4.2 allows 30 minutes from
/// delivery to acknowledgement, and the task must also run in that time.
const MAX_PREFETCH_AGE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
struct OtherConsumers {
    count: usize,
    counted_at: Instant,
}

#[derive(Debug, Default)]
pub(super) struct LongTasks {
    blocks_prefetch: bool,
    next_check: Option<Instant>,
    others: Option<OtherConsumers>,
}

impl LongTasks {
    /// Whether a long task is running, so that no task should wait in this worker.
    pub fn blocks_prefetch(&self) -> bool {
        self.blocks_prefetch
    }

    pub fn next_check(&self) -> Option<Instant> {
        self.next_check
    }

    pub fn record_other_consumers(&mut self, count: usize, now: Instant) {
        self.others = Some(OtherConsumers {
            count,
            counted_at: now,
        });
    }

    /// Keeps the last count of other consumers, since the new one may be false.
    pub fn repeat_count_later(&mut self, now: Instant) {
        self.record_other_consumers(self.others.map_or(0, |others| others.count), now);
    }

    pub fn forget_other_consumers(&mut self) {
        self.others = None;
    }

    fn next_poll(&self) -> Option<Instant> {
        self.others.map(|others| others.counted_at + POLL_INTERVAL)
    }
}

impl Worker {
    /// Updates [`LongTasks::blocks_prefetch`], and stops prefetching where it would do harm.
    pub(super) fn check_long_tasks(&mut self) {
        if !self.estimator.is_enabled() {
            return;
        }
        let starts = self
            .tasks
            .iter(IN_SLOT)
            .map(|held| held.unstarted_since.unwrap_or(held.since));
        let becomes_long = starts
            .min()
            // A task that only waits for its turn would have to wait in any other worker too.
            .filter(|_| !self.awaits_turn())
            .map(|start| start + self.estimator.long_task_threshold());
        let is_long = becomes_long.is_some_and(|at| at <= self.now);
        let may_prefetch = !self.estimator.has_priorities()
            && !self.tally.cannot_copy
            && !self.breaker.is_open()
            && self.settings.exit.max_tasks.is_none();
        let is_prefetching =
            (may_prefetch && self.estimator.target() > 0) || self.tasks.has(STARTABLE);
        if is_long && is_prefetching {
            self.poll_other_consumers();
        }
        let keeps_tasks = is_prefetching && !self.should_release();
        self.long_tasks.blocks_prefetch = is_long && !keeps_tasks;
        self.long_tasks.next_check = if is_long {
            self.long_tasks
                .next_poll()
                .filter(|_| keeps_tasks && self.may_count_queues())
        } else {
            becomes_long
        };
        if self.long_tasks.blocks_prefetch || !may_prefetch {
            self.estimator.reset_target();
        }
    }

    fn poll_other_consumers(&mut self) {
        if self.may_count_queues() && self.long_tasks.next_poll().is_none_or(|at| at <= self.now) {
            self.count_queues(Vec::new());
        }
    }

    /// Whether other workers are known to exist, or a prefetched task has waited too long.
    fn should_release(&self) -> bool {
        let has_others = self.long_tasks.others.is_some_and(|others| {
            others.count > 0 && self.now < others.counted_at + COUNT_LIFETIME
        });
        let oldest = self.tasks.first(&[Stage::Ready]);
        has_others || oldest.is_some_and(|held| self.now >= held.delivered_at + MAX_PREFETCH_AGE)
    }
}
