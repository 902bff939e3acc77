//! The lines of a job log, in the format of GNU parallel.

use crate::results::TaskResult;
use std::borrow::Cow;
use std::fmt::Write as _;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};
use wq_base::{FORMULA_STARTS, escape};
use wq_queue::task::TaskBody;

/// The first line of a job log, which names its columns.
pub(super) const HEADER: &str =
    "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n";

/// What keeps a cell from being a formula or a quotation in a spreadsheet. To a shell, it is an empty part of a word.
const TEXT_MARK: &str = "''";

/// The columns of a job log line that `--resume` needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Line<'a> {
    /// The task's place in its list, from 1.
    pub number: u64,
    pub has_failed: bool,
    /// The task's body, escaped as [`command`] writes it.
    pub command: Cow<'a, [u8]>,
}

/// The columns of a job log line that is to be written.
pub struct Row<'a> {
    pub number: u64,
    pub host: Option<&'a str>,
    /// When the task's last attempt started, as the time since 1970.
    pub started: Duration,
    pub elapsed: Duration,
    /// The size of the task's body in bytes. `received` is the size of its stdout.
    pub sent: usize,
    pub received: u64,
    /// The exit code and the signal, at least one of which is 0.
    pub exit_status: (u8, u8),
    /// The `Command` column, which must contain no newline or tab.
    pub command: &'a str,
}

/// Formats a task's result as a job log line, including the newline.
pub(super) fn format_line(result: &TaskResult) -> String {
    let started = result
        .started
        .and_then(|at| at.duration_since(UNIX_EPOCH).ok());
    let body = result.body.as_deref();

    format_row(&Row {
        number: result.number,
        host: result.host.as_deref(),
        started: started.unwrap_or_default(),
        elapsed: result.elapsed.unwrap_or_default(),
        sent: body.map_or(0, |body| body.size),
        received: result.stdout.len() as u64,
        exit_status: exit_status(result),
        command: &body.map_or_default(command),
    })
}

/// Formats `row` as a job log line, including the newline.
pub fn format_row(row: &Row<'_>) -> String {
    let (exit_code, signal) = row.exit_status;
    format!(
        "{}\t{}\t{}.{:03}\t{:10.3}\t{}\t{}\t{exit_code}\t{signal}\t{}\n",
        row.number,
        host(row.host),
        row.started.as_secs(),
        row.started.subsec_millis(),
        row.elapsed.as_secs_f64(),
        row.sent,
        row.received,
        as_text(row.command),
    )
}

/// Puts [`TEXT_MARK`] before the first word of `cell` if a spreadsheet would not read the cell as plain text. A cell that
/// already looks marked gets another mark, so that different cells stay different.
fn as_text(cell: &str) -> Cow<'_, str> {
    let Some((indent, text)) = split_at_mark(cell) else {
        return cell.into();
    };
    format!("{indent}{TEXT_MARK}{text}").into()
}

/// Returns `cell` without the marks of [`as_text`], as GNU parallel and the releases up to 1.2.0 write it.
pub(super) fn without_marks(cell: &str) -> Cow<'_, str> {
    let Some((indent, text)) = split_at_mark(cell) else {
        return cell.into();
    };
    format!("{indent}{}", text.trim_start_matches(TEXT_MARK)).into()
}

/// Splits `cell` after its leading whitespace, or returns `None` if the cell needs no mark.
fn split_at_mark(cell: &str) -> Option<(&str, &str)> {
    let (indent, text) = cell.split_at(cell.len() - cell.trim_start().len());
    let unmarked = text.trim_start_matches(TEXT_MARK);
    let needs_mark = unmarked.starts_with(FORMULA_STARTS) || unmarked.starts_with('"');
    needs_mark.then_some((indent, text))
}

/// Parses a job log line that `new_task` or GNU parallel wrote. `line` must not include the newline.
pub(super) fn parse_line(line: &[u8]) -> Option<Line<'_>> {
    let columns: Vec<&[u8]> = line.splitn(9, |byte| *byte == b'\t').collect();
    let [seq, host, _, _, _, _, exit_code, signal, command] = columns[..] else {
        return None;
    };

    // The exit code is parsed as signed, because GNU parallel writes -1 for a job that it killed.
    let exit_code: i64 = number(exit_code)?;
    let signal: i64 = number(signal)?;

    Some(Line {
        number: number(seq).filter(|number| *number > 0)?,
        has_failed: (exit_code, signal) != (0, 0),
        command: match host {
            // The host `:` marks a line from GNU parallel, which does not escape the command.
            b":" => {
                let body = TaskBody::whole(command.to_vec());
                self::command(&body).into_bytes().into()
            }
            _ => command.into(),
        },
    })
}

fn number<T: FromStr>(column: &[u8]) -> Option<T> {
    std::str::from_utf8(column).ok()?.parse().ok()
}

/// Escapes a task's body for the job log's `Command` column. Backslashes are doubled, so that
/// different bodies never look alike. A truncated body gets a suffix with its full size.
pub fn command(body: &TaskBody) -> String {
    let pieces = body.bytes.split(|byte| *byte == b'\\').map(escape);
    let pieces: Vec<String> = pieces.collect();
    let mut command = pieces.join("\\\\");

    if !body.is_whole() {
        // This suffix cannot be mistaken for part of a body, whose backslashes are doubled.
        let _ = write!(command, "\\… ({} bytes)", body.size);
    }
    command
}

/// Returns the `Exitval` and `Signal` columns. At least one is 0, as in GNU parallel.
fn exit_status(result: &TaskResult) -> (u8, u8) {
    match (result.exit_code, result.signal) {
        (None, Some(signal @ 1..)) => (0, signal),
        _ if result.is_success() => (0, 0),
        // A failed task must not look successful.
        _ => (result.status().max(1), 0),
    }
}

/// Returns the job log's `Host` column. Whitespace is replaced, because tools that read the log
/// split lines at whitespace.
fn host(name: Option<&str>) -> String {
    // The name `:` is avoided, because in a job log it marks a line that GNU parallel wrote for its own host.
    let Some(name) = name.filter(|name| !["", ":"].contains(name)) else {
        return "-".to_owned();
    };
    as_text(&escape(name.as_bytes()).replace(char::is_whitespace, "_")).into_owned()
}
