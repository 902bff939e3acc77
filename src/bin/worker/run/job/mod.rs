//! The stored state of jobs, and the operations that find, list and delete jobs.
//!
//! - `broker` chooses the broker, and its `store` keeps a `record` and a [`ledger`] per job. Only a
//!   `transition` changes a record.
//! - A record holds each `word` of the command, what the command `needs` from the environment, and the `source` of the
//!   list. `whole_line` rebuilds the command line from the record.
//! - A `lock` with its `heartbeat` keeps two calls from running the same job. A `line_lock` keeps them from both
//!   starting it.
//! - `figures` follow from the ledger, to which `other_workers` adds the outcomes in the history.
//!   `line_jobs` combines the ledgers of the jobs that have one line.
//! - `outputs` assigns each file of `--output` to one input, and `restarts` finds the inputs that were started again.
//! - `choice` finds the job for `--resume`, and `lookup` finds the job for `--job`. A job belongs to a `place`, its
//!   working directory. `relocation` records that this directory has moved, and `directory` restarts a call in it.
//! - `destination` records where the output was written, and `next_step` says how to continue a stopped job. A job that
//!   is done may have `stale` tasks.
//! - `list` prints the jobs. `prune` deletes old jobs that are done, and `delete` deletes the jobs that the user
//!   selects. `crowding` warns when jobs accumulate.

pub(super) mod broker;
pub(super) mod choice;
pub(super) mod crowding;
pub(super) mod delete;
pub(super) mod destination;
pub(super) mod directory;
pub(super) mod figures;
mod heartbeat;
pub mod ledger;
pub(super) mod line_jobs;
pub(super) mod line_lock;
pub(super) mod list;
mod lock;
pub(super) mod lookup;
pub(super) mod needs;
pub(super) mod next_step;
pub(super) mod other_workers;
pub(super) mod outputs;
pub(super) mod place;
pub(super) mod prune;
pub(super) mod record;
pub(super) mod relocation;
pub(super) mod restarts;
pub(super) mod source;
pub(super) mod stale;
pub(super) mod store;
pub(super) mod transition;
pub(super) mod whole_line;
pub(super) mod word;
