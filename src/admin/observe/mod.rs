//! Finds out what a queue and its workers are doing, for `status` and `wait`.

mod count;
mod delays;
mod observer;
mod poll;
mod snapshot;
mod stats;

pub use count::Count;
pub use delays::DelayFinder;
pub use observer::{Observer, paused_workers, work_queue};
pub use poll::{Poller, repeat};
pub use snapshot::Snapshot;
pub use stats::StatsPoller;
