//! What a worker shows and does without working. `--empty` and `--cancel` are here.

mod browse;
mod dead_letters;
mod status;

use super::setup::Setup;
use crate::amqp::{Connection, Declared};
use crate::base::{ExitCode, Fault, Kind, counted, interruptible, is_cancelled};
use crate::management::Address;
use crate::output::Report;
use crate::queues::{Cancelled, QueueName, inspect};
use crate::task::ShortString;
use clap::{Args, ValueHint};
use serde_json::json;
use std::io;

/// What to do instead of working.
#[derive(Args, Clone, Debug)]
pub struct AdminArgs {
    /// Show the numbers of waiting tasks and of workers, then exit
    #[arg(long, group = "administers")]
    pub(super) status: bool,

    /// With --status: renew it every second, with rates
    #[arg(long, requires = "status")]
    pub(super) watch: bool,

    /// With --status: also show unacknowledged tasks; ask RabbitMQ's management API at URL
    ///
    /// AMQP does not tell their number. URL begins with http:// or https://, and the port is mostly
    /// 15672. Without USER:PASSWORD@ it uses those of --url. The user needs RabbitMQ's tag
    /// management.
    #[arg(long, value_name = "URL", requires = "status", value_hint = ValueHint::Url)]
    pub(super) management: Option<String>,

    /// Cancel the tasks with these IDs, then exit; `-` reads IDs from stdin, one a line
    ///
    /// Workers end those that run, and acknowledge the others instead of beginning them: also tasks that are
    /// delayed, and workers that start later.
    #[arg(long, value_name = "ID", num_args = 1.., value_parser = task_id, group = "administers")]
    pub(super) cancel: Vec<String>,

    /// The same for all tasks of one `new_task`, by the BATCH that it has told
    #[arg(long, value_name = "BATCH", value_parser = batch, group = "administers")]
    pub(super) cancel_batch: Option<String>,

    /// Discard the tasks that wait in the work queue, then exit; needs --yes
    #[arg(long, group = "administers", group = "discards")]
    pub(super) empty: bool,

    /// List the dead letters and their reasons, then exit
    #[arg(long, group = "administers", group = "dead_letters")]
    pub(super) list_dead: bool,

    /// Send the dead letters to the work queue again, then exit
    #[arg(long, group = "administers", group = "dead_letters")]
    pub(super) replay_dead: bool,

    /// Discard the dead letters, then exit; needs --yes
    #[arg(long, groups = ["administers", "discards", "dead_letters"])]
    pub(super) drop_dead: bool,

    /// Confirm --empty or --drop-dead
    #[arg(long, requires = "discards")]
    pub(super) yes: bool,

    /// With --list-dead, --replay-dead or --drop-dead: only the dead letters of this task
    #[arg(long, value_name = "ID", requires = "dead_letters")]
    pub(super) id: Option<String>,
}

fn task_id(text: &str) -> Result<String, String> {
    text.parse().map(|ShortString(id)| id)
}

fn batch(text: &str) -> Result<String, String> {
    let is_batch = text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let why = || "it has 12 digits, 0 to 9 and a to f".to_owned();
    is_batch.then(|| text.to_ascii_lowercase()).ok_or_else(why)
}

impl AdminArgs {
    /// Whether any of it is asked for.
    pub fn is_any(&self) -> bool {
        let cancels = self.cancel_batch.is_some() || !self.cancel.is_empty();
        cancels || self.status || self.empty || self.list_dead || self.replay_dead || self.drop_dead
    }

    /// The management API, which is asked for the status alone.
    pub fn management(&self) -> Result<Option<Address>, Fault> {
        let by_variable = || std::env::var("AMQP_MANAGEMENT_URL").ok();
        let url = self.management.clone().or_else(by_variable);
        let url = url.filter(|url| self.status && !url.is_empty());
        url.as_deref().map(Address::parse).transpose()
    }
}

/// Does it. With `--watch` a signal ends it.
pub fn run(setup: &Setup, report: &mut Report) -> Result<ExitCode, Fault> {
    let args = &setup.args.admin;
    let done = match &args.cancel_batch {
        Some(mark) => cancel(setup, Cancelled::Batch(mark.clone()), report),
        _ if args.status => status::show(setup, report),
        _ if args.empty => empty(setup, report),
        _ if args.list_dead => dead_letters::list(setup, report),
        _ if args.replay_dead => dead_letters::replay(setup, report),
        _ if args.drop_dead => dead_letters::discard(setup, report),
        _ => cancel(setup, Cancelled::Ids(args.cancel.clone()), report),
    };
    // Ctrl+C ends the connection, and with it the call that waits for the broker.
    let is_ended = is_cancelled(&setup.connector.options.when_cancelled);
    done.map_err(|fault| match fault.kind {
        Kind::Lost if is_ended => Fault::new(Kind::Interrupted, "interrupted"),
        _ => fault,
    })?;
    report.result().map(|()| ExitCode::DONE)
}

