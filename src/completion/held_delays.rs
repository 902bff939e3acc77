//! Remembers that the broker may hold back delayed tasks after an outage.
//!
//! A starting broker runs its delay queues before the work queue accepts messages. A task that is due
//! by then is moved only three minutes later (`dead_letter_worker_publisher_confirm_timeout`). Until
//! then it is in no count of AMQP, so only a process that saw the outage can know to wait.
//!
//! No process knows of all delayed tasks, so every outage counts. A failover is no outage.

use std::time::{Duration, Instant};

/// How long after its return the broker has moved such tasks.
pub const HOLD_TIME: Duration = Duration::from_secs(185);

/// The explanation for users.
pub const HOLD_REASON: &str =
    "after an outage, the broker may hold back delayed tasks for three minutes";

/// What one process knows about outages.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeldDelays {
    is_unreachable: bool,
    until: Option<Instant>,
}

impl HeldDelays {
    /// Records that no node has accepted a connection.
    pub fn on_unreachable(&mut self) {
        self.is_unreachable = true;
    }

    /// Records a connection, and returns whether it ends an outage.
    pub fn on_connected(&mut self, now: Instant) -> bool {
        let was_unreachable = std::mem::take(&mut self.is_unreachable);
        if was_unreachable {
            self.extend(now, HOLD_TIME);
        }
        was_unreachable
    }

    /// Adopts the [`Self::remaining`] time of another process.
    pub fn extend(&mut self, now: Instant, remaining: Duration) {
        if !remaining.is_zero() {
            self.until = self.until.max(Some(now + remaining.min(HOLD_TIME)));
        }
    }

    /// For how much longer tasks may be held back.
    pub fn remaining(&self, now: Instant) -> Duration {
        match self.until {
            // A worker can reply to a status request before its main connection is back.
            _ if self.is_unreachable => HOLD_TIME,
            Some(until) => until.saturating_duration_since(now),
            None => Duration::ZERO,
        }
    }
}
