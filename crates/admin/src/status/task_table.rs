//! The table of running tasks in a status.

use super::columns::{self, Column, compact};
use super::layout::Layout;
use super::view::View;
use super::worker_table::address;
use console::measure_text_width;
use serde_json::Value;
use std::time::Duration;
use wq_base::escape;
use wq_observer::requests::{RunningTask, WorkerStatus};

/// Returns the table of the oldest running tasks, with at most `max_rows` rows. Task IDs get a column if the table then
/// still fits the width. Otherwise each ID is printed below its row or, with `--watch`, omitted.
pub(crate) fn task_table(view: &View, layout: Layout, max_rows: usize) -> Vec<String> {
    let mut tasks = view.tasks();
    if tasks.is_empty() || max_rows == 0 {
        return Vec::new();
    }

    let (_, oldest) = tasks[0];
    let logs = Logs::choose(layout, max_rows, oldest);
    let rows_for_tasks = max_rows - logs.rows_taken();

    // More tasks may be running than the workers have listed.
    let running = view.snapshot.running().minimum().max(tasks.len() as u64);
    if running > rows_for_tasks as u64 {
        // Leave one row for the number of hidden tasks.
        tasks.truncate(rows_for_tasks - 1);
    }
    let hidden = running - tasks.len() as u64;

    let mut lines = vec![String::new()];
    lines.extend(render_with_details(&tasks, layout, logs));
    if hidden > 0 {
        lines.push(format!("… and {hidden} more"));
    }
    lines
}

/// Returns the heading and a row for each of `tasks`. Below a row are the task's ID and log path, if they are shown.
fn render_with_details(
    tasks: &[(&WorkerStatus, &RunningTask)],
    layout: Layout,
    logs: Logs,
) -> Vec<String> {
    let (rows, ids) = render_to_fit(tasks, layout);
    let mut rows = rows.into_iter();
    let heading = rows.next();

    let mut lines = Vec::from_iter(heading);
    for (index, (_, task)) in tasks.iter().enumerate() {
        lines.extend(rows.next());
        if ids == Ids::BelowRow && !task.id.is_empty() {
            lines.push(detail("ID", &task.id));
        }
        if logs.is_shown_for(index) {
            lines.extend(task.log.as_ref().map(|log| detail("log", log)));
        }
    }
    lines
}

/// Which tasks have the path of their log file printed below their row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Logs {
    OfAll,
    /// Only the oldest task, which is the most likely to be stuck. Its path counts as a row of the table.
    OfOldest,
    Omitted,
}

impl Logs {
    /// With `--watch`, there is room for at most one log path.
    fn choose(layout: Layout, max_rows: usize, oldest: &RunningTask) -> Self {
        match layout {
            Layout::Unlimited | Layout::Scrolling { .. } => Self::OfAll,
            Layout::Live { .. } if max_rows > 2 && oldest.log.is_some() => Self::OfOldest,
            Layout::Live { .. } => Self::Omitted,
        }
    }

    /// Returns how many of the table's rows the log paths use up.
    fn rows_taken(self) -> usize {
        match self {
            Self::OfOldest => 1,
            Self::OfAll | Self::Omitted => 0,
        }
    }

    /// Whether the task at `index` has its log path printed. The oldest task has index 0.
    fn is_shown_for(self, index: usize) -> bool {
        match self {
            Self::OfAll => true,
            Self::OfOldest => index == 0,
            Self::Omitted => false,
        }
    }
}

/// Where the task IDs are printed.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ids {
    InColumn,
    BelowRow,
    Omitted,
}

/// Renders `tasks` within the width of `layout`, with an ID column if that fits. Also returns where the IDs go.
fn render_to_fit(tasks: &[(&WorkerStatus, &RunningTask)], layout: Layout) -> (Vec<String>, Ids) {
    let width = layout.width();
    let full_rows = render(tasks, Column::Text(0), usize::MAX);
    if full_rows.iter().all(|row| measure_text_width(row) <= width) {
        return (full_rows, Ids::InColumn);
    }

    let ids = match layout {
        Layout::Unlimited | Layout::Scrolling { .. } => Ids::BelowRow,
        Layout::Live { .. } => Ids::Omitted,
    };
    (render(tasks, Column::Hidden, width), ids)
}

/// Returns the heading and a row for each of `tasks`.
fn render(tasks: &[(&WorkerStatus, &RunningTask)], id_column: Column, width: usize) -> Vec<String> {
    let columns = [
        ("AGE", Column::Number),
        ("TASK", Column::Name(40)),
        ("WORKER", Column::Name(12)),
        ("ID", id_column),
    ];
    let rows = tasks.iter().map(|(worker, task)| {
        let age = compact(Duration::from_millis(task.age_ms));
        [age, label(task), address(worker), task.id.clone()]
    });
    columns::render(columns, rows, width)
}

/// Returns a line that goes below a task's row.
fn detail(name: &str, text: &str) -> String {
    format!("     {name}: {}", escape(text.as_bytes()))
}

fn label(task: &RunningTask) -> String {
    let label = task_label(&task.body);
    match task.attempt {
        _ if task.cancelled => format!("{label} (cancelled)"),
        0 | 1 => label,
        attempt => format!("{label} (#{attempt})"),
    }
}

/// Returns the text that names a task in a table, which is normally `body`. For a JSON object, such as a CSV row, only
/// the values are returned, because the keys are the same in every task and would fill the column.
pub(crate) fn task_label(body: &str) -> String {
    let Ok(Value::Object(fields)) = serde_json::from_str(body) else {
        return body.to_owned();
    };

    let values = fields.into_values().map(|value| match value {
        Value::String(text) => text,
        other => other.to_string(),
    });
    values.collect::<Vec<_>>().join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_csv_row_is_shown_by_its_values() {
        assert_eq!(task_label(r#"{"File name":"a.mov","Level":8}"#), "a.mov 8");
        assert_eq!(task_label("{not JSON}"), "{not JSON}");
    }
}
