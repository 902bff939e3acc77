//! Prints a line to stderr at any time, without landing inside a line of other output.

use crate::open_line::{is_line_open, is_stdout_in_log};
use crate::stdio;
use std::io::Write as _;

/// Prints `line` as a line of its own. A thread that prints an output in several writes keeps `line` out of that
/// output by holding the lock of its stream.
pub fn print(line: &str) {
    // A stdout that goes elsewhere may be blocked by its reader, which must not hold up the line.
    let _stdout = is_stdout_in_log().then(stdio::stdout);
    let mut stderr = stdio::stderr();

    let line_end = if is_line_open() { "\n" } else { "" };
    // A failure to write to stderr cannot be reported.
    let _ = stderr.write_all(format!("{line_end}{line}\n").as_bytes());
}
