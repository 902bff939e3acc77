//! Per-destination flow control: the confirm window and the backoff after refusals.

use std::time::{Duration, Instant};

/// The initial backoff after a refusal. A queue elects a new leader in 0.2 s, and the doubling
/// limits retries against a full queue to about one per second.
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_DOUBLINGS: u32 = 3;

/// The number of refused attempts between two channel replacements, once refusals persist. A
/// replacement waits for the confirms of all destinations, so it must be rare.
const ATTEMPTS_PER_CHANNEL: u32 = 16;

/// The minimum interval between notices about refusals.
const NOTICE_INTERVAL: Duration = Duration::from_secs(10);

/// Why the broker did not accept a message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// Negatively acknowledged: the queue is full, or not available.
    Nack,
    /// The message was returned as unroutable, with this (escaped) reply text.
    Unroutable(String),
    /// The queue temporarily cannot be declared, for the given reason.
    Undeclared(String),
}

/// The flow control state of one destination.
#[derive(Debug)]
pub(super) struct Throttle {
    pub(super) window: Window,
    /// How long to keep a channel on which messages are nacked.
    keep_channel: Duration,
    /// The earliest time at which publishing may resume.
    pub(super) paused_until: Option<Instant>,
    /// The latest refusal since the last confirm.
    refusal: Option<Refusal>,
    /// The time of the first refusal since the last confirm.
    refused_since: Option<Instant>,
    /// The latest refusal that has not been reported.
    unreported: Option<Refusal>,
    reported_at: Option<Instant>,
    /// The refused attempts since the last confirm.
    attempts: u32,
    /// Whether to replace the channel before the next attempt, in case it causes the nacks.
    pub(super) wants_channel: bool,
}

impl Throttle {
    pub(super) fn new(window: Size, keep_channel: Duration) -> Self {
        Self {
            window: Window {
                max: window,
                limit: window.messages,
                used: Size::default(),
                is_full: false,
            },
            keep_channel,
            paused_until: None,
            refusal: None,
            refused_since: None,
            unreported: None,
            reported_at: None,
            attempts: 0,
            wants_channel: false,
        }
    }

    /// Whether publishing is allowed at `now`, because there is no pause or the pause has ended.
    pub(super) fn is_open(&self, now: Instant) -> bool {
        self.paused_until.is_none_or(|until| until <= now)
    }

    /// Pauses publishing until at least `until`.
    pub(super) fn pause_until(&mut self, until: Instant) {
        self.paused_until = self.paused_until.max(Some(until));
    }

    /// The latest refusal since the last confirm.
    pub(super) fn refusal(&self) -> Option<&Refusal> {
        self.refusal.as_ref()
    }

    /// Records a refusal, which shrinks the window and starts a backoff.
    pub(super) fn on_refusal(&mut self, refusal: Refusal, now: Instant) {
        self.window.limit = WINDOW_AFTER_REFUSAL.min(self.window.max.messages);
        let since = *self.refused_since.get_or_insert(now);
        // Messages that were in flight together count as one attempt.
        if self.is_open(now) {
            self.paused_until =
                Some(now + MIN_BACKOFF * 2_u32.pow(self.attempts.min(MAX_DOUBLINGS)));
            self.attempts += 1;
            let may_help =
                self.attempts.is_power_of_two() || self.attempts % ATTEMPTS_PER_CHANNEL == 0;
            let is_kept = now.saturating_duration_since(since) < self.keep_channel;
            self.wants_channel |= refusal == Refusal::Nack && may_help && !is_kept;
        }
        self.unreported = Some(refusal.clone());
        self.refusal = Some(refusal);
    }

    /// Records a confirm. A running backoff continues, because other in-flight messages may have
    /// been refused.
    pub(super) fn on_confirm(&mut self) {
        // The window grows by one message per confirm, so it doubles each time that a full window is confirmed.
        self.window.limit = self.window.max.messages.min(self.window.limit + 1);
        self.refusal = None;
        self.refused_since = None;
        self.attempts = 0;
        self.wants_channel = false;
    }

    /// Takes the unreported refusal, unless a notice was issued recently.
    pub(super) fn take_due_notice(&mut self, now: Instant) -> Option<Refusal> {
        if self
            .reported_at
            .is_some_and(|at| now < at + NOTICE_INTERVAL)
        {
            return None;
        }
        let refusal = self.unreported.take()?;
        self.reported_at = Some(now);
        Some(refusal)
    }
}

/// The window size after a refusal. A small window avoids resending a thousand messages to a full queue
/// each time that one message is consumed.
const WINDOW_AFTER_REFUSAL: usize = 16;

/// Limits the unconfirmed messages of one destination.
#[derive(Clone, Debug)]
pub(super) struct Window {
    max: Size,
    /// The current limit on the number of messages.
    limit: usize,
    /// The unconfirmed messages.
    pub(super) used: Size,
    /// Whether the window has filled up and not yet drained to half.
    is_full: bool,
}

/// A number of messages and their total size.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of messages.
    pub messages: usize,
    /// The total size of the bodies in bytes.
    pub bytes: usize,
}

impl Window {
    /// Whether another message may be published. A full window must first drain to half, because
    /// batches cost the client, network and broker much less than one publish per confirm.
    pub(super) fn has_room(&mut self) -> bool {
        let Size { messages, bytes } = self.used;
        if messages >= self.limit || bytes >= self.max.bytes {
            self.is_full = true;
        } else if messages <= self.limit / 2 && bytes <= self.max.bytes / 2 {
            self.is_full = false;
        }
        !self.is_full
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.used.messages += 1;
        self.used.bytes += bytes;
    }

    pub(super) fn remove(&mut self, bytes: usize) {
        self.used.messages = self.used.messages.saturating_sub(1);
        self.used.bytes = self.used.bytes.saturating_sub(bytes);
    }
}

#[cfg(test)]
mod tests;
