//! The work queue for the shell: `new_task` puts tasks on a durable queue, and `worker` runs them.
//!
//! **The promise.** A task that `new_task` reported as sent runs at least once, or ends in the
//! dead-letter queue with the reason.
//!
//! This library has what both commands use. It is offered to nobody else, and may change at any time.
//! What only `worker` uses is in `src/bin/worker`, whose `main.rs` has a map like this one.
//!
//! Data flows one way: arguments → tasks → publisher → broker, and broker → delivery → task →
//! command → outcome → acknowledgement. These are the modules in reading order. Each imports only
//! those below it.
//!
//! - [`new_task`]: reads tasks, publishes them, and prints their results. `worker run` sends with it too.
//! - [`barrier`]: lets `worker wait` separate the stages of a pipeline.
//! - [`history`]: writes the record of a job, which `--history` turns on.
//! - [`control`]: the stored cancellations and pauses.
//! - [`publisher`]: gets messages confirmed, for senders, workers and subcommands. `publisher::core` makes the
//!   decisions, without I/O; `publisher::driver` carries them out.
//! - [`cli`]: the options that both commands share, their help, and the process's entry point.
//! - [`queues`]: names and declares the work queue. `queues::auxiliary` lists all other objects in
//!   the broker.
//! - [`task`]: a task's body, properties and headers.
//! - [`amqp`]: wraps the client library, which no other module uses.
//! - [`output`]: text, JSON events and progress bars.
//! - [`base`]: faults, exit codes, broker URLs, signals, threads, text and time.

pub mod amqp;
pub mod barrier;
pub mod base;
pub mod cli;
pub mod control;
pub mod history;
pub mod new_task;
pub mod output;
pub mod publisher;
pub mod queues;
pub mod task;
