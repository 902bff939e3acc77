//! The worker's side of [`wq_queue::control`]: it answers requests, and obeys cancellations and pauses.
//!
//! [`core`] makes the decisions on the main thread, without I/O. `threads` executes its commands with
//! three threads: `listener` receives requests, `responder` sends replies, and `follower` reads the
//! stream. All of this is optional: without permission, or at a broker limit, tasks still run.

pub mod core;
mod duties;
mod follower;
mod listener;
mod responder;
mod threads;
mod topology;

use std::sync::Arc;
pub(super) use threads::Threads;

/// A callback with which a control thread sends a notice to the event loop.
type Notify = Arc<dyn Fn(core::Notice) + Send + Sync>;
