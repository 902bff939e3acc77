//! Detects a long-running task, so that the tasks prefetched behind it can go to other workers instead of waiting.

use std::time::{Duration, Instant};

/// How often a worker with a long-running task counts the queue's other consumers, which could take over its prefetched
/// tasks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a count of the queue's other consumers stays valid if no newer count arrives.
const COUNT_LIFETIME: Duration = Duration::from_secs(10);

/// How long a prefetched task may wait behind a long-running task before it is returned to the queue, even if there is
/// no other worker. It must leave the task time to run: RabbitMQ up to 4.2 revokes a delivery after 30 minutes.
const MAX_PREFETCH_AGE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
struct OtherConsumers {
    count: usize,
    counted_at: Instant,
}

/// The facts about the worker that decide whether a long-running task is holding up prefetched tasks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// When the oldest running task starts to count as long-running; `None` if there is no such task to consider.
    pub becomes_long: Option<Instant>,
    /// Whether prefetched tasks wait in the worker, or the consumer may receive such tasks.
    pub is_prefetching: bool,
    /// When the first of the prefetched tasks was delivered.
    pub oldest_prefetched: Option<Instant>,
    pub may_count: bool,
}

#[derive(Debug, Default)]
pub(super) struct LongTasks {
    blocks_prefetch: bool,
    next_check: Option<Instant>,
    others: Option<OtherConsumers>,
}

impl LongTasks {
    /// Whether the worker must not keep prefetched tasks, because they would wait behind a long-running task.
    pub(super) fn blocks_prefetch(&self) -> bool {
        self.blocks_prefetch
    }

    pub(super) fn next_check(&self) -> Option<Instant> {
        self.next_check
    }

    pub(super) fn record_other_consumers(&mut self, count: usize, now: Instant) {
        self.others = Some(OtherConsumers {
            count,
            counted_at: now,
        });
    }

    /// Handles an unreliable reply to a count of the queue's other consumers. The previous count stays in use, and the
    /// consumers are counted again after the usual interval.
    pub(super) fn repeat_count_later(&mut self, now: Instant) {
        self.record_other_consumers(self.others.map_or(0, |others| others.count), now);
    }

    pub(super) fn forget_other_consumers(&mut self) {
        self.others = None;
    }

    /// Decides whether a long-running task rules out prefetching ([`Self::blocks_prefetch`]). Returns whether the
    /// queue's other consumers must be counted now.
    pub(super) fn update(&mut self, load: Load, now: Instant) -> bool {
        let is_long = load.becomes_long.is_some_and(|at| at <= now);
        let next_poll = self.others.map(|others| others.counted_at + POLL_INTERVAL);
        let must_count = is_long
            && load.is_prefetching
            && load.may_count
            && next_poll.is_none_or(|at| at <= now);

        let keeps_tasks = load.is_prefetching && !self.should_release(load, now);
        self.blocks_prefetch = is_long && !keeps_tasks;
        self.next_check = if is_long {
            next_poll.filter(|_| keeps_tasks && load.may_count && !must_count)
        } else {
            load.becomes_long
        };

        must_count
    }

    /// Whether the prefetched tasks should go back to the queue: other workers are known to exist, or a prefetched task
    /// has waited too long.
    fn should_release(&self, load: Load, now: Instant) -> bool {
        let has_others = self
            .others
            .is_some_and(|others| others.count > 0 && now < others.counted_at + COUNT_LIFETIME);
        let oldest = load.oldest_prefetched;
        has_others || oldest.is_some_and(|at| now >= at + MAX_PREFETCH_AGE)
    }
}
