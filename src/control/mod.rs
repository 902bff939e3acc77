//! Observing and steering the workers of a queue, over AMQP alone.
//!
//! - [`Client`] broadcasts a [`Request`] to the running workers and collects each [`Reply`].
//! - [`stream`] stores what must also reach workers that start later: cancellations and pauses.

mod broadcast;
mod client;
mod headcount;
mod message;
mod status;
pub mod stream;
mod timeouts;

pub use client::{Client, Survey};
pub use headcount::LostNode;
pub use message::{MAX_TARGETS, Reply, Request, Target, TerminatedTask};
pub use status::{
    ConnectionReport, FailedAttempt, InterruptionReport, RunningTask, WorkerState, WorkerStatus,
};
pub use timeouts::{Awaited, Distance};
