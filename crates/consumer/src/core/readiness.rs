//! Decides when a worker reports that it is ready, even if a pause keeps its consumer from starting.
//!
//! A worker learns of a pause only some time after it has connected. Until then it has a channel but no consumer, so
//! that nothing is taken from a paused queue. Scripts and service managers wait for [`super::Event::Consuming`], so a
//! worker also reports that event if the queue turns out to be paused, or if the worker has waited too long.

use super::ConsumeOn;
use std::time::{Duration, Instant};

/// How long a worker waits for its consumer to start before it reports that it is ready anyway. The consumer cannot
/// start until the worker has read the queue's cancellations and pauses from the broker. That usually takes
/// milliseconds, but can take a minute after a broker restart.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Readiness {
    /// Whether the start of the consumer is put off until an obstacle, such as a pause, ends.
    is_withheld: bool,
    /// When the worker reports that it is ready even if it still has no consumer; `None` if no such report is pending.
    announce_at: Option<Instant>,
    /// Whether some worker has hit a broker limit, for example on channels.
    is_limited: bool,
}

impl Readiness {
    pub(super) fn is_withheld(&self) -> bool {
        self.is_withheld
    }

    /// Whether the worker, which still waits for its consumer, may already check whether the queue is empty. It may
    /// once it has reported that it is ready, except at a broker limit: counting the tasks of a quorum queue without
    /// consumers takes a second channel, for which the broker could close the connection.
    pub(super) fn may_count_without_consumer(&self) -> bool {
        self.is_withheld && self.announce_at.is_none() && !self.is_limited
    }

    /// Records that a worker has hit a broker limit.
    pub(super) fn on_limit(&mut self) {
        self.is_limited = true;
    }

    /// Ends the wait for a consumer. A broker limit is remembered, because it also applies to the next connection.
    pub(super) fn reset(&mut self) {
        self.is_withheld = false;
        self.announce_at = None;
    }

    pub(super) fn wakes_at(&self) -> Option<Instant> {
        self.announce_at
    }

    /// Records that a consumer could not start because of an obstacle such as a pause.
    pub(super) fn on_withheld(&mut self, on: ConsumeOn, now: Instant) {
        self.is_withheld = true;
        if on == ConsumeOn::New {
            self.announce_at = Some(now + ANNOUNCE_TIMEOUT);
        }
    }

    /// Records that a consumer has started. Returns whether the worker must now report that it is ready.
    pub(super) fn on_consuming(&mut self, on: ConsumeOn) -> bool {
        let was_pending = self.announce_at.is_some();
        self.reset();
        was_pending || on == ConsumeOn::New
    }

    /// Returns whether a worker without a consumer must now report that it is ready, and if so clears the timer.
    pub(super) fn take_due(&mut self, is_paused: bool, now: Instant) -> bool {
        let due = self.announce_at.take_if(|at| is_paused || *at <= now);
        due.is_some()
    }
}
