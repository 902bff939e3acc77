//! The work queue for the shell: `new_task` puts tasks on a durable queue, and `worker` runs them.
//!
//! **The promise.** A task that `new_task` reported as sent runs at least once, or ends in the
//! dead-letter queue with the reason.
//!
//! This library turns the options that both programs share, [`Common`](cli::Common), into a [`Connection`] and a
//! declared [`WorkQueue`]. A program that uses it accepts the same URLs, TLS options and queues as they do.
//!
//! # Example
//!
//! This program sends a task. It also depends on `clap` 4, with the feature `derive`.
//!
//! ```no_run
#![doc = include_str!("../tests/it/manual/library/example.rs")]
//! ```
//!
//! # Modules
//!
//! The work is done in `crates/`, which `docs/internals/architecture.md` describes. Each of these modules imports only
//! those below it.
//!
//! - [`new_task`]: the options for sending tasks.
//! - [`cli`]: the options for the broker, the queue and the output, their help, and the process's entry point.

pub mod cli;
pub mod new_task;

pub use wq_amqp::connector::{Connector, RetryFor};
pub use wq_amqp::{Channel, Connection};
pub use wq_base::{Fault, Kind, interrupt_handle};
pub use wq_queue::queues::WorkQueue;
pub use wq_queue::task::{TaskOptions, Template};
