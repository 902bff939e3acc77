//! The tutorial's worker: consumes tasks, has them run, and then acknowledges, retries or dead-letters them.
//!
//! This crate knows nothing of the command line, the subcommands or ssh. Start reading at `startup`, which takes a
//! [`Config`], checks the `thread_room`, and runs the `event_loop`. The loop owns these components:
//!
//! - [`core`] makes all decisions about tasks, without I/O.
//! - `connection` consumes and acknowledges; `reconnect` reopens the connection.
//! - `executor` does the tasks, in [`wq_slots`] or in the `simulator`.
//! - `publishing` sends retries, dead letters and results.
//! - `outcomes` hands the result of each task to `worker run`, if that has started the worker.
//! - [`fleet`] answers control requests, and reads cancellations and pauses.
//! - `host`, `peers` and `rate_limit` help decide whether a task may start.
//! - `watcher` finds out when the whole job is finished.
//! - `reporter` and `monitoring` render events and `counters`; `recorder` writes the history.
//!
//! Components reach the event loop through its `inbox`. The one exception is the ready queue of the
//! slots, from which the loop collects the tasks that slots have finished and started by themselves.

mod config;
mod connection;
pub mod core;
mod counters;
mod event_loop;
mod executor;
pub mod fleet;
mod host;
mod inbox;
mod monitoring;
mod outcomes;
mod peers;
mod publishing;
mod rate_limit;
mod reconnect;
mod recorder;
mod reporter;
mod role;
mod simulator;
mod startup;
mod thread_room;
mod watcher;

pub use config::{Config, forgotten_command};
pub use host::{HostLimits, MinMemory, concurrency, max_load, min_memory};
pub use monitoring::ListenAddress;
pub use role::Role;
pub use startup::Consumer;
pub use thread_room::warn_of_few_threads;
