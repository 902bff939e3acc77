//! Picks from the end of a command's stderr what is worth showing.

mod r_script;
mod remarks;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

/// The maximum number of lines at the end of stderr that are searched for the error. This bounds the work for a dead
/// letter from another program, whose stored stderr may have any length.
const MAX_LINES: usize = 1000;

/// The prefix that marks a rescued error line. If shortening a command's stderr cuts off the line that explains the
/// failure, that line is put back at the start, with this prefix.
const KEPT_ERROR: &[u8] = b"[earlier error] ";

/// Returns the line of `stderr` that explains a failure.
///
/// This is the last line that is neither indented (like a stack frame) nor a generic closing remark, such as a hint to
/// try `--help` (see `remarks`). If there is no such line, the result is the first closing remark, or else the last
/// line.
pub fn error_line(stderr: &[u8]) -> Option<Cow<'_, [u8]>> {
    // If `stderr` was shortened, its error line may have been moved to the start.
    if let Some(kept) = stderr.strip_prefix(KEPT_ERROR) {
        return kept.split(|byte| *byte == b'\n').next().map(Cow::from);
    }

    let lines = last_lines_with_text(stderr);
    let last_line = *lines.last()?;

    // Walk backwards from the last line, skipping indented lines and closing remarks.
    let mut first_remark = None;
    let mut remaining = &lines[..];
    while let [earlier_lines @ .., line] = remaining {
        // An error of the R language has its own format.
        if let Some(r_error) = r_script::error(remaining) {
            return Some(r_error.into());
        }

        if is_indented(line) {
            remaining = earlier_lines;
        } else if let Some(remark_start) = remarks::start_of_last(remaining) {
            first_remark = Some(remaining[remark_start]);
            remaining = &remaining[..remark_start];
        } else {
            return Some(line.trim_ascii().into());
        }
    }

    Some(first_remark.unwrap_or(last_line).trim_ascii().into())
}

/// Returns the last `MAX_LINES` lines of `stderr` that have a letter or a digit, in their original order.
fn last_lines_with_text(stderr: &[u8]) -> Vec<&[u8]> {
    let mut lines: Vec<&[u8]> = stderr
        .rsplit(|byte| b"\n\r".contains(byte))
        .filter(|line| String::from_utf8_lossy(line).contains(char::is_alphanumeric))
        .take(MAX_LINES)
        .collect();
    lines.reverse();
    lines
}

fn is_indented(line: &[u8]) -> bool {
    matches!(line, [b' ' | b'\t', ..])
}

/// Returns the last `limit` bytes of `text`, preceded by `mark` if anything was cut off.
pub fn last_bytes(text: &[u8], limit: usize, mark: &str) -> Vec<u8> {
    match text.len().saturating_sub(limit) {
        0 => text.to_vec(),
        cut => [mark.as_bytes(), &text[cut..]].concat(),
    }
}

/// Shortens a failed command's stderr to its [`last_bytes`]. If those bytes lack the [`error_line`], as after a
/// long stack trace, the error line is put first and fewer bytes of the end are kept.
pub fn shorten(stderr: &[u8], limit: usize, mark: &str) -> Vec<u8> {
    let end = last_bytes(stderr, limit, mark);
    if stderr.len() <= limit {
        return end;
    }
    let Some(error) = error_line(stderr).filter(|error| Some(error) != error_line(&end).as_ref())
    else {
        return end;
    };

    let head = [KEPT_ERROR, &error[..error.len().min(limit / 2)], b"\n"].concat();
    let end = last_bytes(stderr, limit.saturating_sub(head.len()), mark);
    [head, end].concat()
}

/// Returns the lines of `stderr` as a terminal would show them, so a progress bar appears only in its last state.
pub fn visible_lines(stderr: &str) -> impl DoubleEndedIterator<Item = &str> {
    stderr.lines().map(|line| {
        let mut states = line.rsplit('\r');
        states
            .find(|state| !state.trim().is_empty())
            .unwrap_or_default()
    })
}

/// Returns `status`, such as `exit code 1`, followed by the error line of `stderr` unless `status` already contains
/// that line.
pub fn describe_failure(status: &str, stderr: &[u8]) -> String {
    let line = error_line(stderr).unwrap_or_default();
    match String::from_utf8_lossy(&line) {
        line if status.contains(&*line) => status.to_owned(),
        line => format!("{status}: {line}"),
    }
}
