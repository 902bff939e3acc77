//! Windows at the two ends of a simulated link.

use super::super::lag::Lag;
use super::*;

const DURATION: Duration = Duration::from_secs(60);

/// How much later the second end begins to send.
const HEAD_START: Duration = Duration::from_secs(1);

enum Packet {
    Data(usize),
    Confirm { bytes: usize, sent_ms: u32 },
}

/// One end, and the direction of the link that leaves it.
struct End {
    window: Window,
    lag: Lag,
    /// Bytes per second.
    rate: f64,
    one_way: Duration,
    free_at: Instant,
    /// The packets on their way, each with the time of its arrival.
    packets: VecDeque<(Instant, Packet)>,
    confirmed: usize,
    /// The longest time for which another message would have waited behind the files.
    longest_wait: Duration,
}

impl End {
    fn new(rate: f64, round_trip: Duration, now: Instant) -> Self {
        Self {
            window: Window::default(),
            lag: Lag::default(),
            rate,
            one_way: round_trip / 2,
            free_at: now,
            packets: VecDeque::new(),
            confirmed: 0,
            longest_wait: Duration::ZERO,
        }
    }

    fn transmit(&mut self, packet: Packet, size: usize, now: Instant) {
        self.free_at = self.free_at.max(now) + Duration::from_secs_f64(size as f64 / self.rate);
        self.longest_wait = self.longest_wait.max(self.free_at - now);
        self.packets
            .push_back((self.free_at + self.one_way, packet));
    }

    fn fill_window(&mut self, now: Instant) {
        while let Some(size) = self.window.room(now) {
            self.window.on_sent(size, now);
            self.transmit(Packet::Data(size), size, now);
        }
    }

    fn receive(&mut self, packet: &Packet, now: Instant) {
        match *packet {
            Packet::Data(bytes) => {
                let sent_ms = self.lag.clock_ms(now);
                self.transmit(Packet::Confirm { bytes, sent_ms }, 0, now);
            }
            Packet::Confirm { bytes, sent_ms } => {
                let lag = self.lag.measure(sent_ms, now);
                self.window.on_confirmed(bytes, lag, now);
                self.confirmed += bytes;
            }
        }
    }

    /// Checks that this end has used its direction for `duration`, and has left room for other messages.
    fn assert_filled(&self, duration: Duration, min_share: f64) {
        let share = self.confirmed as f64 / self.rate / duration.as_secs_f64();
        let wait = self.longest_wait;

        let case = format!(
            "{} bytes/s, {:?}: {share}, {wait:?}",
            self.rate, self.one_way
        );
        assert!(share > min_share, "{case}");
        assert!(wait < Duration::from_secs(1), "{case}");
    }
}

/// Lets the first end send for [`DURATION`], and the second end from `second_starts` on. Returns the final time.
fn fill(ends: &mut [End; 2], start: Instant, second_starts: Duration) -> Instant {
    // The host's request measures the round trip before any file travels.
    ends[1].window.on_sent(1, start);
    ends[1].transmit(Packet::Data(1), 1, start);

    let mut now = start;
    while now < start + DURATION {
        ends[0].fill_window(now);
        if now >= start + second_starts {
            ends[1].fill_window(now);
        }

        let arrival = |index: usize| Some((ends[index].packets.front()?.0, index));
        let (_, sender) = [0, 1].into_iter().filter_map(arrival).min().unwrap();
        let (at, packet) = ends[sender].packets.pop_front().unwrap();
        now = at;
        ends[1 - sender].receive(&packet, now);
    }
    now
}

#[test]
fn files_fill_a_link_and_delay_other_messages_little() {
    for (rate, milliseconds) in [(125e3, 1), (125e3, 100), (12e6, 30), (1e6, 600), (1e8, 1)] {
        let start = Instant::now();
        let round_trip = Duration::from_millis(milliseconds);
        let mut ends = [rate; 2].map(|rate| End::new(rate, round_trip, start));

        let now = fill(&mut ends, start, DURATION);
        ends[0].assert_filled(DURATION, 0.9);

        let speed = ends[0].window.speed(now);
        let error = speed.round_trip.abs_diff(round_trip);
        assert!(error < Duration::from_millis(10), "{error:?} at {rate}");

        let measured = 1.0 / speed.per_byte;
        assert!(
            (0.8..1.2).contains(&(measured / rate)),
            "{measured} for {rate}"
        );
    }
}

#[test]
fn outputs_fill_their_direction_while_inputs_fill_the_other() {
    // Confirmations that arrive in bursts leave gaps, most of all on a long or lopsided link.
    for (rates, milliseconds, min_share) in [
        ([2e6, 2e6], 1, 0.9),
        ([125e3, 125e3], 1, 0.9),
        ([1e8, 1e8], 1, 0.9),
        ([125e3, 2e6], 30, 0.8),
        ([1e6, 6e6], 30, 0.8),
        ([12e6, 12e6], 30, 0.8),
        ([3e7, 3e7], 30, 0.8),
        ([2e6, 125e3], 30, 0.6),
        ([1e6, 1e6], 300, 0.6),
    ] {
        let start = Instant::now();
        let round_trip = Duration::from_millis(milliseconds);
        let mut ends = rates.map(|rate| End::new(rate, round_trip, start));

        fill(&mut ends, start, HEAD_START);
        ends[0].assert_filled(DURATION, min_share);
        ends[1].assert_filled(DURATION.saturating_sub(HEAD_START), min_share);
    }
}
