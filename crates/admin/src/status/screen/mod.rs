//! The status as text: a summary, the latest errors, a table of workers and a table of running tasks.

use super::columns::{TABLE_OVERHEAD, compact};
use super::failures::failure_lines;
use super::layout::Layout;
use super::task_table::task_table;
use super::view::View;
use super::worker_table::{WorkerRow, error_lines, worker_rows, worker_table};
use crate::not_obeying;
use anstyle::Style;
use wq_base::output::without_end;
use wq_base::{counted, escape, terms};

/// The number of running tasks that `worker status` without `--watch` lists on a terminal. It is
/// limited so that the summary does not scroll out of sight.
const SCROLLING_TASKS: usize = 10;

/// The maximum number of recent errors that `worker status` shows on a terminal.
const TERMINAL_ERRORS: usize = 3;

const LINES_PER_FAILURE: usize = 2;

/// Returns the lines of the status. Problems are shown in the `alert` style.
pub(crate) fn render(view: &View, layout: Layout, alert: Style) -> Vec<String> {
    let mut lines = vec![title(view), counts(view), progress(view)];
    if let Layout::Live { width, .. } = layout {
        lines.insert(1, bar(view.percent_done(), width));
    }
    lines.extend(
        alerts(view)
            .iter()
            .map(|text| format!("{alert}! {text}{alert:#}")),
    );

    let workers = worker_rows(view);
    match layout {
        Layout::Unlimited => {
            lines.extend(failure_lines(view, usize::MAX, usize::MAX));
            lines.extend(worker_table(workers, layout, usize::MAX, alert));
            lines.extend(task_table(view, layout, usize::MAX));
        }
        Layout::Scrolling { width } => {
            // The status of a stopped job is followed by the causes of its failures.
            let max_errors = if terms::is_job() && view.snapshot.workers.is_empty() {
                0
            } else {
                TERMINAL_ERRORS
            };
            lines.extend(failure_lines(view, max_errors, width));
            lines.extend(worker_table(workers, layout, usize::MAX, alert));
            lines.extend(task_table(view, layout, SCROLLING_TASKS + 1));
        }
        Layout::Live { width, height } => {
            append_live_details(&mut lines, view, workers, width, height, alert);
            lines.truncate(height);
            for line in &mut lines {
                *line = without_end(line, width);
            }
        }
    }
    lines
}

/// Appends the errors and the tables of workers and tasks to `lines`. They share the rows that `lines` leaves free on a
/// screen of `width` by `height`.
fn append_live_details(
    lines: &mut Vec<String>,
    view: &View,
    workers: Vec<WorkerRow>,
    width: usize,
    height: usize,
    alert: Style,
) {
    let layout = Layout::Live { width, height };

    for line in error_lines(&workers, width) {
        lines.push(format!("{alert}{line}{alert:#}"));
    }

    // The failed attempts may take at most a third of the free lines.
    let lines_for_failures = height.saturating_sub(lines.len()) / 3;
    let max_failures = TERMINAL_ERRORS.min(lines_for_failures / LINES_PER_FAILURE);
    lines.extend(failure_lines(view, max_failures, width));

    // The workers must leave up to two fifths of the two tables' rows to the tasks.
    let rows_for_tables = height.saturating_sub(lines.len() + 2 * TABLE_OVERHEAD);
    let reserved_for_tasks = view.tasks().len().min(rows_for_tables * 2 / 5);
    let rows_for_workers = rows_for_tables - reserved_for_tasks;
    lines.extend(worker_table(workers, layout, rows_for_workers, alert));

    // The tasks get all remaining rows.
    let rows_for_tasks = height.saturating_sub(lines.len() + TABLE_OVERHEAD);
    lines.extend(task_table(view, layout, rows_for_tasks));
}

/// Returns the summary as one line, for `--watch` without a terminal.
pub(crate) fn log_line(view: &View) -> String {
    let mut parts = vec![title(view), counts(view), progress(view)];
    parts.extend(alerts(view));
    parts.join("; ")
}

fn title(view: &View) -> String {
    let snapshot = view.snapshot;
    let workers = counted(snapshot.workers.len() as u64, "worker");
    let slots = counted(snapshot.total(|worker| worker.slots), "slot");
    let fleet = match (snapshot.workers.len(), snapshot.silent) {
        (0, _) if snapshot.is_complete() => "no workers".to_owned(),
        (0, _) => "workers unknown".to_owned(),
        (_, 0) => format!("{workers} with {slots}"),
        (_, silent) => format!("{workers} with {slots}, and {silent} not replying"),
    };
    format!("queue {}: {fleet}", view.queue)
}

fn counts(view: &View) -> String {
    let snapshot = view.snapshot;
    let mut text = format!(
        "waiting {}, running {}, delayed {}, dead {}",
        snapshot.waiting(),
        snapshot.running(),
        snapshot.delayed(),
        snapshot.dead,
    );
    if let Some(stats) = snapshot.stats {
        text = format!("{text}, unacknowledged {}", stats.unacknowledged);
    }
    text
}

fn progress(view: &View) -> String {
    let done = view.seen.done();
    let snapshot = view.snapshot;
    if snapshot.remaining() == 0
        && snapshot.blind_spots().is_empty()
        && !snapshot.senders.may_send()
    {
        return format!("done {done}, nothing left");
    }

    let throughput = match view.throughput() {
        None => "?".to_owned(),
        Some(rate @ 100.0..) => format!("{rate:.0}/s"),
        Some(rate @ 1.0..) => format!("{rate:.1}/s"),
        Some(rate) if rate * 60.0 >= 1.0 => format!("{:.1}/min", rate * 60.0),
        Some(rate) => format!("{:.1}/h", rate * 3600.0),
    };
    let left = view.time_left().map_or_else(|| "?".to_owned(), compact);
    format!("done {done}, throughput {throughput}, time left {left}")
}

pub(crate) fn bar(percent: Option<usize>, width: usize) -> String {
    let length = width.saturating_sub(" 100%".len());
    let filled = length * percent.unwrap_or(0) / 100;
    let label = percent.map_or_else(|| "?".to_owned(), |percent| format!("{percent}%"));
    format!(
        "{}{} {label:>4}",
        "█".repeat(filled),
        "░".repeat(length - filled)
    )
}

fn alerts(view: &View) -> Vec<String> {
    let obstacles = view.snapshot.obstacles(view.queue).into_iter();
    let mut alerts: Vec<_> = obstacles.map(|obstacle| obstacle.text).collect();
    alerts.extend(view.snapshot.describe_backoff());
    alerts.extend(view.snapshot.blind_spots());
    alerts.extend(view.snapshot.hidden_dead_letters());
    alerts.extend(not_obeying::warning(&view.snapshot.workers));
    if view.snapshot.is_paused().is_none() {
        alerts.push("cannot read whether the queue is paused".to_owned());
    }
    alerts.iter().map(|text| escape(text.as_bytes())).collect()
}

#[cfg(test)]
mod tests;
