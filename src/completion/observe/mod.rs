//! Finds out what a queue and its workers are doing, for `status` and `wait`.

mod count;
mod delays;
mod observer;
mod poll;
mod readers;
mod snapshot;

pub use count::Count;
pub use delays::{DelayFinder, DelayQueues};
pub use observer::{JobQueues, Observer, REPLY_TIMEOUT, paused_workers, work_queue};
pub use poll::Poller;
pub use readers::readers;
pub use snapshot::{QueueStats, Snapshot};
