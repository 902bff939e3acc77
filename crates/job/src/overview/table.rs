//! Prints the listed jobs and queues.

use super::rows::Row;
use crate::record::word::display;
use serde_json::json;
use wq_admin::columns::{self, Column, compact};
use wq_admin::terminal_size;
use wq_base::output::Report;
use wq_observer::observe::Leftovers;
use wq_queue::queues::QueueName;

const COLUMNS: [(&str, Column); 7] = [
    ("NAME", Column::Text(usize::MAX)),
    ("AGE", Column::Number),
    ("STATE", Column::Text(10)),
    ("DONE", Column::Number),
    ("LEFT", Column::Number),
    ("FAILED", Column::Number),
    ("COMMAND", Column::Text(12)),
];

/// Prints the other work `queues` and then the `jobs`, each as a JSON event or as a row of one table.
pub(super) fn print(jobs: &[Row], queues: &[(QueueName, Leftovers)], report: &mut Report) {
    let mut rows = Vec::new();
    for (name, Leftovers { tasks, dead, .. }) in queues {
        report.json_event(
            "queue",
            || json!({ "name": name.as_str(), "left": tasks, "dead": dead }),
        );
        let cells = [
            name.as_str(),
            "-",
            "queue",
            "-",
            &tasks.to_string(),
            &dead.to_string(),
            "-",
        ];
        rows.push(cells.map(str::to_owned));
    }

    for Row { job, figures, .. } in jobs {
        let record = &job.record;
        report.json_event("job", || figures.fields(record));
        rows.push([
            record.name.clone(),
            compact(record.age()),
            <&str>::from(figures.state).to_owned(),
            figures.done.to_string(),
            figures.left.to_string(),
            (figures.dead + figures.discarded).to_string(),
            display(&record.command),
        ]);
    }

    if !rows.is_empty() && !report.is_json() {
        let width = terminal_size().map_or(usize::MAX, |(_, width)| width);
        let table = columns::render(COLUMNS, rows.into_iter(), width).join("\n");
        report.event("jobs", || Some(table), || json!({}));
    }
    report.flush();
}
