//! Decides, without I/O, when the commands on a host of `worker -S` are suspended and when they continue. They may run
//! only while `worker -S` keeps renewing the host's lease, a time-limited permission to run commands.
//!
//! A renewal counts from the timestamp that it contains, not from its arrival. The reason is that a renewal which was
//! delayed by an outage may arrive after `worker -S` has decided to give up this host.

use crate::protocol::MAX_SUSPENSION;
use std::time::Duration;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    Suspend,
    Continue,
    Abandon,
}

/// A host's time-limited permission to run commands, which `worker -S` must keep renewing. All points in time are
/// measured from the start of the host's worker (see `SessionClock`).
pub(super) struct Lease {
    duration: Duration,
    renewed_at: Duration,
    is_revoked: bool,
    is_suspended: bool,
}

impl Lease {
    pub(super) fn new(duration: Duration) -> Self {
        Self {
            duration,
            renewed_at: Duration::ZERO,
            is_revoked: false,
            is_suspended: false,
        }
    }

    /// Returns the time until the commands must be suspended or, if they are suspended already, until the worker must
    /// be terminated. A renewal of the permission to run commands postpones both.
    pub(super) fn remaining(&self, now: Duration) -> Duration {
        let limit = if self.is_suspended {
            MAX_SUSPENSION
        } else {
            self.duration
        };
        limit.saturating_sub(self.age(now))
    }

    pub(super) fn renew(&mut self, time: Duration) {
        self.renewed_at = self.renewed_at.max(time);
        self.is_revoked = false;
    }

    /// Makes the permission to run commands count as expired until the next renewal.
    pub(super) fn revoke(&mut self) {
        self.is_revoked = true;
    }

    pub(super) fn decide(&mut self, now: Duration) -> Option<Decision> {
        let has_expired = self.is_revoked || self.age(now) >= self.duration;
        let was_suspended = std::mem::replace(&mut self.is_suspended, has_expired);

        match (was_suspended, has_expired) {
            (false, true) => Some(Decision::Suspend),
            (true, false) => Some(Decision::Continue),
            (true, true) if self.age(now) >= MAX_SUSPENSION => Some(Decision::Abandon),
            (true, true) | (false, false) => None,
        }
    }

    /// Returns how long ago the host's permission to run commands was last renewed, or `None` if the commands are not
    /// suspended.
    pub(super) fn outage(&self, now: Duration) -> Option<Duration> {
        self.is_suspended.then(|| self.age(now))
    }

    fn age(&self, now: Duration) -> Duration {
        now.saturating_sub(self.renewed_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Duration {
        Duration::from_secs(seconds)
    }

    #[test]
    fn a_delayed_renewal_neither_prolongs_the_lease_nor_continues_the_commands() {
        let mut lease = Lease::new(at(35));
        // This arrives when the link returns for a moment, after 33 seconds.
        lease.renew(at(1));
        assert_eq!(
            (lease.decide(at(34)), lease.remaining(at(34))),
            (None, at(2))
        );
        assert_eq!(lease.decide(at(36)), Some(Decision::Suspend));
        lease.renew(at(2));
        assert_eq!(
            (lease.decide(at(300)), lease.outage(at(300))),
            (None, Some(at(298)))
        );
        lease.renew(at(300));
        assert_eq!(lease.decide(at(301)), Some(Decision::Continue));
        assert_eq!(lease.outage(at(302)), None);
    }

    #[test]
    fn a_suspension_is_bounded() {
        let mut lease = Lease::new(at(5));
        assert_eq!(lease.decide(at(5)), Some(Decision::Suspend));
        assert_eq!(lease.decide(MAX_SUSPENSION), Some(Decision::Abandon));
    }
}
