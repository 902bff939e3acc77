//! Takes slots into use in steps under `--min-memory`.
//!
//! A command needs time to allocate its memory, so one check cannot vouch for all slots.
//!
//! 1. A check allows one additional task for each multiple of `--min-memory` that is available.
//! 2. A task that takes the place of a finished task does not count as additional.
//! 3. A check that comes too soon after the number of running tasks rose has not seen the memory use of the new
//!    commands, and allows no additional task.

use std::time::{Duration, Instant};

/// How long a new command must have run before a check of the available memory is assumed to include its memory use.
/// Checks come once a second.
const SETTLING_TIME: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Ramp {
    /// How many tasks may run at once; `None` without `--min-memory`.
    limit: Option<usize>,
    /// The most tasks that have run at once since a memory check last set the limit. `rose_at` is when `peak` last
    /// rose.
    peak: usize,
    rose_at: Option<Instant>,
}

impl Ramp {
    pub fn allows_more_than(&self, running: usize) -> bool {
        self.limit.is_none_or(|limit| running < limit)
    }

    /// Records the start of a task. `running` is the number of running tasks, including the new task.
    pub fn on_start(&mut self, running: usize, now: Instant) {
        if running > self.peak {
            (self.peak, self.rose_at) = (running, Some(now));
        }
    }

    /// Adjusts how many tasks may run at once, after a check of the available memory. That memory is `room` times the
    /// size given with `--min-memory`.
    pub fn on_check(&mut self, room: usize, running: usize, now: Instant) {
        // A `room` of 0 needs no lower limit here, because the worker is then paused for lack of memory anyway.
        let limit = running.saturating_add(room.max(1));
        if self.rose_at.is_some_and(|at| now < at + SETTLING_TIME) {
            self.limit = self.limit.map(|old| old.min(limit));
        } else {
            (self.limit, self.peak) = (Some(limit), running);
        }
    }
}
