//! The work queue for the shell: `new_task` puts tasks on a durable queue, and `worker` runs them.
//!
//! **The promise.** A task that `new_task` reported as sent runs at least once, or ends in the
//! dead-letter queue with the reason.
//!
//! This library has the options that both programs share, and turns them into a connection. The work is done in
//! `crates/`, which `docs/internals/architecture.md` describes. Each of these modules imports only those below it.
//!
//! - [`new_task`]: the options for sending tasks.
//! - [`cli`]: the options for the broker, the queue and the output, their help, and the process's entry point.
//!
//! The re-exports keep the library's released paths valid. The two programs use the crates directly.

pub mod cli;
pub mod new_task;

pub use wq_amqp as amqp;
pub use wq_base as base;
pub use wq_base::output;
pub use wq_queue::{control, publisher, queues, task};

/// The record of a job, which `--history` turns on.
pub mod history {
    pub use wq_base::now_ms;
    pub use wq_queue::barrier::{
        announce_barrier, announce_start, fed_pipe, feeds_starting_sender, has_barrier, pipe_name,
    };
    pub use wq_queue::history::*;
}
