//! Requests to the running workers of a queue, over AMQP alone.
//!
//! [`Client`] broadcasts a [`WorkerRequest`] and collects each [`Reply`].

mod broadcast;
mod client;
mod headcount;
mod message;
mod status;
mod timeouts;

pub use client::{Client, Survey};
pub(crate) use headcount::LostNode;
pub use message::{MAX_TARGETS, Reply, Target, TerminatedTask, WorkerRequest};
pub(crate) use status::{ConnectionReport, InterruptionReport};
pub use status::{FailedAttempt, RunningTask, WorkerState, WorkerStatus};
pub use timeouts::{Awaited, Distance};
