//! What `worker` does.
//!
//! [`core`] decides. Around it:
//!
//! - `session` is the main loop, `connection` its connection and consumer;
//! - `slots` runs the commands;
//! - `publishing` hands retries, dead letters and results to the publisher;
//! - `reporter` prints what happens, `monitoring` tells Prometheus, probes and systemd;
//! - `cancelled` hears of tasks that users have cancelled;
//! - `host` looks whether there is room for more tasks, `paused_mark` tells others that there is none.
//!
//! `admin` is what a worker does without working. `args` is its command line, and what follows from it.

mod admin;
mod args;
mod cancelled;
mod connection;
pub mod core;
mod host;
mod inbox;
mod monitoring;
mod paused_mark;
mod publishing;
mod reporter;
mod session;
mod setup;
mod slots;
mod startup;

use crate::base::{EndsAt, ExitCode, Fault, Kind, on_signal, quoted};
use crate::output::{Report, not_written};
pub use args::WorkerArgs;
use slots::TaskCommand;
use std::io::{self, Write as _};

/// Takes tasks and does them until it is told or set to stop.
pub fn run(args: &WorkerArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    let command = args.command.find(&args.common)?;
    if let (Some(command), Some(body)) = (&command, &args.command.dry_run) {
        return dry_run(command, body.as_encoded_bytes(), report);
    }
    if let Some(action) = args.admin_action() {
        let interrupt = on_signal(EndsAt::FIRST, || {})?;
        let config = args.admin_config(&action, format!("worker {}", report.who()), interrupt)?;
        return Ok(admin::run(action, &config, report)?);
    }
    startup::run(args, command, report)
}

/// Prints what would run for a list's first task, with this body, as a line for a shell.
fn dry_run(command: &TaskCommand, body: &[u8], report: &Report) -> anyhow::Result<ExitCode> {
    let words = command.words(body, Some(1));
    let words = words.map_err(|why| Fault::new(Kind::Other, why))?;
    let words: Vec<String> = words.iter().map(|word| quoted(word.to_bytes())).collect();
    if command.reads_body() {
        report.note("the task's body is on its stdin");
    }
    writeln!(io::stdout(), "{}", words.join(" ")).map_err(|error| not_written(&error))?;
    Ok(ExitCode::DONE)
}
