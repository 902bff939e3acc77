//! The table of running tasks in a status.

use super::columns::{self, Column, compact};
use super::view::View;
use super::worker_table::address;
use serde_json::Value;
use std::time::Duration;

/// The width of a task ID that `new_task` generated. It stays whole, to be copied.
const ID_WIDTH: usize = 36;

pub fn task_table(view: &View, width: usize, max_rows: usize) -> Vec<String> {
    let mut tasks = view.tasks();
    if tasks.is_empty() || max_rows == 0 {
        return Vec::new();
    }
    let running = view.snapshot.running().minimum().max(tasks.len() as u64);
    if running > max_rows as u64 {
        tasks.truncate(max_rows - 1);
    }
    let columns = [
        ("AGE", Column::Number),
        ("TASK", Column::Name(18)),
        ("WORKER", Column::Name(12)),
        ("ID", Column::Name(ID_WIDTH)),
    ];
    let rows = tasks.iter().map(|(worker, task)| {
        let label = task_label(&task.body);
        let body = match task.attempt {
            _ if task.cancelled => format!("{label} (cancelled)"),
            0 | 1 => label,
            attempt => format!("{label} (#{attempt})"),
        };
        [
            compact(Duration::from_millis(task.age_ms)),
            body,
            address(worker),
            task.id.clone(),
        ]
    });
    let mut lines = vec![String::new()];
    lines.extend(columns::render(columns, rows, width));
    let hidden = running - tasks.len() as u64;
    if hidden > 0 {
        lines.push(format!("… and {hidden} more"));
    }
    lines
}

/// The body or, for a JSON object such as a CSV row, only its values. The keys are the same in every
/// task, and would fill the column.
pub fn task_label(body: &str) -> String {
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
