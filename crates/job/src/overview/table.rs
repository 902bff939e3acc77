//! Prints the listed jobs and queues.

use super::other_queues::OtherQueue;
use super::rows::Row;
use crate::progress::figures::JobStatus;
use crate::record::word::display;
use serde_json::json;
use std::env;
use std::path::{Path, PathBuf};
use wq_admin::columns::{self, Column, compact};
use wq_admin::terminal_size;
use wq_base::output::{Report, without_end};
use wq_base::{counted, escape};
use wq_observer::observe::Count;

/// The maximum number of finished jobs and idle queues that a terminal shows.
const MAX_FINISHED: usize = 8;

/// The lines of a terminal that are kept for the table's heading and the notes below it.
const RESERVED_LINES: usize = 10;

/// The width from which a terminal has room for the start of each command beside the other columns.
const WIDE_TERMINAL: usize = 110;

/// The width that the columns beside the name need in a narrow terminal, with counts of up to five digits.
const WIDTH_BESIDE_NAME: usize = 62;

const INDENT: &str = "    ";

/// How much a terminal shows. A pipe or a file always gets everything.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// Commands may be cut, and older finished jobs are left out.
    Brief,
    Whole,
}

/// The groups of the table, from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Urgency {
    Failed,
    Outdated,
    Unfinished,
    Running,
    Finished,
}

/// One row of the table.
#[derive(Clone)]
struct Entry {
    urgency: Urgency,
    name: String,
    age: String,
    state: &'static str,
    done: String,
    left: Count,
    failed: u64,
    running: Count,
    directory: String,
    command: Option<String>,
}

/// Prints the other work `queues` and the `jobs`, which must be ordered from the oldest to the latest. JSON events keep
/// that order. The table begins with what needs attention.
pub(super) fn print(jobs: &[Row], queues: &[OtherQueue], extent: Extent, report: &mut Report) {
    if report.is_json() {
        print_events(jobs, queues, report);
    } else if !jobs.is_empty() || !queues.is_empty() {
        print_table(jobs, queues, extent, report);
    }
    report.flush();
}

fn print_events(jobs: &[Row], queues: &[OtherQueue], report: &mut Report) {
    for queue in queues {
        report.json_event("queue", || {
            json!({
                "name": queue.name.as_str(),
                "left": queue.left(),
                "running": queue.delivered.running.exact(),
                "dead": queue.leftovers.dead,
            })
        });
    }

    for row in jobs {
        let mut fields = row.shown.fields(&row.job.record);
        fields["running"] = row.running.exact().into();
        report.json_event("job", || fields);
    }
}

fn print_table(jobs: &[Row], queues: &[OtherQueue], extent: Extent, report: &mut Report) {
    let (height, width) = terminal_size().unzip();
    let home = width.and(env::home_dir());

    // The sort is stable, so the latest job comes first within its group.
    let latest_first = jobs.iter().rev().map(|row| job_entry(row, home.as_deref()));
    let mut entries: Vec<Entry> = latest_first.chain(queues.iter().map(queue_entry)).collect();
    entries.sort_by_key(|entry| entry.urgency);

    let total = entries.len();
    if let Some(height) = height
        && extent == Extent::Brief
    {
        // Finished jobs must not push the others off the screen, each of which may take two lines.
        let unfinished = entries.partition_point(|entry| entry.urgency < Urgency::Finished);
        let room = height.saturating_sub(RESERVED_LINES + 2 * unfinished);
        entries.truncate(unfinished + room.clamp(1, MAX_FINISHED));
    }

    let table = layout(&entries, width.unwrap_or(usize::MAX), extent).join("\n");
    report.event("jobs", || Some(table), || json!({}));
    report.flush();

    if let omitted @ 1.. = total - entries.len() {
        let rows = counted(omitted as u64, "more row");
        report.note(&format!(
            "{rows} with nothing left to do; to see all rows, add `| less`"
        ));
    }
}

fn job_entry(row: &Row, home: Option<&Path>) -> Entry {
    let record = &row.job.record;
    let figures = row.shown;
    let urgency = match figures.state {
        JobStatus::Failed => Urgency::Failed,
        JobStatus::Outdated => Urgency::Outdated,
        JobStatus::Unfinished | JobStatus::Incomplete => Urgency::Unfinished,
        JobStatus::Running => Urgency::Running,
        JobStatus::Done => Urgency::Finished,
    };

    Entry {
        urgency,
        name: record.name.clone(),
        age: compact(record.age()),
        state: figures.state.into(),
        done: figures.done.to_string(),
        left: Count::Exactly(figures.left),
        failed: figures.dead + figures.discarded,
        running: row.running,
        directory: abbreviated(record.directory(), home),
        command: Some(display(&record.command)),
    }
}

