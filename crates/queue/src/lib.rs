//! What senders and workers must agree on: tasks, the queues that hold them, and confirmed publishing.
//!
//! This crate knows neither how a list is parsed nor how a task is run. Start reading at [`task`], and go upwards. Each
//! module imports only those below it.
//!
//! - [`sender_pipe`]: tells `worker wait` whether it feeds a sender of its queue.
//! - [`history`]: writes the record of a job, which `--history` turns on.
//! - [`control`]: the stored cancellations and pauses.
//! - [`publisher`]: gets messages confirmed, for senders, workers and subcommands. `publisher::core` makes the
//!   decisions, without I/O; `publisher::driver` carries them out.
//! - [`queues`]: names and declares the work queue. `queues::auxiliary` lists all other objects in the broker.
//! - [`task`]: a task's body, properties and headers.

pub mod control;
pub mod history;
pub mod publisher;
pub mod queues;
pub mod sender_pipe;
pub mod task;
