//! What is stored about a job.
//!
//! - `broker` chooses the broker, and its `store` keeps a `record` and a [`ledger`] per job. Only a
//!   `transition` changes a record.
//! - A record has each `word` of the command, what that `needs`, and the `source` of the list, from which the
//!   `whole_line` is written again.
//! - A `lock` with its `heartbeat` keeps two calls from running one job, and a `line_lock` from starting it.
//! - `counts` follow from the ledger, to which `other_workers` adds the outcomes in the history.
//!   `line_jobs` combines the ledgers of the jobs that have one line.
//! - `outputs` gives each file of `--output` one input, and `restarts` finds the inputs that were started again.
//! - `choice` finds the job of `--resume`, and `lookup` that of `--job`. A job belongs to a `place`, and
//!   `relocation` follows a moved directory. `directory` moves a call there.
//! - `destination` remembers where the output has gone, and `next_step` says how a stopped job goes on.
//!   A job that is done may have `stale` tasks.
//! - `list` prints the jobs. `prune` deletes old ones that are done, and `delete` those that the user asks for.
//!   `crowding` warns of the jobs that pile up.

pub(super) mod broker;
pub(super) mod choice;
pub(super) mod counts;
pub(super) mod crowding;
pub(super) mod delete;
pub(super) mod destination;
pub(super) mod directory;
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
