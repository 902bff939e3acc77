//! Measures how long confirmations wait behind the files that travel in their direction, without I/O.
//!
//! Each confirmation carries the time of its sender's clock. The two clocks differ by an unknown offset, so the lag is
//! counted from the confirmation that has travelled fastest.

use std::time::{Duration, Instant};

/// The clocks may drift apart by one part in this many, which is more than quartz clocks do.
const DRIFT: u32 = 5000;

#[derive(Default)]
pub(super) struct Lag {
    /// When this end's clock was first read.
    started_at: Option<Instant>,
    /// The difference between the clocks for the fastest confirmation, and when that arrived.
    fastest: Option<(u32, Instant)>,
}

impl Lag {
    /// Returns this end's clock, in milliseconds. It wraps after 49 days.
    pub(super) fn clock_ms(&mut self, now: Instant) -> u32 {
        let elapsed = now.saturating_duration_since(*self.started_at.get_or_insert(now));
        u32::try_from(elapsed.as_millis() % (1 << 32)).unwrap_or(0)
    }

    /// Returns the lag of a confirmation that was sent at `sent_ms` by the other end's clock.
    pub(super) fn measure(&mut self, sent_ms: u32, now: Instant) -> Duration {
        let difference = self.clock_ms(now).wrapping_sub(sent_ms);
        let (least, since) = *self.fastest.get_or_insert((difference, now));

        let excess = difference.wrapping_sub(least);
        let is_faster = excess > u32::MAX / 2;
        let drift = now.saturating_duration_since(since) / DRIFT;
        let lag = Duration::from_millis(excess.into()).saturating_sub(drift);

        if is_faster || lag.is_zero() {
            self.fastest = Some((difference, now));
            return Duration::ZERO;
        }
        lag
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lag_depends_neither_on_the_clocks_offset_nor_on_their_drift() {
        for offset in [0, 70_000, u32::MAX - 1500] {
            let start = Instant::now();
            let mut lag = Lag::default();
            let mut measure = |sent_ms: u32, arrived_ms| {
                let now = start + Duration::from_millis(arrived_ms);
                lag.measure(sent_ms.wrapping_add(offset), now).as_millis()
            };

            assert_eq!(measure(0, 50), 0);
            assert_eq!(measure(1000, 1010), 0);
            assert_eq!(measure(2000, 2160), 149);

            // The other clock has lost 0.3 s in an hour.
            assert_eq!(measure(3_600_000, 3_600_310), 0);
            assert_eq!(measure(3_601_000, 3_601_460), 149);
        }
    }
}
