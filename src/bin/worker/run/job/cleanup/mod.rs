//! Keeps jobs from accumulating.
//!
//! - `prune` deletes old jobs that have succeeded.
//! - `delete` deletes the jobs that the user selects.
//! - `crowding` asks the user to delete the other old jobs.

pub mod crowding;
pub mod delete;
pub mod prune;
