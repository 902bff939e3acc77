//! Lets an idle sender outlast a broker outage: the time limit of `--retry-for` runs only while
//! there is a task to send.

use crate::amqp::connector::RetryFor;
use crate::base::Fault;
use std::time::{Duration, Instant};

/// The minimum time for which connection errors are tolerated, counted from when `new_task` last had nothing to send.
/// Without this minimum, `--retry-for 0s` would make an outage fatal even while no task is waiting.
const MIN_GRACE: Duration = Duration::from_millis(100);

/// Decides which connection errors are reported and which are fatal.
pub struct Outage {
    retry_for: RetryFor,
    has_connected: bool,
    last_reported: Option<String>,
    /// The last time that there was nothing to send.
    last_idle: Instant,
}

impl Outage {
    pub fn new(retry_for: RetryFor, now: Instant) -> Self {
        Self {
            retry_for,
            has_connected: false,
            last_reported: None,
            last_idle: now,
        }
    }

    pub fn connected(&mut self) {
        self.has_connected = true;
        self.last_reported = None;
    }

    pub fn has_connected(&self) -> bool {
        self.has_connected
    }

    pub fn idle(&mut self, now: Instant) {
        self.last_idle = now;
    }

    /// Whether `fault` differs from the previous fault. Retries can go on indefinitely, so repeats are not reported.
    pub fn should_report(&mut self, fault: &Fault) -> bool {
        let previous = self.last_reported.replace(fault.to_string());
        previous != self.last_reported
    }

    /// Whether to keep reconnecting after `fault`: the broker was reachable before, the fault is
    /// transient, and no task has waited longer than `--retry-for`.
    pub fn tolerates(&self, fault: &Fault) -> bool {
        let RetryFor::AtMost(limit) = self.retry_for else {
            return false;
        };
        self.has_connected
            && fault.is_transient()
            && self.last_idle.elapsed() < limit.max(MIN_GRACE)
    }
}
