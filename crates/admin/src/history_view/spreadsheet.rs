//! `worker history list --csv`: a row per attempt.

use super::list::{Filter, Selector};
use super::{read, time};
use crate::config::Config;
use csv::{QuoteStyle, StringRecord, WriterBuilder};
use humantime::format_rfc3339_millis;
use std::collections::HashMap;
use std::io;
use wq_base::output::{Report, stdout_fault};
use wq_base::stderr::error_line;
use wq_base::{FORMULA_STARTS, Fault, escape, stdio};
use wq_queue::history::{Attempt, Header};

const COLUMNS: [&str; 15] = [
    "body",
    "outcome",
    "attempt",
    "last",
    "duration_s",
    "started_utc",
    "host",
    "exit_code",
    "signal",
    "error",
    "stderr",
    "log",
    "id",
    "batch",
    "replays",
];

/// The index of the CSV column `last`, which says whether an attempt is its task's last. That is
/// known only after all attempts have been read.
const LAST: usize = 3;

struct Row {
    task: u128,
    /// The attempt's position in the history.
    position: usize,
    /// The cells of all columns except `last`.
    cells: StringRecord,
}

/// Finds the last attempt of each task, for the column `last`.
#[derive(Default)]
struct LastAttempts {
    /// The [`Attempt::sequence`] and the position of the last attempt so far, by task number.
    by_task: HashMap<u128, ((u64, u64, u64), usize)>,
}

impl LastAttempts {
    /// Considers the `attempt` at `position` in the history, which belongs to `task`.
    fn add(&mut self, task: u128, attempt: &Attempt<'_>, position: usize) {
        // Of two attempts with the same sequence, the attempt that was stored later counts as the last.
        let rank = (attempt.sequence(), position);
        let highest_rank = self.by_task.entry(task).or_insert(rank);
        *highest_rank = rank.max(*highest_rank);
    }

    fn contains(&self, row: &Row) -> bool {
        let last = self.by_task.get(&row.task);
        last.is_some_and(|(_, position)| *position == row.position)
    }
}

/// Prints a header, and the selected attempts in the order in which they were stored.
pub(crate) fn list_csv(config: &Config, filter: &Filter, report: &mut Report) -> Result<(), Fault> {
    let mut selector = Selector::new(filter);
    let mut last_attempts = LastAttempts::default();
    let mut rows = Vec::new();
    let mut position = 0;

    let reading = read(config, &filter.period, report, |_, header, attempt| {
        position += 1;
        let task = attempt.task_number();
        // Even an attempt that is not selected may be its task's last.
        last_attempts.add(task, attempt, position);

        if selector.selects(header, attempt) {
            rows.push(Row {
                task,
                position,
                cells: cells(header, attempt),
            });
        }
    })?;

    write(&rows, &last_attempts).map_err(|error| stdout_fault(&error))?;
    selector.finish(&reading.balance, report);
    Ok(())
}

fn write(rows: &[Row], last_attempts: &LastAttempts) -> io::Result<()> {
    let mut writer = WriterBuilder::new()
        .quote_style(QuoteStyle::NonNumeric)
        .from_writer(stdio::stdout());
    let unwrapped = |error: csv::Error| match error.into_kind() {
        csv::ErrorKind::Io(error) => error,
        other => io::Error::other(format!("{other:?}")),
    };

    // The header bypasses the CSV writer, which would quote the names, because scripts compare it literally.
    io::Write::write_all(&mut stdio::stdout(), (COLUMNS.join(",") + "\n").as_bytes())?;
    for row in rows {
        let mut cells: Vec<_> = row.cells.iter().collect();
        let is_last = last_attempts.contains(row);
        cells.insert(LAST, if is_last { "true" } else { "false" });
        writer.write_record(cells).map_err(unwrapped)?;
    }
    writer.flush()
}

/// Returns the cells of the row for `attempt`, in the order of [`COLUMNS`] but without the column `last`.
fn cells(header: &Header, attempt: &Attempt<'_>) -> StringRecord {
    let optional = |value: Option<&str>| text(value.unwrap_or_default().as_bytes());
    let number = |value: Option<i32>| value.map_or_default(|value| value.to_string());

    let is_body_cut = attempt.size.is_some();
    let ellipsis = if is_body_cut { "…" } else { "" };
    let seconds = attempt
        .duration_us
        .map(|us| format!("{:.3}", us as f64 / 1e6));
    // Spreadsheets would not recognize a timestamp with a `T` and a `Z` as a time.
    let timestamp = format_rfc3339_millis(time(attempt.start_ms)).to_string();
    let started = timestamp.replace('T', " ").replace('Z', "");
    let stderr = attempt.stderr.as_deref().unwrap_or_default();

    StringRecord::from(vec![
        text(attempt.body.as_bytes()) + ellipsis,
        attempt.outcome.as_ref().to_owned(),
        attempt.attempt.to_string(),
        seconds.unwrap_or_default(),
        started,
        text(header.host.as_bytes()),
        number(attempt.exit_status()),
        number(attempt.signal),
        optional(attempt.error.as_deref()),
        text(&error_line(stderr.as_bytes()).unwrap_or_default()),
        optional(attempt.log.as_deref()),
        text(attempt.id.as_bytes()),
        attempt.batch().unwrap_or_default(),
        attempt.replays.to_string(),
    ])
}

/// Escapes `bytes` to a single line, and puts `'` before text that a spreadsheet would take for a formula. Text after a
/// `;` is protected too, because a spreadsheet whose list separator is `;` starts a new cell there despite the quotes.
fn text(bytes: &[u8]) -> String {
    let escaped = escape(bytes);
    let parts = escaped.split(';').map(|part| {
        let start = part.trim_start_matches(|c: char| c.is_whitespace() || c == '"');
        let mark = if start.starts_with(FORMULA_STARTS) {
            "'"
        } else {
            ""
        };
        format!("{mark}{part}")
    });
    parts.collect::<Vec<_>>().join(";")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formulas_stay_text() {
        for (body, cell) in [
            ("a-b=c; d", "a-b=c; d"),
            ("=1+1", "'=1+1"),
            (" @SUM(A1)", "' @SUM(A1)"),
            ("-rf;+1", "'-rf;'+1"),
            ("\t=1\n=2", r"\t=1\n=2"),
        ] {
            assert_eq!(text(body.as_bytes()), cell);
        }
    }
}