fn queue_entry(queue: &OtherQueue) -> Entry {
    let has_workers = queue.leftovers.consumers > 0 || queue.delivered.total() > 0;
    let urgency = if queue.leftovers.dead > 0 {
        Urgency::Failed
    } else if has_workers {
        Urgency::Running
    } else if queue.left() > 0 {
        Urgency::Unfinished
    } else {
        Urgency::Finished
    };
    let left = match queue.delivered.running {
        Count::Exactly(_) => Count::Exactly(queue.left()),
        Count::AtLeast(_) => Count::AtLeast(queue.left()),
    };

    Entry {
        urgency,
        name: queue.name.as_str().to_owned(),
        age: "-".to_owned(),
        state: "queue",
        done: "-".to_owned(),
        left,
        failed: queue.leftovers.dead,
        running: queue.delivered.running,
        directory: "-".to_owned(),
        command: None,
    }
}

/// Formats `directory`, with `~` in place of `home`.
fn abbreviated(directory: PathBuf, home: Option<&Path>) -> String {
    let shown = match home.and_then(|home| directory.strip_prefix(home).ok()) {
        Some(rest) => Path::new("~").iter().chain(rest).collect(),
        None => directory,
    };
    escape(shown.as_os_str().as_encoded_bytes())
}

/// Returns the lines of the table, in the layout that suits `width`.
fn layout(entries: &[Entry], width: usize, extent: Extent) -> Vec<String> {
    let uncut = render(entries, Column::Text(0), usize::MAX);
    if uncut.iter().all(|line| columns::fits(line, width)) {
        return uncut;
    }
    if extent == Extent::Brief && width >= WIDE_TERMINAL {
        return render(entries, Column::Text(12), width);
    }
    stacked(entries, width, extent)
}

/// Returns the lines of a narrow table, in which each command stands below its row. A name that would make the table too
/// wide stands above its row, because other subcommands need it whole.
fn stacked(entries: &[Entry], width: usize, extent: Extent) -> Vec<String> {
    let with_all_names = render(entries, Column::Hidden, width);
    let is_too_wide = !with_all_names.iter().all(|row| columns::fits(row, width));
    let room = width.saturating_sub(WIDTH_BESIDE_NAME);
    let has_long_name = |entry: &Entry| is_too_wide && !columns::fits(&entry.name, room);

    let mut shortened = entries.to_vec();
    for entry in shortened.iter_mut().filter(|entry| has_long_name(entry)) {
        entry.name.clear();
    }

    let mut rows = render(&shortened, Column::Hidden, width).into_iter();
    let mut lines = Vec::from_iter(rows.next());
    for (row, entry) in rows.zip(entries) {
        if has_long_name(entry) {
            lines.push(escape(entry.name.as_bytes()));
        }
        lines.push(row);
        lines.extend(command_line(entry, width, extent));
    }
    lines
}

/// Returns the line that shows the command of `entry` below its row, if it gets one.
fn command_line(entry: &Entry, width: usize, extent: Extent) -> Option<String> {
    let line = format!("{INDENT}{}", escape(entry.command.as_ref()?.as_bytes()));
    match extent {
        Extent::Whole => Some(line),
        Extent::Brief if entry.urgency == Urgency::Finished => None,
        Extent::Brief => Some(without_end(&line, width)),
    }
}

fn render(entries: &[Entry], command: Column, width: usize) -> Vec<String> {
    let columns = [
        ("NAME", Column::Text(usize::MAX)),
        ("AGE", Column::Number),
        ("STATE", Column::Text(10)),
        ("DONE", Column::Number),
        ("LEFT", Column::Number),
        ("FAILED", Column::Number),
        ("RUNNING", Column::Number),
        ("DIRECTORY", Column::Name(9)),
        ("COMMAND", command),
    ];

    let rows = entries.iter().map(|entry| {
        [
            entry.name.clone(),
            entry.age.clone(),
            entry.state.to_owned(),
            entry.done.clone(),
            entry.left.to_string(),
            entry.failed.to_string(),
            entry.running.to_string(),
            entry.directory.clone(),
            entry.command.as_deref().unwrap_or("-").to_owned(),
        ]
    });
    columns::render(columns, rows, width)
}
