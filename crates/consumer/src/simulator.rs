//! Simulated work for a worker without a command: as in RabbitMQ's tutorial, each dot takes time.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

const MAX_DURATION: Duration = Duration::from_hours(365 * 24);

/// Returns how long the simulated work for `body` takes: the time `dot` for each `.` in it.
pub(crate) fn simulated_duration(dot: Duration, body: &[u8]) -> Duration {
    let dots = u32::try_from(memchr::memchr_iter(b'.', body).count()).unwrap_or(u32::MAX);
    dot.saturating_mul(dots).min(MAX_DURATION)
}

/// Simulates work for a worker without a command, with one timer per running task.
pub(crate) struct Simulator {
    dot: Duration,
    /// The finish time and slot of each running task.
    running: BTreeSet<(Instant, usize)>,
}

impl Simulator {
    pub(crate) fn new(dot: Duration) -> Self {
        Self {
            dot,
            running: BTreeSet::new(),
        }
    }

    pub(crate) fn start(&mut self, slot: usize, body: &[u8]) {
        self.running
            .insert((Instant::now() + simulated_duration(self.dot, body), slot));
    }

    /// Makes the tasks in the selected slots finish now.
    pub(crate) fn interrupt(&mut self, is_selected: impl Fn(usize) -> bool) {
        let now = Instant::now();
        let shorten = |&(at, slot)| (if is_selected(slot) { now } else { at }, slot);
        self.running = self.running.iter().map(shorten).collect();
    }

    pub(crate) fn next_finish(&self) -> Option<Instant> {
        self.running.first().map(|(at, _)| *at)
    }

    /// Removes a finished task and returns its slot.
    pub(crate) fn take_finished(&mut self) -> Option<usize> {
        if self.next_finish()? > Instant::now() {
            return None;
        }
        self.running.pop_first().map(|(_, slot)| slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn simulated_work_takes_time_for_each_dot() {
        let second = Duration::from_secs(1);
        assert_eq!(simulated_duration(second, b"Hello..."), 3 * second);
        assert_eq!(simulated_duration(second, b""), Duration::ZERO);
        assert_eq!(
            simulated_duration(second / 2, b".a.\xff.").as_millis(),
            1500
        );
        assert_eq!(simulated_duration(MAX_DURATION, b".."), MAX_DURATION);
    }
}
