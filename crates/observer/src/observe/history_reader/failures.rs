//! The latest failed attempts, of one worker or of a whole history.

use crate::requests::FailedAttempt;

/// The latest failure of each of the last few tasks that failed, latest first. Each is paired with its time in
/// milliseconds since 1970.
#[derive(Clone, Default)]
pub struct LatestFailures(Vec<(u64, FailedAttempt)>);

impl LatestFailures {
    /// Adds a failure that happened `failure.age_ms` before the time `at_ms`.
    pub fn add(&mut self, failure: FailedAttempt, at_ms: u64) {
        let at_ms = at_ms.saturating_sub(failure.age_ms);
        let is_same = |other: &FailedAttempt| other.id == failure.id && other.body == failure.body;
        if self
            .0
            .iter()
            .any(|(at, other)| *at > at_ms && is_same(other))
        {
            return;
        }

        self.0.retain(|(_, other)| !is_same(other));
        let position = self.0.partition_point(|(at, _)| *at > at_ms);
        self.0.insert(position, (at_ms, failure));
        self.0.truncate(FailedAttempt::MAX_LISTED);
    }

    /// Returns the failures, with their ages at `now_ms`.
    pub fn list(&self, now_ms: u64) -> Vec<FailedAttempt> {
        let aged = self.0.iter().map(|(at_ms, failure)| FailedAttempt {
            age_ms: now_ms.saturating_sub(*at_ms),
            ..failure.clone()
        });
        aged.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_task_is_listed_once_in_whatever_order_its_failures_arrive() {
        let mut latest = LatestFailures::default();
        for (task, at_ms) in [
            (1, 90),
            (1, 10),
            (2, 20),
            (3, 30),
            (4, 40),
            (5, 50),
            (6, 60),
            (3, 70),
        ] {
            let failure = FailedAttempt {
                id: task.to_string(),
                ..FailedAttempt::default()
            };
            latest.add(failure, at_ms);
        }
        let listed = latest.list(100).into_iter();
        let listed: Vec<_> = listed
            .map(|failure| format!("{} {}", failure.id, failure.age_ms))
            .collect();
        assert_eq!(listed, ["1 10", "3 30", "6 40", "5 50", "4 60"]);
    }
}
