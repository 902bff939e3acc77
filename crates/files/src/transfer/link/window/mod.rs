//! Limits the bytes of files that are in transit, without I/O.
//!
//! Renewals of a lease and the broker's traffic wait behind those bytes in the buffers of ssh. The limit is what the
//! other end has confirmed in the last [`PERIOD`], so that wait is about as long on a link of any speed.
//!
//! Confirmations wait in the same way behind the files of the other direction. That lag lengthens the period, because
//! the limit could otherwise never grow while the other direction is full.

use super::packet::{MAX_DATA, SMALL_DATA};
use std::collections::VecDeque;
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_millis(150);

/// The limit of a link whose speed is unknown, and the smallest limit.
const FIRST_SIZE: usize = 64 * 1024;
const MIN_SIZE: usize = 8 * 1024;

/// The size of a link's first packet. A larger one would add its own time on a slow link to the round trip.
const PROBE_SIZE: usize = 256;

/// The largest limit. ssh keeps no more than this in transit.
pub(super) const MAX_SIZE: usize = 2 * 1024 * 1024;

/// Older measurements of a link's speed lose half their weight after this much busy time, or this many bytes.
const SPEED_PERIOD: Duration = Duration::from_secs(5);
const SPEED_BYTES: usize = 1 << 28;

#[derive(Default)]
pub(super) struct Window {
    in_transit: usize,
    /// The time and size of each recent confirmation, and the sum of these sizes.
    confirmations: VecDeque<(Instant, usize)>,
    confirmed: usize,
    /// When bytes were sent over the empty link, until their confirmation arrives.
    probed_at: Option<Instant>,
    shortest_round_trip: Option<Duration>,
    /// How long the last confirmation has waited behind the files of the other direction.
    lag: Duration,
    /// How many bytes have been confirmed while the link was busy, and how long that has taken.
    busy_bytes: usize,
    busy_time: Duration,
    /// Since when the link has been busy without a confirmation.
    busy_since: Option<Instant>,
}

/// What is known of a link's speed towards the other end.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Speed {
    pub round_trip: Duration,
    /// The time per byte, in seconds. It is 0 until the link has been busy.
    pub per_byte: f64,
}

impl Window {
    /// Returns how many bytes the next packet may have, or `None` if the window is full.
    pub(super) fn room(&mut self, now: Instant) -> Option<usize> {
        if self.shortest_round_trip.is_none() && self.in_transit == 0 {
            return Some(PROBE_SIZE);
        }

        self.forget_old(now);
        let limit = self.limit();

        // Large packets are confirmed in bursts, which would unsettle a limit that still depends on the confirmations.
        let is_fast = self.bytes_in(PERIOD).is_some_and(|bytes| bytes >= MAX_SIZE);
        let size = if is_fast { MAX_DATA } else { SMALL_DATA };

        // One packet travels while another is confirmed.
        (self.in_transit < limit).then_some(size.min(limit / 2))
    }

    fn limit(&self) -> usize {
        // After a pause, the link is taken to be as fast as before.
        let usual = self.bytes_in(self.period()).unwrap_or(FIRST_SIZE);
        self.confirmed.max(usual).clamp(MIN_SIZE, MAX_SIZE)
    }

    /// Returns how many bytes the link carries in `time`, once it has been busy.
    fn bytes_in(&self, time: Duration) -> Option<usize> {
        if self.busy_bytes == 0 {
            return None;
        }
        let bytes = self.busy_bytes as u128 * time.as_nanos() / self.busy_time.as_nanos().max(1);
        Some(usize::try_from(bytes).unwrap_or(MAX_SIZE))
    }

    /// Whether so much is in transit that the link's speed decides when it is confirmed.
    fn is_busy(&self) -> bool {
        self.in_transit >= self.limit().min(FIRST_SIZE) / 2
    }

    /// Returns the time whose confirmations count. The limit can only grow if that is longer than a round trip.
    fn period(&self) -> Duration {
        let period = PERIOD.max(self.shortest_round_trip.unwrap_or_default() * 2);

        // The other end's window keeps the lag to about one period. The cap limits the harm of a clock that jumps.
        period + self.lag.min(period)
    }

    pub(super) fn on_sent(&mut self, bytes: usize, now: Instant) {
        if self.in_transit == 0 {
            self.probed_at = Some(now);
        }
        self.in_transit += bytes;

        if self.is_busy() {
            self.busy_since.get_or_insert(now);
        }
    }

    pub(super) fn on_confirmed(&mut self, bytes: usize, lag: Duration, now: Instant) {
        self.lag = lag;
        if let Some(sent_at) = self.probed_at.take() {
            let round_trip = now - sent_at;
            let shortest = self.shortest_round_trip.get_or_insert(round_trip);
            *shortest = round_trip.min(*shortest);
        }

        let bytes = bytes.min(self.in_transit);
        if bytes > 0 {
            self.in_transit -= bytes;
            self.confirmed += bytes;
            self.confirmations.push_back((now, bytes));
            self.measure(bytes, now);
        }
    }

    pub(super) fn speed(&self, now: Instant) -> Speed {
        let unconfirmed_for = self
            .busy_since
            .map_or(Duration::ZERO, |since| now.saturating_duration_since(since));
        let bytes = u32::try_from(self.busy_bytes.max(FIRST_SIZE / 2)).unwrap_or(u32::MAX);

        Speed {
            round_trip: self.shortest_round_trip.unwrap_or_default(),
            per_byte: (self.busy_time + unconfirmed_for).as_secs_f64() / f64::from(bytes),
        }
    }

    /// Takes a confirmation of `bytes` into the link's speed, if the link was busy.
    fn measure(&mut self, bytes: usize, now: Instant) {
        let Some(since) = self.busy_since.take() else {
            return;
        };
        self.busy_time += now.saturating_duration_since(since);
        self.busy_bytes += bytes;

        if self.busy_time > SPEED_PERIOD || self.busy_bytes > SPEED_BYTES {
            self.busy_time /= 2;
            self.busy_bytes /= 2;
        }
        if self.is_busy() {
            self.busy_since = Some(now);
        }
    }

    fn forget_old(&mut self, now: Instant) {
        let period = self.period();
        while let Some(&(time, bytes)) = self.confirmations.front() {
            if now - time <= period {
                break;
            }
            self.confirmed -= bytes;
            self.confirmations.pop_front();
        }
    }
}

#[cfg(test)]
mod tests;
