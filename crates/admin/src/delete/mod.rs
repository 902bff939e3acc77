//! `worker delete`: removes a work queue and everything that belongs to it.

mod find;
mod guard;
mod removal;

use super::config::{Config, Consent};
use removal::{Object, Removal};
use serde_json::json;
use wq_base::output::{Report, Verbosity};
use wq_base::{Fault, counted, escape};

/// Deletes the work queue with its auxiliary queues and exchanges, and prints a line for each. Without `--yes`, only
/// lists them.
pub(super) fn run(config: &Config, consent: Consent, report: &mut Report) -> Result<(), Fault> {
    let diagnostics = report.for_thread(Verbosity::Verbose);
    let print = &mut |object: Object<'_>| print(report, consent, object);
    Removal::new(config, consent, &diagnostics, print).delete()
}

/// Deletes the work queue with its auxiliary queues and exchanges.
pub fn delete(config: &Config, report: &Report) -> Result<(), Fault> {
    let result = Removal::new(config, Consent::Given, report, &mut |_| {}).delete();
    result.map_err(|fault| config.blame_signal(fault))
}

/// Like [`delete`], unless a queue holds a task, a dead letter or a result. Returns whether the queues were deleted.
/// Fails while the history stream does not respond, as just after a broker restart.
pub fn delete_if_empty(config: &Config, report: &Report) -> Result<bool, Fault> {
    Removal::new(config, Consent::Given, report, &mut |_| {}).delete_if_empty()
}

fn print(report: &mut Report, consent: Consent, object: Object<'_>) {
    // An exchange holds none of the user's data, so a person need not read about it. Scripts get every line.
    let lists_exchanges = !report.is_terminal() || report.is_json() || report.is_verbose();
    let (kind, name, contents) = match object {
        Object::Queue { name, contents } => ("queue", name, contents),
        Object::Exchange(name) if lists_exchanges => ("exchange", name, None),
        Object::Exchange(_) => return,
    };
    let (event, verb) = match consent {
        Consent::Given => ("deleted", "Deleted"),
        Consent::Missing => ("would_delete", "Would delete"),
    };

    let mut line = format!("{verb} {kind} {}", escape(name.as_bytes()));
    if let Some((count, noun)) = contents {
        line = format!("{line} ({})", counted(count.into(), noun));
    }

    let messages = contents.map(|(count, _)| count);
    let fields = json!({ "kind": kind, "name": name, "messages": messages });
    report.event(event, || Some(line), || fields);
    report.flush();
}
