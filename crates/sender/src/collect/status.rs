//! Renders `--collect NAME --status`.

use crate::results::JournalState;
use serde_json::json;
use wq_base::output::Report;
use wq_base::{ExitCode, Fault};
use wq_queue::queues::ResultsName;

/// Prints how many tasks of the result set `name` are sent, done, failed and outstanding. `queue_length`
/// is the number of messages in the results queue.
pub(super) fn print(
    queue_length: u32,
    state: &JournalState,
    name: &ResultsName,
    report: &mut Report,
) -> Result<ExitCode, Fault> {
    let counts = state.progress();
    let active_senders = counts.open;
    let is_still_sending = active_senders > 0;

    // An uncollected result is either ready in the results queue, or still waiting for its task. The queue's length
    // can be too high, because it includes results that a killed collector printed but did not acknowledge.
    let uncollected = counts.waiting;
    let ready = u64::from(queue_length).min(uncollected);
    let unfinished = uncollected - ready;

    report.event(
        "results",
        || {
            let sending_note = if is_still_sending { " (still sending)" } else { "" };
            Some(format!(
                "results {name}: sent {}{sending_note}, done {}, failed {}, ready {ready}, waiting {unfinished}",
                counts.sent, counts.done, counts.failed
            ))
        },
        || {
            json!({
                "results": name.as_str(),
                "sent": counts.sent,
                "is_complete": !is_still_sending,
                "done": counts.done,
                "failed": counts.failed,
                "ready": ready,
                "waiting": unfinished,
            })
        },
    );

    report.flush();
    report.result()?;
    Ok(ExitCode::DONE)
}
