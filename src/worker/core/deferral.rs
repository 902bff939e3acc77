//! Defers the consumer while a hold is active, so that nothing is taken from a paused queue.
//!
//! A worker learns of a pause only some time after it has connected. Until then it has a channel
//! but no consumer. Scripts and service managers wait for [`Event::Consuming`], so a worker reports
//! that also when it turns out to be paused, or has waited too long.

use super::{ConsumeOn, Event, Worker};
use std::time::{Duration, Instant};

/// How long a worker without a consumer keeps back [`Event::Consuming`]. Reading the stream usually
/// takes milliseconds, but up to a minute after a broker restart.
const ANNOUNCE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Deferral {
    /// A consumer is wanted, and starts as soon as no hold is active.
    pub is_active: bool,
    /// When to report [`Event::Consuming`] at the latest; `None` if that is not pending.
    pub announce_at: Option<Instant>,
}

impl Deferral {
    /// Whether the worker has reported that it is ready, and still waits for its consumer.
    pub fn is_announced(&self) -> bool {
        self.is_active && self.announce_at.is_none()
    }
}

impl Worker {
    /// Whether the consumer that [`super::Action::Consume`] has requested may start now.
    pub fn may_consume(&self) -> bool {
        !self.is_stopping() && !self.admission.has_holds()
    }

    pub(super) fn on_consumer_deferred(&mut self) {
        let Some(on) = self.consumer.deferred() else {
            return;
        };
        self.deferral.is_active = true;
        if on == ConsumeOn::New {
            self.deferral.announce_at = Some(self.now + ANNOUNCE_TIMEOUT);
        }
    }

    /// Ends the deferral, if any, because a consumer has started.
    pub(super) fn end_deferral(&mut self, on: ConsumeOn) {
        if self.deferral.is_active || on == ConsumeOn::New {
            // Finished tasks can be redelivered only from now on, however long the hold has lasted.
            self.recently_finished.connected(self.now);
        }
        if std::mem::take(&mut self.deferral.is_active) {
            // Time without a consumer is not idle time: there may have been work.
            self.idle.reset_timer(self.now);
        }
        if on == ConsumeOn::New || self.deferral.announce_at.is_some() {
            self.announce();
        }
    }

    /// Reports a worker without a consumer as ready, if it is paused or has waited too long.
    pub(super) fn announce_if_due(&mut self) {
        let is_due = |at| self.is_paused() || at <= self.now;
        if self.deferral.announce_at.is_some_and(is_due) {
            self.announce();
        }
    }

    fn announce(&mut self) {
        self.deferral.announce_at = None;
        self.idle.reset_timer(self.now);
        self.tally.unacknowledged = 0;
        self.report(Event::Consuming {
            is_first: !self.tally.has_consumed,
        });
        self.tally.has_consumed = true;
    }
}
