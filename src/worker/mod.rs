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
mod monitoring;
mod paused_mark;
mod publishing;
mod reporter;
mod session;
mod slots;

use self::core::{Ack, Input, Moment};
use crate::base::{ExitCode, Fault, Kind, quoted};
use crate::output::{Report, not_written};
pub use args::WorkerArgs;
use slots::{OutputPlan, Slots, TaskCommand};
use std::io::{self, Write as _};

/// Takes tasks and does them until it is told or set to stop.
pub fn run(args: &WorkerArgs, report: &mut Report) -> anyhow::Result<ExitCode> {
    let command = TaskCommand::find(args)?;
    if let (Some(command), Some(body)) = (&command, &args.dry_run) {
        return dry_run(command, body.as_encoded_bytes(), report);
    }
    let setup = &args::Setup::new(args, report)?;
    if args.admin.is_any() {
        return Ok(admin::run(setup, report)?);
    }
    match args.ack {
        Ack::After => {}
        Ack::Auto => report.warn(
            "--ack auto: the broker forgets a task as it sends it; when this worker is killed, \
             its tasks are lost",
        ),
        Ack::Never => report.warn(
            "--ack never: no task is acknowledged; all of them return when this worker ends, \
             and the broker's memory grows until then",
        ),
    }
    let (core, monitoring) = (&setup.core, monitoring::Monitoring::begin(setup, report)?);
    let slots = command.map(|command| {
        let for_clients = args.metrics.as_ref().map_or(0, |_| crate::http::OPEN_FILES);
        slots::make_room(core.slots, for_clients)?;
        let output = OutputPlan::new(core.slots, core.reads_lines, core.replies.clone(), report);
        Slots::start(core.slots, command, output, setup.outbox.clone())
    });
    let mut session = session::Session {
        setup,
        core: core::Worker::new(core.clone(), Moment::now()),
        slots: slots.transpose()?,
        pretended: std::collections::BTreeSet::new(),
        reporter: reporter::Reporter::new(setup, report),
        publishing: publishing::Publishing::default(),
        learnt: connection::Learnt::default(),
        monitoring,
        paused: None,
    };
    if let Some(why) = host::watch(args.host.clone(), setup.outbox.clone())? {
        session.happened(Input::Pause(why));
    }
    Ok(session.run()?)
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
