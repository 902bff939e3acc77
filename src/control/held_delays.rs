//! Remembers that the broker may hold back delayed tasks after an outage.
//!
//! A starting broker runs its delay queues before the work queue accepts messages. A task that is due
//! by then is moved only three minutes later (`dead_letter_worker_publisher_confirm_timeout`). Until
//! then it is in no count of AMQP, so only a process that saw the outage can know to wait.

use std::ops::Range;
use std::time::{Duration, Instant};

/// How long after its return the broker has moved such tasks.
pub const HOLD_TIME: Duration = Duration::from_secs(185);

/// No broker restarts faster. A shorter outage is a lost connection, or a failover to another node.
const MIN_RESTART_TIME: Duration = Duration::from_secs(1);

/// The explanation for users.
pub const HOLD_REASON: &str =
    "after an outage, the broker may hold back delayed tasks and retries for three minutes";

/// What one process knows about tasks that are delayed or held back.
#[derive(Clone, Copy, Debug, Default)]
pub struct HeldDelays {
    /// Until when a delay queue may have a task. `None` once the broker has run past that time.
    last_due: Option<Instant>,
    held_until: Option<Instant>,
}

impl HeldDelays {
    /// Records a task that leaves its delay queue by `due`, if the broker runs.
    pub fn expect(&mut self, due: Instant) {
        self.last_due = self.last_due.max(Some(due));
    }

    /// Records that the broker was running at this time.
    pub fn was_running(&mut self, at: Instant) {
        self.last_due.take_if(|due| *due < at);
    }

    /// Records that the broker could not be used `during` this time.
    pub fn record_outage(&mut self, during: Range<Instant>) {
        if self.last_due.is_some() && during.end >= during.start + MIN_RESTART_TIME {
            self.hold_until(during.end + HOLD_TIME);
        }
    }

    /// Records that tasks may be held back until this time. Another restart may hold them again.
    pub fn hold_until(&mut self, until: Instant) {
        self.held_until = self.held_until.max(Some(until));
        self.expect(until);
    }

    /// Until when tasks may be held back, if that is after `now`.
    pub fn until(&self, now: Instant) -> Option<Instant> {
        self.held_until.filter(|until| now < *until)
    }
}
