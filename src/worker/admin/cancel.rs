//! `worker cancel`.

use super::config::Config;
use crate::base::{Fault, Kind, counted, interruptible};
use crate::output::Report;
use crate::queues::Cancelled;
use serde_json::json;
use std::io;

/// The tasks that the user wants to cancel.
#[derive(Clone, Debug)]
pub enum CancelTarget {
    /// `-` stands for the lines of stdin.
    Ids(Vec<String>),
    Batch(String),
    Bodies(Vec<Vec<u8>>),
}

/// Whether `text` has the form of a batch ID.
pub fn is_batch_id(text: &str) -> bool {
    text.len() == 12 && text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Tells all workers that these tasks are not to be done.
///
/// # Errors
/// [`Kind::Queue`] if there is no such work queue: its name may be wrong.
pub(super) fn run(config: &Config, target: CancelTarget, report: &mut Report) -> Result<(), Fault> {
    let mut tasks = match target {
        CancelTarget::Ids(ids) => Cancelled::Ids(ids),
        CancelTarget::Batch(batch) => Cancelled::Batch(batch),
        CancelTarget::Bodies(_) => {
            return Err(Fault::new(Kind::Other, "--body is not supported yet"));
        }
    };
    if let Cancelled::Ids(ids) = &mut tasks {
        if *ids == ["-"] {
            *ids = interruptible(config.interrupt(), read_ids)?;
        }
        if let Some(mark) = ids.iter().find(|id| is_batch_id(id)) {
            report.warn(&format!(
                "`{mark}` looks like a batch; --cancel-batch cancels all of its tasks"
            ));
        }
    }
    let queue = &config.queue.name;
    let is_none = matches!(&tasks, Cancelled::Ids(ids) if ids.is_empty());
    config.connect(report, |mut connection| {
        config.existing_queue(&mut connection)?;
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
