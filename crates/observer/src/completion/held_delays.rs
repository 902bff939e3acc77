//! Records one process's broker outages, because after a restart the broker may hold back delayed tasks for a while.
//!
//! Each process keeps a [`ConnectionLog`], and `core::outages` combines the logs of all processes.

use crate::observe::HOLD_TIME;
use crate::requests::{ConnectionReport, InterruptionReport};
use std::time::{Duration, Instant};
use wq_base::milliseconds;

/// A period without a connection to the broker. Outages that follow each other within `HOLD_TIME` are merged into one
/// period.
#[derive(Clone, Copy, Debug)]
struct Interruption {
    number: u64,
    began: Instant,
    ended: Instant,
    was_outage: bool,
    retry_due: Option<Instant>,
    marker: Option<u64>,
}

/// When one process was connected to the broker, and when it was not.
#[derive(Clone, Debug)]
pub struct ConnectionLog {
    /// When the current connection was opened or lost. Before the first connection, this is when the process started.
    since: Instant,
    is_connected: bool,
    has_connected: bool,
    is_unreachable: bool,
    indexed_delays: Option<Vec<u64>>,
    /// The last marker that was seen on the broker. A marker is a non-persistent message with a random number, so it
    /// disappears if the broker restarts.
    marker: Option<u64>,
    latest: Option<Interruption>,
}

impl ConnectionLog {
    pub fn new(now: Instant) -> Self {
        Self {
            since: now,
            is_connected: false,
            has_connected: false,
            is_unreachable: false,
            indexed_delays: None,
            marker: None,
            latest: None,
        }
    }

    /// Returns when the current connection was opened, or `None` while disconnected.
    pub fn connected_at(&self) -> Option<Instant> {
        if self.is_connected {
            Some(self.since)
        } else {
            None
        }
    }

    /// Whether the broker was unreachable since the last connection, or so recently that it may still hold back delayed
    /// tasks.
    pub fn has_outage(&self, now: Instant) -> bool {
        self.is_unreachable || self.recent_outage(now).is_some()
    }

    pub fn on_lost(&mut self, now: Instant) {
        if std::mem::take(&mut self.is_connected) {
            self.since = now;
            self.indexed_delays = None;
        }
    }

    /// Records an outage: no node of the broker has accepted a connection. Switching to another node is not an outage.
    pub fn on_unreachable(&mut self) {
        self.is_unreachable = true;
    }

    /// Records that a connection was opened, and returns whether that ends an outage. `retry_due` is when the last
    /// pending retry of this process is due.
    pub fn on_connected(&mut self, now: Instant, retry_due: Option<Instant>) -> bool {
        let was_outage = std::mem::take(&mut self.is_unreachable);
        let earlier = self.recent_outage(now);
        if was_outage || (self.has_connected && earlier.is_none()) {
            self.latest = Some(Interruption {
                number: self.latest.map_or(0, |latest| latest.number + 1),
                began: earlier.map_or(self.since, |earlier| earlier.began),
                ended: now,
                was_outage,
                retry_due: retry_due.max(earlier.and_then(|earlier| earlier.retry_due)),
                marker: earlier.map_or(self.marker, |earlier| earlier.marker),
            });
        }

        self.since = now;
        self.is_connected = true;
        self.has_connected = true;
        was_outage
    }

    /// Records the `delays`, in milliseconds, for which the broker listed a delay queue. Only the first list on each
    /// connection is kept.
    pub fn on_index(&mut self, delays: Vec<u64>) {
        self.indexed_delays.get_or_insert(delays);
    }

    /// Remembers `marker`, unless it is `None`. A marker is the random number in a non-persistent message on the
    /// broker. If that message is still there after an outage, the broker has not restarted.
    pub fn on_marker(&mut self, marker: Option<u64>) {
        self.marker = marker.or(self.marker);
    }

    /// Returns for how much longer a restarted broker may hold back delayed tasks, judging only by the outages that
    /// this process has seen.
    pub fn held_for(&self, now: Instant) -> Duration {
        match self.recent_outage(now) {
            // The outage is not over, so the whole hold time remains. This case occurs because a worker can reply to a
            // status request before its main connection is back.
            _ if self.is_unreachable => HOLD_TIME,
            Some(outage) => (outage.ended + HOLD_TIME).saturating_duration_since(now),
            None => Duration::ZERO,
        }
    }

    /// Returns the report about this process's connection, or `None` while it is disconnected.
    pub fn report(&self, now: Instant) -> Option<ConnectionReport> {
        let age = |time| milliseconds(now.saturating_duration_since(time));
        Some(ConnectionReport {
            age_ms: age(self.connected_at()?),
            indexed_delays: self.indexed_delays.clone(),
            interruption: self.latest.map(|latest| InterruptionReport {
                number: latest.number,
                began_ms_ago: age(latest.began),
                ended_ms_ago: age(latest.ended),
                was_outage: latest.was_outage,
                retry_due_ms_ago: latest.retry_due.map(age),
                marker: latest.marker,
            }),
        })
    }

    fn recent_outage(&self, now: Instant) -> Option<Interruption> {
        self.latest
            .filter(|latest| latest.was_outage && now < latest.ended + HOLD_TIME)
    }
}
