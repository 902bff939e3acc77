//! Renews a host's lease, its time-limited permission to run commands. Renewals extend the lease only while messages
//! arrive from the host. `worker -S` therefore knows by when a silent host must have suspended its commands, even if
//! renewals are still in transit.

use crate::clock::SessionClock;
use crate::protocol::{AgentRequest, Frame, PING_INTERVAL};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};
use wq_base::Fault;
use wq_base::job_control::on_suspend;
use wq_base::output::progress::JobBar;

/// Whether Ctrl+Z is suspending this process. It is a static because the threads of all ssh sessions must see it, even
/// while the main loop is blocked.
static IS_SUSPENDING: AtomicBool = AtomicBool::new(false);

/// Makes Ctrl+Z suspend the hosts' commands at once, instead of only when the hosts notice this process's silence.
pub(super) fn revoke_on_suspend(bar: &JobBar) -> Result<(), Fault> {
    on_suspend(bar, |stop| {
        IS_SUSPENDING.store(true, Ordering::SeqCst);
        // Wait until each ssh session has sent its next periodic message, which tells its host to suspend the commands.
        thread::sleep(PING_INTERVAL * 3 / 2);
        stop();
        IS_SUSPENDING.store(false, Ordering::SeqCst);
    })
}

pub(super) struct Renewals {
    /// The clock that is shared with the host. `None` until the host's worker has started.
    clock: Option<SessionClock>,
    is_closed: bool,
    /// When the host's last message was handed to the main loop. It is `None` while a message waits for the main loop
    /// to accept it, so that a busy main loop does not make the host look silent.
    heard_at: Option<Instant>,
    /// When the host's lease (its time-limited permission to run commands) was last renewed.
    renewed_at: Instant,
}

impl Renewals {
    pub(crate) fn new() -> Self {
        Self {
            clock: None,
            is_closed: false,
            heard_at: None,
            renewed_at: Instant::now(),
        }
    }

    /// Records that the message `frame` has arrived from the host. Call this before passing the message to the main
    /// loop, and call [`Self::on_delivered`] afterwards.
    pub(crate) fn on_frame(&mut self, frame: &Frame) {
        self.heard_at = None;
        match (frame, &mut self.clock) {
            (Frame::Started { .. }, _) => {
                self.clock = Some(SessionClock::start());
                self.renewed_at = Instant::now();
            }
            (Frame::Heartbeat { now, .. }, Some(clock)) => clock.observe(*now),
            _ => {}
        }
    }

    pub(crate) fn on_delivered(&mut self) {
        self.heard_at = Some(Instant::now());
    }

    pub(crate) fn is_delivering(&self) -> bool {
        self.clock.is_some() && self.heard_at.is_none()
    }

    /// Returns the message that renews the host's time-limited permission to run commands, or revokes it during Ctrl+Z.
    /// The permission counts from now or, if the host's heartbeat is overdue, from when it was due, so that a silent
    /// host gains no time. Returns `None` before the host's worker has started, and after `close`.
    pub(crate) fn renew(&mut self) -> Option<AgentRequest> {
        if self.is_closed {
            return None;
        }
        let clock = self.clock?;
        let now = Instant::now();
        if IS_SUSPENDING.load(Ordering::SeqCst) {
            return Some(AgentRequest::Revoke);
        }

        self.renewed_at = self.heard_at.map_or(now, |at| now.min(at + PING_INTERVAL));
        Some(AgentRequest::Renew(clock.at(self.renewed_at)))
    }

    /// Whether the host's last renewal, of this `duration`, still holds.
    pub(crate) fn has_lease(&self, duration: Duration) -> bool {
        !self.is_closed && self.renewed_at.elapsed() < duration
    }

    /// Stops renewing the host's lease (its permission to run commands), and returns the time of the last renewal.
    pub(crate) fn close(&mut self) -> Instant {
        self.is_closed = true;
        self.renewed_at
    }
}
