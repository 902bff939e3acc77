//! `worker dead list`: prints each dead letter.

use super::letter::{Copies, Letter, Selection, emit};
use super::letters::Purpose;
use super::session::Session;
use crate::admin::config::Config;
use crate::base::{Fault, counted, escape};
use crate::output::Report;
use crate::task::{Task, headers};
use serde_json::json;

/// Lists the selected dead letters and leaves them in their queue.
pub fn list(config: &Config, selection: &Selection, report: &mut Report) -> Result<(), Fault> {
    let session = Session::open(config, &config.dead_letters, report)?;
    let mut letters = session.letters(selection, Purpose::Look, report)?;
    let mut copies = Copies::default();
    // Only the printed text is kept, because the bodies may not fit in memory.
    let mut entries = Vec::new();
    while let Some(batch) = letters.next_batch()? {
        for Letter { task, .. } in batch {
            let recorded = copies.record(&task);
            if report.is_json() {
                let mut fields = json!({ "id": task.id(), "repeated": recorded.is_repeat });
                for name in headers::FAILURE_HEADERS {
                    fields[name.replace('-', "_")] = json!(task.properties.header(name));
                }
                emit(report, "dead_letter", &task, fields);
            } else if !recorded.is_repeat {
                entries.push((recorded.key, Entry::new(&task)));
            }
        }
        letters.print(|| report.flush());
        report.result()?;
    }
    letters.requeue()?;
    for (key, Entry { heading, details }) in entries {
        let line = match copies.count(key) {
            1 => heading + &details,
            times => format!("{heading} (×{times}){details}"),
        };
        report.event("dead_letter", || Some(line), || json!({}));
        report.flush();
    }
    let total = counted(letters.total().into(), "dead letter");
    report.note(&format!("{total} in queue `{}`", config.dead_letters));
    letters.finish(report)
}

/// The text of a dead letter, split where the number of copies goes.
struct Entry {
    heading: String,
    details: String,
}

impl Entry {
    fn new(task: &Task) -> Self {
        let header = |name| Some(escape(task.properties.header(name)?.trim_end().as_bytes()));
        let failed_at = header(headers::FAILED_AT).unwrap_or_default();
        let host = header(headers::HOST).unwrap_or_default();
        let error = header(headers::ERROR).unwrap_or_else(|| "no reason given".to_owned());
        let attempts = counted(headers::count(task, headers::ATTEMPTS), "attempt");
        let mut details = format!(" after {attempts} on {host}: {error}\n    {}", task.line());
        if let Some(stderr) = header(headers::STDERR).filter(|text| !text.is_empty()) {
            details = format!("{details}\n    stderr: {stderr}");
        }
        if let Some(log) = header(headers::LOG) {
            details = format!("{details}\n    log: {log}");
        }
        let heading = format!("{failed_at} {}", escape(task.id().as_bytes()));
        Self { heading, details }
    }
}
