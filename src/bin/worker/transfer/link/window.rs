//! Limits the bytes of files that are in transit, without I/O.
//!
//! Renewals of a lease and the broker's traffic wait behind those bytes in the buffers of ssh. The limit is what the
//! other end has confirmed in the last half second, so that wait is about half a second on a link of any speed.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

const PERIOD: Duration = Duration::from_millis(500);

/// The limit of a link that has been idle.
const MIN_SIZE: usize = 64 * 1024;

/// The largest limit. ssh keeps no more than this in transit.
pub(super) const MAX_SIZE: usize = 2 * 1024 * 1024;

#[derive(Default)]
pub(super) struct Window {
    in_transit: usize,
    /// The time and size of each recent confirmation, and the sum of these sizes.
    confirmations: VecDeque<(Instant, usize)>,
    confirmed: usize,
    /// When bytes were sent over the empty link, until their confirmation arrives.
    probed_at: Option<Instant>,
    shortest_round_trip: Option<Duration>,
}

impl Window {
    pub fn has_room(&mut self, now: Instant) -> bool {
        self.forget_old(now);
        self.in_transit < self.confirmed.clamp(MIN_SIZE, MAX_SIZE)
    }

    pub fn on_sent(&mut self, bytes: usize, now: Instant) {
        if self.in_transit == 0 {
            self.probed_at = Some(now);
        }
        self.in_transit += bytes;
    }

    pub fn on_confirmed(&mut self, bytes: usize, now: Instant) {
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
        }
    }

    fn forget_old(&mut self, now: Instant) {
        // The limit can only grow if the period is longer than a round trip.
        let period = PERIOD.max(self.shortest_round_trip.unwrap_or_default() * 2);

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
mod tests {
    use super::super::packet::MAX_DATA;
    use super::*;

    const DURATION: Duration = Duration::from_secs(60);

    /// Fills a link of `rate` bytes per second. Returns the share of the rate that was used, and the longest time for
    /// which another message would have waited behind the files.
    fn fill(rate: f64, round_trip: Duration) -> (f64, Duration) {
        let start = Instant::now();
        let packet_time = Duration::from_secs_f64(MAX_DATA as f64 / rate);
        let mut window = Window::default();
        let mut confirmations = VecDeque::new();
        let mut now = start;
        let mut free_at = start;
        let mut longest_wait = Duration::ZERO;
        let mut confirmed = 0;

        while now < start + DURATION {
            while window.has_room(now) {
                window.on_sent(MAX_DATA, now);
                free_at = free_at.max(now) + packet_time;
                longest_wait = longest_wait.max(free_at - now);
                confirmations.push_back(free_at + round_trip);
            }

            now = confirmations.pop_front().unwrap();
            window.on_confirmed(MAX_DATA, now);
            confirmed += MAX_DATA;
        }
        (
            confirmed as f64 / rate / DURATION.as_secs_f64(),
            longest_wait,
        )
    }

    #[test]
    fn files_fill_a_link_and_delay_other_messages_little() {
        for (rate, milliseconds) in [(125e3, 1), (125e3, 100), (12e6, 30), (1e6, 600), (1e8, 1)] {
            let (share, wait) = fill(rate, Duration::from_millis(milliseconds));

            let case = format!("{rate} bytes/s, {milliseconds} ms: {share}, {wait:?}");
            assert!(share > 0.9, "{case}");
            assert!(wait < Duration::from_secs(1), "{case}");
        }
    }
}
