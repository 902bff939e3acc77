//! Lets an idle sender outlast a broker outage: the time limit of `--retry-for` runs only while
//! there is a task to send.

use std::time::{Duration, Instant};
use wq_amqp::connector::RetryFor;
use wq_base::Fault;

/// The minimum time for which connection errors are tolerated, counted from when `new_task` last had nothing to send.
/// Without this minimum, `--retry-for 0s` would make an outage fatal even while no task is waiting.
const MIN_GRACE: Duration = Duration::from_millis(100);

/// Decides which connection errors are reported and which are fatal.
pub(super) struct Outage {
    retry_for: RetryFor,
    has_connected: bool,
    last_reported: Option<String>,
    /// The last time that there was nothing to send.
    last_idle: Instant,
}

impl Outage {
    pub(super) fn new(retry_for: RetryFor, now: Instant) -> Self {
        Self {
            retry_for,
            has_connected: false,
            last_reported: None,
            last_idle: now,
        }
    }

    pub(super) fn connected(&mut self) {
        self.has_connected = true;
        self.last_reported = None;
    }

    pub(super) fn has_connected(&self) -> bool {
        self.has_connected
    }

    pub(super) fn idle(&mut self, now: Instant) {
        self.last_idle = now;
    }

    /// Whether `fault` differs from the previous fault. Retries can go on indefinitely, so repeats are not reported.
    pub(super) fn should_report(&mut self, fault: &Fault) -> bool {
        let previous = self.last_reported.replace(fault.to_string());
        previous != self.last_reported
    }

    /// Whether to keep reconnecting after `fault`: the broker was reachable before, the fault is
    /// transient, and no task has waited longer than `--retry-for`.
    pub(super) fn tolerates(&self, fault: &Fault) -> bool {
        let RetryFor::AtMost(limit) = self.retry_for else {
            return false;
        };
        self.has_connected
            && fault.is_transient()
            && self.last_idle.elapsed() < limit.max(MIN_GRACE)
    }
}
