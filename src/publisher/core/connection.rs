//! The state of the connection, and of the channel that is published on; and since when nothing was heard.
//!
//! A message that still leaves cannot be confirmed, however long it takes: what counts is the time
//! since all that was published has left.

use crate::base::Backoff;
use std::time::{Duration, Instant};

/// How long to wait before a channel is opened again that was closed for an unknown reason.
const FIRST_CHANNEL: Duration = Duration::from_millis(10);

/// This many connections in a row that break without a word, and without anything confirmed, are no
/// chance: a message may be the cause.
const NO_CHANCE: u32 = 3;

/// A connection that stood for this time was of use, also if nothing was confirmed over it: `--retry-for` is about
/// brokers that cannot be reached.
const STANDS: Duration = Duration::from_secs(10);

/// A connection over which all went well for this time says nothing of how patient the one before it had to be.
const WELL: Duration = Duration::from_secs(10 * 60);

/// How many bytes may wait to leave. A broker that is out of memory stops reading before it says so, and handing over
/// more would wait with it.
const UNSENT: u64 = 8 << 20;

/// How far a connection or channel is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ConnectionPhase {
    Closed,
    Opening,
    Open,
}

/// The connection and its channel.
#[derive(Debug)]
pub(super) struct ConnectionState {
    pub(super) phase: ConnectionPhase,
    pub(super) channel: ConnectionPhase,
    /// The broker takes nothing for now; why.
    pub(super) blocked: Option<String>,
    /// Since when the broker could have confirmed the oldest message in flight, and has not.
    pub(super) silent_since: Instant,
    /// A count of bytes of this connection: once this many have left, it has the message.
    mark: u64,
    /// Bytes that were handed over for sending, at least.
    handed: u64,
    /// Bytes that have left.
    written: u64,
    steps: Backoff,
    channel_steps: Backoff,
    /// No channel is opened before this moment.
    pub(super) channel_from: Option<Instant>,
    /// Connections that broke in a row without a word, while messages were in flight and none was settled.
    pub(super) broke: u32,
    /// When the first connection was lost since something was confirmed.
    lost_since: Option<Instant>,
    opened: Instant,
}

impl ConnectionState {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            phase: ConnectionPhase::Closed,
            channel: ConnectionPhase::Closed,
            blocked: None,
            silent_since: now,
            mark: 0,
            handed: 0,
            written: 0,
            steps: Backoff::default(),
            channel_steps: Backoff::new(FIRST_CHANNEL, Backoff::MAX),
            channel_from: None,
            broke: 0,
            lost_since: None,
            opened: now,
        }
    }

    /// A connection stands.
    pub(super) fn opened(&mut self, now: Instant) {
        self.phase = ConnectionPhase::Open;
        self.opened = now;
        self.channel_from = None;
        self.handed = 0;
        self.written = 0;
    }

    /// Whether a message may be the cause that connections break without a word.
    pub(super) fn is_suspicious(&self) -> bool {
        self.broke > NO_CHANCE
    }

    /// It is gone. Returns the time since the first loss after the last confirm.
    pub(super) fn lost(&mut self, now: Instant) -> Duration {
        let stood = now.saturating_duration_since(self.opened);
        if self.phase == ConnectionPhase::Open && stood >= STANDS {
            self.lost_since = None;
        }
        self.phase = ConnectionPhase::Closed;
        self.channel = ConnectionPhase::Closed;
        self.blocked = None;
        now.saturating_duration_since(*self.lost_since.get_or_insert(now))
    }

    /// The channel is gone, and the connection stands.
    pub(super) fn channel_closed(&mut self, now: Instant) {
        self.channel = ConnectionPhase::Closed;
        self.channel_from = Some(now + self.channel_steps.step());
    }

    /// Something was confirmed: all is well.
    pub(super) fn confirmed(&mut self) {
        if self.lost_since.take().is_some() {
            self.steps.reset();
        }
        self.channel_steps.reset();
    }

    /// How long to wait before connecting. The first time, not at all.
    pub(super) fn pause(&mut self) -> Duration {
        match self.lost_since {
            None => Duration::ZERO,
            Some(_) => self.steps.step(),
        }
    }

    /// Whether all went well for long before the present silence.
    pub(super) fn went_well(&self) -> bool {
        self.silent_since >= self.opened + WELL
    }

    pub(super) fn is_open(&self) -> bool {
        self.phase == ConnectionPhase::Open
    }

    /// Whether messages may be handed over, with `in_flight` already. The bytes of a closed channel may never leave,
    /// so with none in flight there is always room for one.
    pub(super) fn may_publish(&self, in_flight: usize) -> bool {
        let unsent = self.handed.saturating_sub(self.written);
        self.channel == ConnectionPhase::Open
            && self.blocked.is_none()
            && (in_flight == 0 || unsent < UNSENT)
    }

    /// A message of at least `bytes` is handed over.
    pub(super) fn hand_over(&mut self, bytes: usize) {
        let bytes = u64::try_from(bytes).unwrap_or(u64::MAX);
        self.handed = self.handed.max(self.written).saturating_add(bytes);
    }

    /// All that was handed over is settled. The bytes of a closed channel may never leave.
    pub(super) fn all_left(&mut self) {
        self.handed = self.written;
    }

    /// The oldest message in flight is another one, or the time that has passed is no silence.
    pub(super) fn listen_anew(&mut self, now: Instant) {
        self.silent_since = now;
        self.mark = self.handed;
    }

    /// `written` bytes have left so far. Whether more have than before, and of messages.
    pub(super) fn left(&mut self, written: u64, now: Instant) -> bool {
        let before = std::mem::replace(&mut self.written, written);
        if written > before && before < self.mark {
            self.silent_since = now;
        }
        written > before && before < self.handed
    }
}

#[cfg(test)]
mod tests;
