//! Raises the number of running tasks in steps under `--min-memory`.
//!
//! The available memory is checked periodically. A command needs time to allocate its memory, so a single check cannot
//! show that there is enough memory to fill all slots.
//!
//! 1. A check allows one additional task for each multiple of `--min-memory` that is available.
//! 2. A task that takes the place of a finished task does not count as additional.
//! 3. A check that comes too soon after the number of running tasks rose has not seen the memory use of the new
//!    commands, and allows no additional task.

use std::time::{Duration, Instant};

/// How long a new command is assumed to need to allocate its memory. A check of the available memory (there is one per
/// second) that comes sooner after the command's start does not raise the number of tasks that may run.
const SETTLING_TIME: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Ramp {
    /// How many tasks may run at once; `None` without `--min-memory`.
    limit: Option<usize>,
    /// The largest number of tasks that have run at once since a check of the available memory last set `limit`.
    peak: usize,
    rose_at: Option<Instant>,
}

impl Ramp {
    pub(super) fn allows_more_than(&self, running: usize) -> bool {
        self.limit.is_none_or(|limit| running < limit)
    }

    /// Records the start of a task. `running` is the number of running tasks, including the new task.
    pub(super) fn on_start(&mut self, running: usize, now: Instant) {
        if running > self.peak {
            self.peak = running;
            self.rose_at = Some(now);
        }
    }

    /// Adjusts how many tasks may run at once, after a check of the available memory. `room` is the available memory
    /// divided by the size given with `--min-memory`.
    pub(super) fn on_check(&mut self, room: usize, running: usize, now: Instant) {
        // A `room` of 0 (less memory than `--min-memory`) is treated as 1. That is safe, because the worker is then
        // paused anyway.
        let limit = running.saturating_add(room.max(1));
        if self.rose_at.is_some_and(|at| now < at + SETTLING_TIME) {
            self.limit = self.limit.map(|old| old.min(limit));
        } else {
            self.limit = Some(limit);
            self.peak = running;
        }
    }
}
