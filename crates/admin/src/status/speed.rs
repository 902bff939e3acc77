//! Finds the workers that are much slower than the rest.

use wq_observer::observe::Snapshot;
use wq_observer::requests::{WorkerState, WorkerStatus};

/// A worker is slow if its speed is at most this fraction of the median speed.
const SLOW_SHARE: f64 = 0.6;

/// The minimum number of tasks that a worker would have done at the median speed in the measured period, for it to be
/// judged slow. With fewer tasks, a single long task would make the worker look slow.
const MIN_EXPECTED_TASKS: f64 = 8.0;

/// The median speed of the busy workers, in tasks per slot and millisecond.
#[derive(Clone, Copy)]
pub(crate) struct TypicalSpeed(f64);

impl TypicalSpeed {
    /// Returns the median speed of the workers in `snapshot`. Returns `None` if no task is waiting, because slots may
    /// then be idle and speeds cannot be compared.
    pub(crate) fn of(snapshot: &Snapshot) -> Option<Self> {
        if snapshot.waiting().minimum() == 0 {
            return None;
        }

        let workers = snapshot.workers.iter();
        let speeds =
            workers.filter_map(|worker| Some(worker.recent_done as f64 / slot_ms(worker)?));
        let mut speeds: Vec<f64> = speeds.collect();
        speeds.sort_by(f64::total_cmp);
        speeds.get(speeds.len() / 2).copied().map(Self)
    }

    /// Returns the speed of `worker` as a fraction of the median speed, or `None` unless the worker is slow.
    pub(crate) fn share_if_slow(self, worker: &WorkerStatus) -> Option<f64> {
        let expected = self.0 * slot_ms(worker)?;
        let share = worker.recent_done as f64 / expected;
        let is_slow = expected >= MIN_EXPECTED_TASKS && share <= SLOW_SHARE;
        if is_slow { Some(share) } else { None }
    }
}

/// Returns the slot time in which the worker did its `recent_done` tasks: `recent_ms` times its
/// number of slots. Returns `None` unless the worker is active and running tasks.
fn slot_ms(worker: &WorkerStatus) -> Option<f64> {
    let is_working = worker.state == WorkerState::Active && worker.running > 0;
    let time = worker.recent_ms as f64 * worker.slots as f64;
    if is_working && time > 0.0 {
        Some(time)
    } else {
        None
    }
}
