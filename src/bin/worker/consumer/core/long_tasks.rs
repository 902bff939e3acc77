//! Detects a long task that delays prefetched tasks which other workers could run.

use std::time::{Duration, Instant};

/// How often a worker with a long task counts the queue's other consumers.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// How long a count of other consumers stays valid while the next one is pending.
const COUNT_LIFETIME: Duration = Duration::from_secs(10);

/// How long a worker without peers keeps a prefetched task. RabbitMQ up to 4.2 allows 30 minutes from delivery to
/// acknowledgement, and the task must also run in that time.
const MAX_PREFETCH_AGE: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
struct OtherConsumers {
    count: usize,
    counted_at: Instant,
}

/// What the worker is doing.
#[derive(Clone, Copy, Debug)]
pub(super) struct Load {
    /// When the oldest running task counts as long.
    pub becomes_long: Option<Instant>,
    /// Tasks wait in the worker, or the consumer may receive such tasks.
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

    /// Keeps the last count of other consumers until the next poll, because the broker's latest reply may be false.
    pub fn repeat_count_later(&mut self, now: Instant) {
        self.record_other_consumers(self.others.map_or(0, |others| others.count), now);
    }

    pub fn forget_other_consumers(&mut self) {
        self.others = None;
    }

    /// Updates [`Self::blocks_prefetch`]. Returns whether the other consumers must be counted now.
    pub fn update(&mut self, load: Load, now: Instant) -> bool {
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

    /// Whether other workers are known to exist, or a prefetched task has waited too long.
    fn should_release(&self, load: Load, now: Instant) -> bool {
        let has_others = self
            .others
            .is_some_and(|others| others.count > 0 && now < others.counted_at + COUNT_LIFETIME);
        let oldest = load.oldest_prefetched;
        has_others || oldest.is_some_and(|at| now >= at + MAX_PREFETCH_AGE)
    }
}
