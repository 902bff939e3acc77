//! The clock that the local `worker -S` process and its helper process on a host share, to agree on how long the host
//! may run commands.
//!
//! Each process has its own copy of the clock, and moves it forward whenever it receives a later time from the other.
//! This keeps the copies in step even if a machine drifts or sleeps, and lets the receiver tell a message's age.

use std::time::{Duration, Instant};

/// Measures the time since a host's worker started. Both ends of the ssh session keep such a clock in step.
#[derive(Clone, Copy)]
pub(super) struct SessionClock {
    started: Instant,
    advance: Duration,
}

impl SessionClock {
    pub(crate) fn start() -> Self {
        Self {
            started: Instant::now(),
            advance: Duration::ZERO,
        }
    }

    pub(crate) fn at(&self, instant: Instant) -> Duration {
        let elapsed = instant.saturating_duration_since(self.started);
        elapsed.saturating_add(self.advance)
    }

    pub(crate) fn now(&self) -> Duration {
        self.at(Instant::now())
    }

    /// Advances this clock to `time`, which the other end of the ssh session has sent, if this clock is behind.
    pub(crate) fn observe(&mut self, time: Duration) {
        self.advance = self.advance.saturating_add(time.saturating_sub(self.now()));
    }
}
