//! Takes slots into use in steps under `--min-memory`.
//!
//! A command needs time to allocate its memory, so one check cannot vouch for all slots.
//!
//! 1. A check allows as many further tasks as the available memory holds the limit.
//! 2. A task that takes the place of a finished task is no further task.
//! 3. A check that follows a rise too closely has not seen the new commands, and allows nothing more.

use std::time::{Duration, Instant};

/// How long a command runs before a check counts as having seen it. Checks come once a second.
const SETTLING_TIME: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Ramp {
    /// How many tasks may run at once; `None` without `--min-memory`.
    limit: Option<usize>,
    /// The most tasks that have run at once since the limit was raised, and when that number last rose.
    peak: usize,
    rose_at: Option<Instant>,
}

impl Ramp {
    pub fn allows_more_than(&self, running: usize) -> bool {
        self.limit.is_none_or(|limit| running < limit)
    }

    /// `running` includes the task that starts.
    pub fn on_start(&mut self, running: usize, now: Instant) {
        if running > self.peak {
            (self.peak, self.rose_at) = (running, Some(now));
        }
    }

    /// The available memory holds the limit `room` times.
    pub fn on_check(&mut self, room: usize, running: usize, now: Instant) {
        // Without any room, the worker is held.
        let limit = running.saturating_add(room.max(1));
        if self.rose_at.is_some_and(|at| now < at + SETTLING_TIME) {
            self.limit = self.limit.map(|old| old.min(limit));
        } else {
            (self.limit, self.peak) = (Some(limit), running);
        }
    }
}
