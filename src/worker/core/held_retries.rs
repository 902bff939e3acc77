//! Tells [`HeldDelays`] of this worker's retries and outages.

use super::Worker;
use super::idle::TRANSIT_TIME;
use crate::control::held_delays::HeldDelays;
use std::time::{Duration, Instant};

#[derive(Debug, Default)]
pub(super) struct HeldRetries {
    delays: HeldDelays,
    /// The start of the current outage.
    lost_at: Option<Instant>,
}

impl HeldRetries {
    pub fn expect(&mut self, due: Instant) {
        self.delays.expect(due + TRANSIT_TIME);
    }

    pub fn on_delivery(&mut self, now: Instant) {
        self.delays.was_running(now);
    }

    /// Ends the outage once the work queue can be declared again.
    pub fn on_opened(&mut self, now: Instant) {
        if let Some(lost_at) = self.lost_at.take() {
            self.delays.record_outage(lost_at..now);
        }
    }

    /// For how much longer the broker may hold back a retry. A status request can overtake the end of
    /// the outage.
    pub fn remaining(&self, now: Instant) -> Duration {
        let mut delays = self.delays;
        if let Some(lost_at) = self.lost_at {
            delays.record_outage(lost_at..now);
        }
        delays.until(now).unwrap_or(now) - now
    }
}

impl Worker {
    pub(super) fn record_start_of_outage(&mut self) {
        let retries = &mut self.held_retries;
        if retries.lost_at.is_none() {
            retries.lost_at = Some(self.now);
            // A broker whose machine has failed is missed only after some heartbeats.
            if let Some(at) = self.now.checked_sub(self.settings.loss_detection_time) {
                retries.delays.was_running(at);
            }
        }
    }
}
