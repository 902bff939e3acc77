//! Finds the workers that are much slower than the rest.

use crate::observe::Snapshot;
use crate::requests::{WorkerState, WorkerStatus};

/// A worker is slow at this share of the median speed.
const SLOW_SHARE: f64 = 0.6;

/// A worker is judged once a typical one would have done this many tasks in its place. With fewer,
/// one long task would make it look slow.
const MIN_EXPECTED_TASKS: f64 = 8.0;

/// The median number of tasks that a working slot does per millisecond.
#[derive(Clone, Copy)]
pub struct TypicalSpeed(f64);

impl TypicalSpeed {
    /// Speeds can be compared only while tasks are waiting, so that no slot is idle.
    pub fn of(snapshot: &Snapshot) -> Option<Self> {
        let workers = snapshot
            .workers
            .iter()
            .filter(|_| snapshot.waiting().minimum() > 0);
        let speeds =
            workers.filter_map(|worker| Some(worker.recent_done as f64 / slot_ms(worker)?));
        let mut speeds: Vec<f64> = speeds.collect();
        speeds.sort_by(f64::total_cmp);
        speeds.get(speeds.len() / 2).copied().map(Self)
    }

    /// The speed of `worker` as a share of this one, if it is slow.
    pub fn share_if_slow(self, worker: &WorkerStatus) -> Option<f64> {
        let expected = self.0 * slot_ms(worker)?;
        let share = worker.recent_done as f64 / expected;
        (expected >= MIN_EXPECTED_TASKS && share <= SLOW_SHARE).then_some(share)
    }
}

/// The time that the slots of a working worker have had for its recent tasks.
fn slot_ms(worker: &WorkerStatus) -> Option<f64> {
    let is_working = worker.state == WorkerState::Active && worker.running > 0;
    let time = worker.recent_ms as f64 * worker.slots as f64;
    (is_working && time > 0.0).then_some(time)
}
