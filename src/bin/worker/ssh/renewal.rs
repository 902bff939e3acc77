//! The launcher's side of a lease. The launcher renews a lease only while frames arrive from the host. It therefore
//! knows the latest time at which the lease can end, even if renewals are still in transit.

use super::clock::SessionClock;
use super::protocol::{Frame, PING_INTERVAL, Request};
use crate::job_control::on_suspend;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Instant;
use work_queue::base::Fault;
use work_queue::output::progress::JobBar;

/// Ctrl+Z concerns all sessions, and must work while the launcher's loop is blocked.
static IS_SUSPENDING: AtomicBool = AtomicBool::new(false);

/// Makes Ctrl+Z suspend the hosts' commands at once, instead of when their leases end.
pub(super) fn revoke_on_suspend(bar: &JobBar) -> Result<(), Fault> {
    on_suspend(bar, |stop| {
        IS_SUSPENDING.store(true, Ordering::SeqCst);
        // Each session sends its next request meanwhile.
        thread::sleep(PING_INTERVAL * 3 / 2);
        stop();
        IS_SUSPENDING.store(false, Ordering::SeqCst);
    })
}

pub(super) struct Renewals {
    /// `None` until the worker has started.
    clock: Option<SessionClock>,
    is_closed: bool,
    /// When the last frame was delivered. This is `None` while a frame waits for the launcher, because the
    /// launcher's own delay must not count as silence of the host.
    heard_at: Option<Instant>,
    /// The start of the latest lease.
    renewed_at: Instant,
}

impl Renewals {
    pub fn new() -> Self {
        Self {
            clock: None,
            is_closed: false,
            heard_at: None,
            renewed_at: Instant::now(),
        }
    }

    /// Call this before `frame` is passed to the launcher, and [`Self::on_delivered`] after that.
    pub fn on_frame(&mut self, frame: &Frame) {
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

    pub fn on_delivered(&mut self) {
        self.heard_at = Some(Instant::now());
    }

    pub fn is_delivering(&self) -> bool {
        self.clock.is_some() && self.heard_at.is_none()
    }

    /// Returns the next renewal, or a revocation during Ctrl+Z. A host counts as alive until its next heartbeat is
    /// due.
    pub fn renew(&mut self) -> Option<Request> {
        let (clock, now) = (self.clock.filter(|_| !self.is_closed)?, Instant::now());
        if IS_SUSPENDING.load(Ordering::SeqCst) {
            return Some(Request::Revoke);
        }
        self.renewed_at = self.heard_at.map_or(now, |at| now.min(at + PING_INTERVAL));
        Some(Request::Renew(clock.at(self.renewed_at)))
    }

    /// Ends the renewals, and returns the start of the last lease.
    pub fn close(&mut self) -> Instant {
        self.is_closed = true;
        self.renewed_at
    }
}
