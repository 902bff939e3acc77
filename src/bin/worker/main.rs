//! `worker`: takes tasks from a durable queue and does them.
//!
//! These are the program's own modules in reading order. Each imports only those below it, and the library.
//!
//! - [`entry`]: the command line, which chooses one of the modules below.
//! - [`run`]: `worker run`, which composes a sender, workers and a broker into a whole job. `run::ledger`
//!   decides what is printed, and when the job has ended.
//! - [`worker`]: consumes tasks and runs them. `worker::core` makes the decisions, without I/O;
//!   `worker::event_loop` carries them out; `worker::slots` run the commands; `worker::fleet`
//!   receives pauses, cancellations and requests.
//! - [`launch`]: starts a private RabbitMQ for `worker broker`, and workers over ssh for `worker -S`.
//! - [`admin`]: the subcommands, such as `status`, `wait`, `pause` and `dead`.
//! - [`completion`]: finds out whether a job is finished, for `wait` and `--until-done`.
//!   `completion::core` makes the decisions, without I/O; `completion::driver` carries them out.
//! - [`observe`]: takes snapshots of a job's queues, workers and senders.

mod admin;
mod completion;
mod entry;
mod launch;
mod observe;
mod run;
mod worker;

#[cfg(test)]
#[path = "../../base/fuzz.rs"]
mod fuzz;

#[cfg(all(test, feature = "simulation"))]
#[path = "../../../tests/sim/mod.rs"]
mod sim;

use std::process::ExitCode;
use work_queue::cli;

fn main() -> ExitCode {
    worker::run_if_watchdog()
        .or_else(launch::run_if_helper)
        .or_else(entry::run_if_new_task)
        .unwrap_or_else(|| cli::main(entry::run))
}
