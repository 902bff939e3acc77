//! The stored state of jobs, and the operations that find, list and delete jobs.
//!
//! What is stored:
//!
//! - `store`: the directory of a broker's jobs, and the lock of each job.
//! - `record`: a job's command, options and state.
//! - [`wq_ledger`]: the outcome of each input.
//! - `outputs`: which input owns each file of `--output`.
//! - `destination`: where the job's stdout went.
//!
//! What is done with it:
//!
//! - `broker` chooses the broker, and with it the store.
//! - `lookup` finds the job that a call means, and `directory` takes the call to that job's working directory.
//! - `progress` works out how far a job has got, and `next_step` says how to continue it.
//! - `power_cut` repairs a job's output file after its machine went down.
//! - `listing` checks the inputs whose files a host asks for.
//! - `whole_line` rebuilds the command line that continues a job with its list.
//! - `list` prints the jobs, and `cleanup` deletes them.

pub(super) mod broker;
pub(super) mod cleanup;
pub(super) mod destination;
pub(super) mod directory;
pub(super) mod list;
pub(super) mod listing;
pub(super) mod lookup;
pub(super) mod next_step;
pub(super) mod outputs;
pub(super) mod power_cut;
pub(super) mod progress;
pub(super) mod record;
pub(super) mod store;
mod whole_line;
