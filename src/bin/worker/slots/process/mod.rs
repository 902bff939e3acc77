//! The processes of commands. Each command leads a Unix session of its own.
//!
//! - `spawn` starts a process, and `child` exchanges data with it;
//! - `control` lets any thread signal a slot's command, and `deadline` does so when time is up;
//! - `session` finds a command's processes, and `activity`, `input_wait` and `readiness` observe them;
//! - `watchdog` terminates them if the worker dies, and lets `witness` detect a signal that was sent to all processes.

pub mod activity;
pub mod child;
pub mod control;
pub mod deadline;
pub mod input_wait;
pub mod readiness;
pub mod session;
pub mod spawn;
pub mod suspension;
pub mod watchdog;
pub mod witness;

#[cfg(test)]
mod tests;