/// What the broker says of a queue that must be there.
///
/// # Errors
/// [`Kind::Queue`] if it is not: the name may be wrong.
fn existing(connection: &mut Connection, queue: &QueueName) -> Result<Declared, Fault> {
    let found = inspect(connection, queue.as_str())?;
    found.ok_or_else(|| Fault::new(Kind::Queue, format!("there is no queue `{queue}`")))
}

/// Connects, and asks for what is to be known first.
fn connect<T>(
    setup: &Setup,
    report: &Report,
    ask: impl FnMut(Connection) -> Result<T, Fault>,
) -> Result<T, Fault> {
    let retrying = |fault: &Fault| report.warn(&format!("{fault}; retrying"));
    setup.connector.begin(None, ask, retrying)
}

/// Without `--yes` nothing is discarded: the error says `what` there is, and how to discard it.
fn consent(setup: &Setup, count: u32, what: &str, queue: &QueueName) -> Result<(), Fault> {
    let text = format!("{what} in queue `{queue}`; to discard, add --yes");
    let is_meant = setup.args.admin.yes || count == 0;
    is_meant.then_some(()).ok_or(Fault::new(Kind::Other, text))
}

/// Discards the tasks that wait in the work queue, if the user means it. Those that workers have are done.
///
/// # Errors
/// Without consent: how many there are, and how to discard them.
fn empty(setup: &Setup, report: &mut Report) -> Result<(), Fault> {
    let queue = &setup.queue.name;
    let count = connect(setup, report, |mut connection| {
        let found = existing(&mut connection, queue)?;
        let purged = if setup.args.admin.yes {
            connection.channel()?.purge(queue.as_str())
        } else {
            Ok(found.ready)
        };
        let count = purged.map_err(|fault| {
            if !fault.is_transient() {
                return fault;
            }
            // Not tried again: what came meanwhile is not meant.
            let text = format!("{fault}. The queue may or may not have been emptied");
            Fault::new(Kind::NotTaken, text)
        })?;
        let _ = connection.close();
        Ok(count)
    })?;
    let tasks = counted(count.into(), "task");
    consent(setup, count, &tasks, queue)?;
    let fields = json!({ "queue": queue.as_str(), "tasks": count });
    report.silent("emptied", || fields);
    report.flush();
    report.note(&format!(
        "{tasks} discarded from queue `{queue}`; delayed ones still come"
    ));
    Ok(())
}

/// Tells all workers that these tasks are not to be done.
///
/// # Errors
/// [`Kind::Queue`] if there is no such work queue: its name may be wrong.
fn cancel(setup: &Setup, mut tasks: Cancelled, report: &mut Report) -> Result<(), Fault> {
    if let Cancelled::Ids(ids) = &mut tasks {
        if *ids == ["-"] {
            *ids = interruptible(&setup.connector.options.when_cancelled, read_ids)?;
        }
        if let Some(mark) = ids.iter().find(|id| batch(id).is_ok()) {
            report.warn(&format!(
                "`{mark}` looks like a batch; --cancel-batch cancels all of its tasks"
            ));
        }
    }
    let queue = &setup.queue.name;
    let is_none = matches!(&tasks, Cancelled::Ids(ids) if ids.is_empty());
    connect(setup, report, |mut connection| {
        existing(&mut connection, queue)?;
        if !is_none {
            tasks.tell(&mut connection, queue)?;
        }
        // All is confirmed.
        let _ = connection.close();
        Ok(())
    })?;
    let (what, fields) = match &tasks {
        Cancelled::Ids(ids) => (
            counted(ids.len() as u64, "task"),
            json!({ "tasks": ids.len() }),
        ),
        Cancelled::Batch(mark) => (format!("batch {mark}"), json!({ "batch": mark })),
    };
    report.silent("cancel", || fields);
    report.flush();
    report.note(&format!(
        "{what} cancelled in queue `{queue}`; workers end what runs, and begin none of the rest"
    ));
    Ok(())
}

/// The lines of stdin.
fn read_ids() -> Result<Vec<String>, Fault> {
    let text = io::read_to_string(io::stdin()).map_err(|error| {
        let text = format!("cannot read IDs from stdin: {error}");
        Fault::new(Kind::InputOutput, text)
    })?;
    let ids = text.lines().filter(|id| !id.is_empty());
    Ok(ids.map(str::to_owned).collect())
}
