//! The state of the connection and the publishing channel, including the stall timer.
//!
//! The broker cannot confirm a message that is still being written, so the stall timer runs only
//! from the moment the published bytes have been written.

use crate::base::Backoff;
use std::time::{Duration, Instant};

/// The initial delay before reopening a channel that the broker closed.
const MIN_CHANNEL_BACKOFF: Duration = Duration::from_millis(10);

/// The number of consecutive unexplained connection losses that are tolerated. After more losses, the
/// core suspects that a message causes them.
const MAX_UNEXPLAINED_LOSSES: u32 = 3;

/// A connection that lasts this long restarts the `--retry-for` period even without a confirm,
/// because that option is about unreachable brokers.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// A connection that works for this long resets the doubled stall timeouts.
const HEALTHY_AFTER: Duration = Duration::from_secs(10 * 60);

/// The limit on queued but unwritten bytes. A broker that is low on memory stops reading before it
/// sends `connection.blocked`, and queueing more would block the driver.
const MAX_UNWRITTEN_BYTES: u64 = 8 << 20;

/// The lifecycle phase of a connection or channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPhase {
    Closed,
    Opening,
    Open,
}

/// The state of the connection and its publishing channel.
#[derive(Debug)]
pub(super) struct ConnectionState {
    pub(super) phase: ConnectionPhase,
    pub(super) channel: ConnectionPhase,
    /// The broker's reason for blocking the connection, if it is blocked.
    pub(super) blocked: Option<String>,
    /// The start of the stall timer: when the oldest in-flight message could first be confirmed.
    pub(super) stall_timer_start: Instant,
    /// The byte count at which the oldest in-flight message has been written completely.
    oldest_end: u64,
    /// A lower bound on the bytes queued for writing.
    queued: u64,
    /// The bytes written so far.
    written: u64,
    backoff: Backoff,
    channel_backoff: Backoff,
    /// The earliest time to open a channel.
    pub(super) channel_not_before: Option<Instant>,
    /// The number of consecutive unexplained connection losses that occurred with messages in flight.
    /// Settling any message resets the count.
    pub(super) unexplained_losses: u32,
    /// The time of the first connection loss since the last confirm.
    lost_since: Option<Instant>,
    opened_at: Instant,
}

impl ConnectionState {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            phase: ConnectionPhase::Closed,
            channel: ConnectionPhase::Closed,
            blocked: None,
            stall_timer_start: now,
            oldest_end: 0,
            queued: 0,
            written: 0,
            backoff: Backoff::default(),
            channel_backoff: Backoff::new(MIN_CHANNEL_BACKOFF, Backoff::MAX),
            channel_not_before: None,
            unexplained_losses: 0,
            lost_since: None,
            opened_at: now,
        }
    }

    /// Records that a connection was opened.
    pub(super) fn on_opened(&mut self, now: Instant) {
        self.phase = ConnectionPhase::Open;
        self.opened_at = now;
        self.channel_not_before = None;
        self.queued = 0;
        self.written = 0;
    }

    /// Whether unexplained losses are frequent enough to suspect a message.
    pub(super) fn is_suspicious(&self) -> bool {
        self.unexplained_losses > MAX_UNEXPLAINED_LOSSES
    }

    /// Records a connection loss. Returns the time since the first loss after the last confirm.
    pub(super) fn on_lost(&mut self, now: Instant) -> Duration {
        let uptime = now.saturating_duration_since(self.opened_at);
        if self.phase == ConnectionPhase::Open && uptime >= STABLE_AFTER {
            self.lost_since = None;
        }
        self.phase = ConnectionPhase::Closed;
        self.channel = ConnectionPhase::Closed;
        self.blocked = None;
        now.saturating_duration_since(*self.lost_since.get_or_insert(now))
    }

    /// Records that the broker closed only the channel.
    pub(super) fn on_channel_closed(&mut self, now: Instant) {
        self.channel = ConnectionPhase::Closed;
        self.channel_not_before = Some(now + self.channel_backoff.step());
    }

    /// Resets the backoffs after a confirm.
    pub(super) fn on_confirm(&mut self) {
        if self.lost_since.take().is_some() {
            self.backoff.reset();
        }
        self.channel_backoff.reset();
    }

    /// Returns the next reconnect delay, which is zero for the first connection.
    pub(super) fn next_delay(&mut self) -> Duration {
        match self.lost_since {
            None => Duration::ZERO,
            Some(_) => self.backoff.step(),
        }
    }

    /// Whether the connection worked for [`HEALTHY_AFTER`] before the stall timer last started.
    pub(super) fn was_healthy(&self) -> bool {
        self.stall_timer_start >= self.opened_at + HEALTHY_AFTER
    }

    pub(super) fn is_open(&self) -> bool {
        self.phase == ConnectionPhase::Open
    }

    /// Whether another message may be published. If `in_flight` is 0, the unwritten bytes are ignored,
    /// because the bytes of a closed channel may never be written.
    pub(super) fn may_publish(&self, in_flight: usize) -> bool {
        let unwritten = self.queued.saturating_sub(self.written);
        self.channel == ConnectionPhase::Open
            && self.blocked.is_none()
            && (in_flight == 0 || unwritten < MAX_UNWRITTEN_BYTES)
    }

    /// Records that a message of at least `bytes` was queued for writing.
    pub(super) fn record_queued(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.queued = self.queued.max(self.written).saturating_add(bytes);
    }

    /// Resets the unwritten count once nothing is in flight. A closed channel's bytes may never be
    /// written.
    pub(super) fn reset_unwritten(&mut self) {
        self.queued = self.written;
    }

    /// Restarts the stall timer. Call this when another message becomes the oldest in flight, or after
    /// a period in which no confirm was possible, as on a blocked connection.
    pub(super) fn restart_stall_timer(&mut self, now: Instant) {
        self.stall_timer_start = now;
        self.oldest_end = self.queued;
    }

    /// Updates the total bytes written. Returns whether any of the new bytes belonged to messages.
    pub(super) fn record_written(&mut self, written: u64, now: Instant) -> bool {
        let previous = std::mem::replace(&mut self.written, written);
        if written > previous && previous < self.oldest_end {
            self.stall_timer_start = now;
        }
        written > previous && previous < self.queued
    }
}

#[cfg(test)]
mod tests;
