//! Renders `--collect NAME --status`.

use crate::base::{ExitCode, Fault};
use crate::new_task::results::JournalState;
use crate::output::Report;
use crate::queues::ResultsName;
use serde_json::json;

/// Prints how many tasks of the result set `name` are sent, done, failed and outstanding. `ready`
/// is the number of messages in the results queue.
pub fn print(
    ready: u32,
    state: &JournalState,
    name: &ResultsName,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let counts = state.progress();
    // `ready` can be too high, because it includes results that a killed collector printed but did not acknowledge.
    let ready = u64::from(ready).min(counts.waiting);
    // The outstanding tasks whose result is not in the results queue yet.
    let waiting = counts.waiting - ready;

    report.event(
        "results",
        || {
            let sending_note = match counts.open {
                0 => "",
                _ => " (still sending)",
            };
            Some(format!(
                "results {name}: sent {}{sending_note}, done {}, failed {}, ready {ready}, waiting {waiting}",
                counts.sent, counts.done, counts.failed
            ))
        },
        || {
            json!({
                "results": name.as_str(),
                "sent": counts.sent,
                "is_complete": counts.open == 0,
                "done": counts.done,
                "failed": counts.failed,
                "ready": ready,
                "waiting": waiting,
            })
        },
    );

    report.flush();
    report.result()?;
    Ok(ExitCode::DONE)
}
