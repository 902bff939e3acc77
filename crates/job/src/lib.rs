//! The stored state of the jobs of `worker run`, and the operations that find, list and delete jobs.
//!
//! This crate runs no job. It keeps options as the words that were typed, and leaves their parsing to the program.
//! Start reading at [`record`], then [`store`].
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
//! - `broker` finds the store of a broker, and writes the commands that messages suggest.
//! - `lookup` finds the job that a call means, and `directory` takes the call to that job's working directory.
//! - `progress` works out how far a job has got, and `next_step` says how to continue it.
//! - `power_cut` repairs a job's output file after its machine went down.
//! - `input_check` checks the inputs whose files a host asks for.
//! - `whole_line` rebuilds the command line that continues a job with its list.
//! - `shown_command` keeps a job's command out of logs.
//! - `overview` prints the table of `worker jobs`, and `cleanup` deletes jobs.

pub mod broker;
pub mod cleanup;
pub mod destination;
pub mod directory;
pub mod input_check;
pub mod lookup;
pub mod next_step;
pub mod outputs;
pub mod overview;
pub mod power_cut;
pub mod progress;
pub mod record;
pub mod shown_command;
pub mod store;
mod whole_line;
