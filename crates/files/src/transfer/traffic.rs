//! Counts the bytes of the files that travel, for the progress display and the summary.

use crate::transfer::job::ByteCounts;
use indicatif::DecimalBytes;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// The time over which the rate is averaged.
const RATE_PERIOD: Duration = Duration::from_secs(3);

/// The running counts of one machine.
#[derive(Default)]
pub(super) struct Traffic {
    pub sent: AtomicU64,
    pub received: AtomicU64,
}

impl Traffic {
    pub(super) fn counts(&self) -> ByteCounts {
        ByteCounts {
            sent: self.sent.load(Ordering::Relaxed),
            received: self.received.load(Ordering::Relaxed),
        }
    }
}

/// Measures the recent rate of the traffic.
#[derive(Default)]
pub struct TrafficMeter {
    samples: VecDeque<(Instant, u64)>,
}

impl TrafficMeter {
    /// Notes the `counts` at the time `now`, and returns the line for the progress display.
    pub fn line(&mut self, counts: ByteCounts, now: Instant) -> String {
        self.samples.retain(|(time, _)| now - *time <= RATE_PERIOD);
        self.samples.push_back((now, counts.total()));

        let (since, earlier) = self.samples[0];
        let milliseconds = u64::try_from((now - since).as_millis()).unwrap_or(u64::MAX);
        let rate = (counts.total() - earlier).saturating_mul(1000) / milliseconds.max(1);
        format!("files: {counts}, {}/s", DecimalBytes(rate))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_that_of_the_last_seconds() {
        let start = Instant::now();
        let mut meter = TrafficMeter::default();
        let mut line_at = |second, sent| {
            let counts = ByteCounts { sent, received: 0 };
            meter.line(counts, start + Duration::from_secs(second))
        };

        line_at(0, 0);
        line_at(10, 9_000_000);
        assert_eq!(
            line_at(12, 13_000_000),
            "files: 13.00 MB sent, 0 B received, 2.00 MB/s"
        );
    }
}
