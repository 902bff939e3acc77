//! Requests to the workers of a queue, and their replies.

mod status;

pub use status::{RunningTask, WorkerState, WorkerStatus};
