//! The lines of a job log, in the format of GNU parallel.

use crate::base::escape;
use crate::new_task::results::TaskResult;
use crate::task::TaskBody;
use std::borrow::Cow;
use std::fmt::Write as _;
use std::str::FromStr;
use std::time::{Duration, UNIX_EPOCH};

/// The names of the columns.
pub const HEADER: &str =
    "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n";

/// The columns of a line that matter for resuming.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Line<'a> {
    /// The task's place in its list, from 1.
    pub number: u64,
    pub has_failed: bool,
    /// The body, as [`command`] writes it.
    pub command: Cow<'a, [u8]>,
}

/// The columns of a line that is to be written.
pub struct Row<'a> {
    pub number: u64,
    pub host: Option<&'a str>,
    /// The start of the last attempt, since 1970.
    pub started: Duration,
    pub elapsed: Duration,
    /// The sizes of the body and of stdout, in bytes.
    pub sent: usize,
    pub received: u64,
    /// The exit code and the signal, at least one of which is 0.
    pub exit_status: (u8, u8),
    /// The `Command` column, which must contain no newline or tab.
    pub command: &'a str,
}

/// Formats a result as a line, with its newline.
pub fn format_line(result: &TaskResult) -> String {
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
        command: &body.map(command).unwrap_or_default(),
    })
}

/// Formats a line, with its newline.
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
        row.command,
    )
}

/// Parses a line without its newline, as written by `new_task` or GNU parallel.
pub fn parse_line(line: &[u8]) -> Option<Line<'_>> {
    let columns: Vec<&[u8]> = line.splitn(9, |byte| *byte == b'\t').collect();
    let [seq, host, _, _, _, _, exit_code, signal, command] = columns[..] else {
        return None;
    };
    // GNU parallel writes -1 for a job that it killed.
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

/// Escapes a body for the `Command` column. Backslashes are doubled, so that different bodies never
/// look alike. A truncated body is marked.
pub fn command(body: &TaskBody) -> String {
    let pieces = body.bytes.split(|byte| *byte == b'\\').map(escape);
    let pieces: Vec<String> = pieces.collect();
    let mut command = pieces.join("\\\\");
    if !body.is_whole() {
        // The single backslash distinguishes the marker from any body.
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

/// Returns the `Host` column, without whitespace because readers split on it.
fn host(name: Option<&str>) -> String {
    // GNU parallel calls its own host `:`.
    let name = name.filter(|name| !["", ":"].contains(name));
    escape(name.unwrap_or("-").as_bytes()).replace(char::is_whitespace, "_")
}
