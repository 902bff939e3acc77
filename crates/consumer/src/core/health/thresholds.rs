//! The circuit breaker's thresholds: counts failures in a row, and judges whether bad tasks can explain them.

use crate::core::messages;
use std::collections::BTreeSet;
use std::time::Duration;
use wq_queue::task::{Task, headers};
use wq_slots::Outcome;

/// How many first attempts must fail in a row before the circuit breaker suspects the host, if tasks normally succeed.
pub(super) const FIRST_ATTEMPTS_TO_TRIP: usize = 5;

/// How many different tasks must fail in a row, retries included, before the circuit breaker suspects the host. The
/// number is high because the retries of bad tasks gather at the end of a job, and fail in a row on any host.
const TASKS_TO_TRIP: usize = 20;

/// The circuit breaker tolerates extra failures in a row if failures are common in the job: this factor times the
/// average number of failures between two successes. With this value, bad tasks alone trip the breaker in fewer than 1
/// of 100,000 series of failures, whatever share of the tasks is bad.
const ALLOWANCE_FACTOR: usize = 12;

const MAX_ALLOWANCE: usize = 1000;

/// Roughly how many recent values go into the moving average of the number of failures between two successes.
const AVERAGE_SPAN: usize = 16;

/// The fixed-point scale of the average number of failures between two successes.
const AVERAGE_SCALE: usize = 1000;

/// The failures since the last success.
#[derive(Debug, Default)]
pub(super) struct Streak {
    first_attempts: usize,
    /// Hashes of the different tasks that have failed. The set stops growing at the circuit breaker's threshold.
    tasks: BTreeSet<u64>,
    last_error: String,
    longest_failure: Duration,
    /// The average number of failures between two successes, multiplied by [`AVERAGE_SCALE`].
    usual_length: usize,
}

impl Streak {
    /// Returns the number of different tasks that have failed.
    pub(super) fn len(&self) -> usize {
        self.tasks.len().max(self.first_attempts)
    }

    /// Returns the exit status and the error line of stderr of the latest failure, escaped.
    pub(super) fn last_error(&self) -> &str {
        &self.last_error
    }

    pub(super) fn longest_failure(&self) -> Duration {
        self.longest_failure
    }

    pub(super) fn record_success(&mut self) {
        // The length of this series of failures is capped before it enters the average length. Otherwise one long
        // outage would make failures look common, and the circuit breaker would tolerate too many.
        let length = self.len().min(FIRST_ATTEMPTS_TO_TRIP + self.allowance());
        self.usual_length =
            (self.usual_length * (AVERAGE_SPAN - 1) + length * AVERAGE_SCALE) / AVERAGE_SPAN;

        self.first_attempts = 0;
        self.tasks.clear();
        self.longest_failure = Duration::ZERO;
    }

    pub(super) fn record_failure(&mut self, task: &Task, outcome: &Outcome, elapsed: Duration) {
        self.longest_failure = self.longest_failure.max(elapsed);
        if headers::attempt(task) == 1 {
            self.first_attempts += 1;
        }
        if self.tasks.len() < TASKS_TO_TRIP + self.allowance() {
            self.tasks.insert(messages::hash((task.id(), &task.body)));
        }
        self.last_error = outcome.summary();
    }

    /// Whether so many tasks have failed in a row that the host or a service may be at fault. The threshold rises by
    /// the number of tasks that are `still_running`: bad tasks often fail fast, so with many slots several can fail
    /// before the first good task has had time to succeed.
    pub(super) fn is_suspicious(&self, still_running: usize) -> bool {
        self.first_attempts >= FIRST_ATTEMPTS_TO_TRIP + self.allowance() + still_running
            || self.tasks.len() >= TASKS_TO_TRIP + self.allowance()
    }

    /// Whether enough first attempts have failed in a row to suggest an outage. Failed retries do not count.
    pub(super) fn suggests_outage(&self) -> bool {
        self.first_attempts >= FIRST_ATTEMPTS_TO_TRIP + self.allowance()
    }

    /// Whether so many first attempts have failed in a row that the worker should suggest `--circuit-breaker`.
    pub(super) fn is_long(&self) -> bool {
        self.first_attempts >= TASKS_TO_TRIP + self.allowance()
    }

    fn allowance(&self) -> usize {
        MAX_ALLOWANCE.min(ALLOWANCE_FACTOR * self.usual_length / AVERAGE_SCALE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::testing::task;
    use wq_slots::ExitStatus;

    #[test]
    fn bad_tasks_at_random_rarely_look_like_a_broken_host() {
        for percent_bad in [10, 50, 90] {
            let mut streak = Streak::default();
            let mut false_alarms = 0;
            for number in 0..10_000 {
                if messages::hash(number) % 100 < percent_bad {
                    streak.record_failure(
                        &task("bad"),
                        &ExitStatus::Exit(1).into(),
                        Duration::ZERO,
                    );
                } else {
                    false_alarms += u32::from(streak.is_suspicious(0));
                    streak.record_success();
                }
            }
            assert!(false_alarms <= 5, "{false_alarms} at {percent_bad} %");
            for _ in 0..100 {
                streak.record_success();
            }
            assert_eq!(streak.allowance(), 0);
        }
    }
}
