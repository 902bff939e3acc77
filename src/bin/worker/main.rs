//! `worker`: takes tasks from a durable queue and does them.
//!
//! These are the program's own modules in reading order. Each imports only those below it, and the library.
//!
//! - [`entry`]: the command line, which chooses one of the modules below.
//! - [`run`]: `worker run`, which composes a sender, workers and a broker into a whole job. `run::job::ledger`
//!   decides what is printed, and when the job has ended.
//! - [`consume`]: starts the workers that a command line asks for.
//! - [`consumer`]: consumes tasks and runs them. `consumer::core` makes the decisions, without I/O;
//!   `consumer::event_loop` carries them out; `consumer::fleet` receives pauses, cancellations and requests.
//! - [`slots`]: runs the commands, and collects what they write.
//! - [`ssh`]: runs workers on other hosts, for `-S`.
//! - [`transfer`]: carries files to the hosts and back, for `--transfer`.
//! - [`output_file`]: the files of `--output`. `output_file::rules` decides what is made and what is deleted.
//! - [`template`]: placeholders and shell lines, without I/O.
//! - [`broker`]: starts a private RabbitMQ, for `worker broker` and `worker run`.
//! - [`helper`]: runs this executable in another role, for `run`, `ssh` and `broker`.
//! - [`login`]: checks whether a broker accepts a login, for `ssh` and `broker`.
//! - [`admin`]: the subcommands, such as `status`, `wait`, `pause` and `dead`.
//! - [`completion`]: finds out whether a job is finished, for `wait` and `--until-done`.
//!   `completion::core` makes the decisions, without I/O; `completion::driver` carries them out.
//! - [`observe`]: takes snapshots of a job's queues, workers and senders, and reads its history.
//! - [`requests`]: the requests to running workers, and their replies.
//! - [`sink`]: the interface through which workers hand their outcomes to `worker run`.
//! - [`stderr`]: finds the line of a command's stderr that explains a failure.
//! - [`disk`]: describes a disk, and waits for room on a full disk.
//! - [`job_control`]: handles Ctrl+Z, and knows whether Ctrl+C reaches this process.
//! - [`terms`]: the words that differ between messages about a queue and messages about a job.
//! - [`number_map`]: a compact map from numbers to small values.

mod admin;
mod broker;
mod completion;
mod consume;
mod consumer;
mod disk;
mod entry;
mod helper;
mod job_control;
mod login;
mod number_map;
mod observe;
mod output_file;
mod requests;
mod run;
mod sink;
mod slots;
mod ssh;
mod stderr;
mod template;
mod terms;
mod transfer;

#[cfg(test)]
#[path = "../../base/fuzz.rs"]
mod fuzz;

#[cfg(all(test, feature = "simulation"))]
#[path = "../../../tests/sim/mod.rs"]
mod sim;

use std::process::ExitCode;
use work_queue::cli;

fn main() -> ExitCode {
    slots::run_if_watchdog()
        .or_else(entry::run_if_helper)
        .or_else(entry::run_if_new_task)
        .unwrap_or_else(|| cli::main(entry::run))
}
