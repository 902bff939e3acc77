//! How far a job has got.
//!
//! - `figures` computes the job's state and counts from its ledger.
//! - `other_workers` and `other_jobs` add the outcomes that the ledger lacks: those in the broker's history, and those
//!   of jobs with the same command line.
//! - `added_workers` holds what the workers of `worker --job` record for the run.
//! - `arrivals` checks that the output files of remote hosts are on this machine.
//! - `made_files` notes when the output files were made.
//! - `restarts` finds the inputs that were started again.

pub mod added_workers;
pub mod arrivals;
pub mod figures;
pub mod made_files;
pub mod other_jobs;
pub mod other_workers;
pub mod restarts;
