//! The processes of commands. Each command leads a Unix session of its own.
//!
//! - `spawn` starts a process, and `child` exchanges data with it;
//! - `control` lets any thread signal a slot's command, and `deadline` does so when time is up;
//! - `session` finds a command's processes, and `activity`, `input_wait` and `readiness` observe them;
//! - `script` ends the shells of a line after a failure in a pipe;
//! - `writers` finds the processes that still write after a command has exited, and `stopped` holds them still;
//! - `watchdog` terminates them if the worker dies, and lets `witness` detect a signal that was sent to all processes.

pub(crate) mod activity;
pub(crate) mod child;
pub(crate) mod control;
pub(crate) mod deadline;
pub(crate) mod input_wait;
pub(crate) mod readiness;
pub(crate) mod script;
pub(crate) mod session;
pub(crate) mod spawn;
pub(crate) mod stopped;
pub(crate) mod suspension;
pub(crate) mod watchdog;
pub(crate) mod witness;
pub(crate) mod writers;

#[cfg(test)]
mod tests;
