//! Finds out what a queue and its workers are doing, for `status`, `wait` and `--until-done`.
//!
//! `observer` asks all workers for their status (a *survey*), and combines the replies with the queue counts from
//! `counter` into a `snapshot`.

mod count;
mod counter;
mod delay_index;
mod delay_queues;
mod delays;
pub mod history_reader;
mod hold;
mod leftovers;
mod observation;
mod observer;
mod pause;
mod plan;
mod poll;
mod presence;
mod readers;
mod snapshot;

pub use count::Count;
pub use counter::{JobQueues, paused_workers, work_queue};
pub(crate) use delay_index::{HOLD_NOTICE, MARKER_PREFIX};
pub(crate) use delay_queues::DelayQueues;
pub use delays::DelayFinder;
pub use hold::{HOLD_REASON, HOLD_TIME, describe_hold, hold_time};
pub use leftovers::Leftovers;
pub(crate) use observation::Observation;
pub use observer::Observer;
pub(crate) use observer::REPLY_TIMEOUT;
pub(crate) use plan::Plan;
pub use plan::Workers;
pub use poll::{Disruption, Poller};
pub use presence::Scope;
pub use readers::readers;
pub(crate) use snapshot::PauseState;
pub use snapshot::{QueueStats, Senders, Snapshot};
