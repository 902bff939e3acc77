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
pub use headcount::LostNode;
pub use message::{MAX_TARGETS, Reply, Target, TerminatedTask, WorkerRequest};
pub use status::{
    ConnectionReport, FailedAttempt, InterruptionReport, RunningTask, WorkerState, WorkerStatus,
};
#[cfg(all(test, feature = "simulation"))]
pub use timeouts::Awaited;
pub use timeouts::Distance;
