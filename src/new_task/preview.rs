//! Reads a list without sending it.

use super::NewTaskArgs;
use super::config::Mode;
use super::input::{Selection, TaskList};
use crate::base::{Fault, Kind};
use crate::output::Report;

/// Calls `visit` with the number and the body of each task that `args` would send.
pub fn preview(
    args: &NewTaskArgs,
    report: &Report,
    mut visit: impl FnMut(u64, &[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Mode::Bulk(files) = args.config().mode else {
        return Err(Fault::new(Kind::Config, "no list is given"));
    };
    let list = TaskList::open(&files.source, files.group, files.empty)?;
    if let Some(prompt) = files.source.terminal_prompt() {
        report.note(&prompt);
    }
    let _group_guard = list.group_guard();
    for chunk in list.read_in_background(Selection::default())? {
        let chunk = chunk?;
        for warning in &chunk.warnings {
            report.warn_always(warning);
        }
        for record in &chunk.records {
            visit(record.number, &record.body)?;
        }
    }
    Ok(())
}
