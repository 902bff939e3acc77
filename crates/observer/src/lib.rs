//! Finds out what a queue and its workers are doing, and whether a job is finished.
//!
//! This crate never takes a task, and knows the workers only by their replies. Start reading at [`observe`].
//! Each module imports only those below it.
//!
//! - [`completion`]: finds out whether a job is finished, for `wait` and `--until-done`. `completion::core` makes the
//!   decisions, without I/O; `completion::driver` carries them out.
//! - [`observe`]: takes snapshots of a job's queues, workers and senders, and reads its history.
//! - [`requests`]: the requests to running workers, and their replies.

pub mod completion;
pub mod observe;
pub mod requests;
