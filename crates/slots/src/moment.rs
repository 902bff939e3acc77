//! The time at which something has happened to a task.

use std::time::{Instant, SystemTime};

/// A reading of both system clocks.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// The monotonic clock, for durations and timers.
    pub instant: Instant,
    /// The wall clock, for timestamps in messages.
    pub wall: SystemTime,
}

impl Moment {
    pub fn now() -> Self {
        Self {
            instant: Instant::now(),
            wall: SystemTime::now(),
        }
    }
}
