//! Formats the events of a task as text and as JSON.

use super::Settings;
use crate::core::{Ack, Disposition, TaskEvent};
use anstyle::Style;
use humantime::format_duration;
use serde_json::json;
use wq_base::group::task_noun;
use wq_base::output::{Fields, insert_body, without_middle};
use wq_base::{escape, milliseconds};
use wq_queue::task::headers;
use wq_slots::{DeliveredTask, ExitStatus};

/// What a warning says instead of "dead letter", a term that the user of `worker run` need not know.
const GIVING_UP: &str = "giving up";

/// The maximum width of an input that a warning quotes, which is about one line.
const INPUT_WIDTH: usize = 80;

/// Builds the line that `event` prints on stdout. Returns `None` if the event prints no line.
pub(super) fn line(
    settings: &Settings,
    job: &DeliveredTask,
    event: &TaskEvent,
    highlight: Style,
) -> Option<String> {
    // With one slot, the line need not name the task, because only one task can be meant.
    if matches!(event, TaskEvent::Done { .. }) && settings.slots == 1 {
        return Some(" [x] Done".to_owned());
    }

    let prefix = match event {
        TaskEvent::Received => " [x] Received",
        TaskEvent::Done { .. } => " [x] Done",
        TaskEvent::Cancelled => " [x] Cancelled",
        TaskEvent::Failed {
            status,
            disposition,
            ..
        } => &format!(
            "{highlight} [!] Failed{highlight:#} (attempt {}: {}; {}{})",
            headers::attempt(&job.task),
            escape(status.describe().as_bytes()),
            consequence(settings.ack, *disposition),
            host_suffix(settings)
        ),
        // A dead letter gets a line of its own only if the task has not run here. Otherwise the line about its failure
        // has already mentioned the dead letter.
        TaskEvent::DeadLettered { reason } if job.slot.is_none() => &format!(
            "{highlight} [!] Dead letter{highlight:#} ({}{})",
            escape(reason.as_bytes()),
            host_suffix(settings)
        ),
        _ => return None,
    };

    Some(format!("{prefix} {}", job.task.line()))
}

/// Returns `; on HOST`, or an empty string if the lines do not name the host.
fn host_suffix(settings: &Settings) -> String {
    match &settings.host {
        Some(name) => format!("; on {}", escape(name.as_bytes())),
        None => String::new(),
    }
}

/// Builds the warning about a failed attempt. It replaces the ` [!] Failed` line when stdout is reserved for the output
/// of commands.
pub(super) fn failure(
    settings: &Settings,
    job: &DeliveredTask,
    event: &TaskEvent,
) -> Option<String> {
    let reason = match event {
        TaskEvent::Failed {
            status,
            disposition,
            ..
        } => format!(
            "attempt {}: {}; {}",
            headers::attempt(&job.task),
            status.describe(),
            match disposition {
                Disposition::DeadLetter => GIVING_UP.to_owned(),
                Disposition::Requeue | Disposition::FreeRetry => "it will run again".to_owned(),
                // A retry that is due still waits behind the rest of the list.
                Disposition::Retry(delay) =>
                    format!("retry in {} or later", format_duration(*delay)),
                other => consequence(settings.ack, *other),
            }
        ),
        TaskEvent::DeadLettered { reason } if job.slot.is_none() => {
            format!("{reason}; {GIVING_UP}")
        }
        _ => return None,
    };

    let input = without_middle(&job.task.items_line(), INPUT_WIDTH);
    let noun = task_noun(job.task.is_group());
    Some(format!("{noun} `{input}` failed ({reason})"))
}

/// Describes what happens to a failed task.
fn consequence(ack: Ack, disposition: Disposition) -> String {
    let text = match (ack, disposition) {
        (Ack::Auto, _) => "lost, by --ack auto",
        (Ack::Never, _) => "returns when this worker ends",
        (_, Disposition::Retry(delay)) => return format!("retry in {}", format_duration(delay)),
        (_, Disposition::Requeue | Disposition::FreeRetry) => "back to the queue",
        (_, Disposition::DeadLetter) => "dead letter",
        _ => "dropped",
    };
    text.to_owned()
}

/// Builds the fields of the JSON line that reports a task's `event`.
pub(super) fn fields(job: &DeliveredTask, event: &TaskEvent) -> Fields {
    let mut fields = json!({});
    if let Some(slot) = job.slot {
        fields["slot"] = json!(slot + 1);
    }
    fields["id"] = json!(job.task.id());
    fields["attempt"] = json!(headers::attempt(&job.task));
    fields["redelivered"] = json!(job.redelivered);
    insert_body(&mut fields, &job.task.body);

    match event {
        TaskEvent::Done {
            elapsed,
            is_up_to_date,
            ..
        } => {
            fields["duration_ms"] = json!(milliseconds(*elapsed));
            if *is_up_to_date {
                fields["up_to_date"] = json!(true);
            }
        }
        TaskEvent::Failed {
            elapsed, status, ..
        } => {
            fields["duration_ms"] = json!(milliseconds(*elapsed));
            match status {
                ExitStatus::Exit(code) => fields["exit_code"] = json!(code),
                ExitStatus::Signal(signal) => fields["signal"] = json!(signal),
                _ => {}
            }
            fields["error"] = json!(status.describe());
        }
        TaskEvent::Retried { delay } => fields["delay_ms"] = json!(milliseconds(*delay)),
        TaskEvent::DeadLettered { reason } => fields["error"] = json!(reason),
        _ => {}
    }
    fields
}
