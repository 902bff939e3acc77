//! `worker`: takes tasks from a durable queue and does them.
//!
//! The program parses its command line, and puts the parts in `crates/` together. It also holds the logic of `worker run`:
//! which job a line continues, which inputs run, and what the summary says. Each module imports only those below it.
//!
//! - [`entry`]: the command line, which chooses one of the modules below.
//! - [`run`]: `worker run`, which steers a sender, workers, a broker and a ledger through a whole job.
//! - [`consume`]: starts a worker in this process, or workers on the hosts of `-S`.

#![allow(unreachable_pub, reason = "a program exports nothing")]

mod consume;
mod entry;
mod run;

use std::process::ExitCode;
use work_queue::cli;

fn main() -> ExitCode {
    wq_slots::run_if_watchdog()
        .or_else(entry::run_if_helper)
        .or_else(entry::run_if_new_task)
        .unwrap_or_else(|| cli::main(entry::run))
}
