//! `worker`: takes tasks from a durable queue and does them.
//!
//! The program parses its command line, and puts the parts in `crates/` together. Each module imports only those below it.
//!
//! - [`entry`]: the command line, which chooses one of the modules below.
//! - [`run`]: `worker run`, which composes a sender, workers, a broker and a ledger into a whole job.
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
