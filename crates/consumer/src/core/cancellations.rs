//! The cancellations that this worker has read, and which tasks they match.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, UNIX_EPOCH};
use wq_queue::queues::{Cancellation, Cancelled};
use wq_queue::task::{Task, headers};

/// When each ID, batch and body was last cancelled, in seconds since 1970.
#[derive(Debug, Default)]
pub(super) struct CancelledTasks {
    ids: HashMap<String, u64>,
    batches: HashMap<String, u64>,
    bodies: HashMap<Vec<u8>, u64>,
    /// The length of the longest cancelled body. Longer bodies cannot match, so they are not hashed.
    longest_body: usize,
}

impl CancelledTasks {
    pub(super) fn add(&mut self, Cancellation { at, tasks }: Cancellation) {
        match tasks {
            Cancelled::Ids(ids) => keep_latest(&mut self.ids, ids, at),
            Cancelled::Batch(batch) => keep_latest(&mut self.batches, vec![batch], at),
            Cancelled::Bodies(bodies) => {
                self.longest_body = bodies
                    .iter()
                    .map(Vec::len)
                    .fold(self.longest_body, usize::max);
                keep_latest(&mut self.bodies, bodies, at);
            }
        }
    }

    /// Whether a user has cancelled `task`. A cancellation does not apply to a task that was sent or replayed after it.
    pub(super) fn has(&self, task: &Task) -> bool {
        let latest = self
            .by_id(task)
            .max(self.by_batch(task))
            .max(self.by_body(task));
        latest.is_some_and(|at| at >= headers::sent_since(task))
    }

    fn by_id(&self, task: &Task) -> Option<u64> {
        let at = *self.ids.get(task.id())?;

        // A cancellation by ID normally applies whatever the task's timestamp, since generated IDs are unique and the
        // hosts' clocks may disagree. But if the timestamp is later than the time encoded in the ID, the ID was reused
        // with `--id`. The cancellation then applies only if the task was sent before it.
        let timestamp = task.timestamp_in_seconds().unwrap_or(0);
        let is_reused = task.sent_at() < UNIX_EPOCH.checked_add(Duration::from_secs(timestamp));
        if is_reused && timestamp > at {
            return None;
        }
        Some(at)
    }

    fn by_batch(&self, task: &Task) -> Option<u64> {
        if self.batches.is_empty() {
            return None;
        }
        self.batches.get(task.batch()?).copied()
    }

    /// Returns when the body of `task` was last cancelled, if the task had been sent by then. A task without a
    /// timestamp never matches, since it may have been sent afterwards.
    fn by_body(&self, task: &Task) -> Option<u64> {
        if task.item().len() > self.longest_body {
            return None;
        }

        let spellings = [&task.body[..], task.item()].map(|body| self.bodies.get(body));
        let at = *spellings.into_iter().flatten().max()?;
        if task.timestamp_in_seconds()? > at {
            return None;
        }
        Some(at)
    }
}

fn keep_latest<K: Eq + Hash>(times: &mut HashMap<K, u64>, keys: Vec<K>, at: u64) {
    for key in keys {
        let latest = times.entry(key).or_default();
        *latest = at.max(*latest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_amqp::Properties;

    /// The UUID v7 example of RFC 9562, and its timestamp in seconds.
    const ID: &str = "017f22e2-79b0-7cc3-98c4-dc0c0c07398f";
    const CREATED: u64 = 1_645_557_742;

    fn matches(tasks: Cancelled, at: u64, timestamp: Option<u64>) -> bool {
        let mut cancelled = CancelledTasks::default();
        cancelled.add(Cancellation { at, tasks });
        let mut properties = Properties::persistent().with_id(ID.to_owned());
        if let Some(timestamp) = timestamp {
            properties = properties.with_timestamp(timestamp);
        }
        cancelled.has(&Task {
            body: "a.mov".into(),
            properties,
        })
    }

    #[test]
    fn a_generated_id_matches_despite_clock_skew_but_not_when_reused() {
        let id = || Cancelled::Ids(vec![ID.to_owned()]);
        assert!(matches(id(), CREATED - 100, Some(CREATED)));
        assert!(matches(id(), CREATED, None));
        assert!(!matches(id(), CREATED, Some(CREATED + 1)));
    }

    #[test]
    fn a_timestamp_may_have_a_smaller_unit() {
        for per_second in [1000, 1_000_000, 1_000_000_000] {
            let timestamp = Some(CREATED * per_second + 999);
            for tasks in [
                Cancelled::Ids(vec![ID.to_owned()]),
                Cancelled::Bodies(vec![b"a.mov".to_vec()]),
            ] {
                assert!(matches(tasks.clone(), CREATED, timestamp));
                assert!(!matches(tasks, CREATED - 1, timestamp));
            }
        }
    }

    #[test]
    fn a_body_matches_only_tasks_known_to_be_older() {
        let body = || Cancelled::Bodies(vec![b"a.mov".to_vec()]);
        assert!(matches(body(), CREATED, Some(CREATED)));
        assert!(!matches(body(), CREATED - 1, Some(CREATED)));
        assert!(!matches(body(), CREATED, None));
    }
}
