//! Keeps jobs from accumulating.
//!
//! - `prune` deletes old jobs that have succeeded. It keeps the ledgers that `--resume` has used until they are
//!   `superseded`.
//! - `delete` deletes the jobs that the user selects.
//! - `crowding` asks the user to delete the other old jobs.

pub mod crowding;
pub mod delete;
pub mod prune;
mod superseded;

/// How much of a job is deleted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Extent {
    /// The job's record and ledger stay.
    Queues,
    WholeJob,
}
