//! How long a worker with an open circuit breaker waits between two probes (single tasks that test the host).
//!
//! If another worker is healthy and does the work, the wait doubles after each probe. Otherwise the whole job is held
//! up and the next task may well succeed, so the wait grows slowly: 100 probes take 16 s, and each wait is about 2 % of
//! the time that the failures have lasted.

use std::time::Duration;
use wq_base::Backoff;

const FIRST_STEEP_GAP: Duration = Duration::from_millis(250);
const FIRST_GENTLE_GAP: Duration = Duration::from_millis(50);
const GENTLE_FACTOR: f64 = 1.02;
const MAX_GAP: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub(super) struct Pace {
    steep: Backoff,
    /// The time between two trial tasks of an open circuit breaker while no worker is healthy. It grows slowly, and
    /// applies to all workers together, not to each.
    gentle: Duration,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            steep: Backoff::new(FIRST_STEEP_GAP, MAX_GAP),
            gentle: FIRST_GENTLE_GAP,
        }
    }
}

impl Pace {
    pub(super) fn next_gap_beside_healthy_peer(&mut self) -> Duration {
        self.steep.step()
    }

    /// Returns how long this worker waits before its next trial task, if `workers` workers have an open circuit
    /// breaker. The wait grows with their number, so that together they run trial tasks as often as a single worker
    /// would.
    pub(super) fn next_gap_shared_by(&mut self, workers: usize) -> Duration {
        let mut gap = Duration::ZERO;
        for _ in 0..workers {
            gap += self.gentle;
            self.gentle = self.gentle.mul_f64(GENTLE_FACTOR).min(MAX_GAP);
        }
        gap.min(MAX_GAP)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns how many probes each of `workers` workers makes within `seconds`.
    fn probes(workers: usize, seconds: u64) -> usize {
        let mut pace = Pace::default();
        let mut elapsed = Duration::ZERO;
        let times = std::iter::repeat_with(|| {
            elapsed += pace.next_gap_shared_by(workers);
            elapsed
        });
        times.take_while(|at| at.as_secs() < seconds).count()
    }

    #[test]
    fn a_lone_worker_gets_past_100_bad_tasks_in_16_seconds() {
        assert_eq!(probes(1, 16), 101);
    }

    #[test]
    fn a_fleet_probes_as_often_as_one_worker() {
        let alone = probes(1, 120);
        assert!((alone - 8..=alone).contains(&(8 * probes(8, 120))));
    }

    #[test]
    fn no_gap_exceeds_30_seconds() {
        assert_eq!(Pace::default().next_gap_shared_by(100_000), MAX_GAP);
    }
}
