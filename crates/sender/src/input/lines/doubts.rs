//! Warns about lines that are sent as they are, but may not be the tasks that the user means.

use crate::input::json_advice::pipeline;
use memchr::memchr3_iter;
use wq_base::BOM;

const NUL: &str = "contains a NUL byte; NUL-terminated tasks, such as those of `find -print0`, need --null; UTF-16 \
    needs a byte order mark";
const CARRIAGE_RETURN: &str =
    "contains a carriage return; if that is meant to end a line, use `tr '\\r' '\\n'`";
const INNER_BOM: &str = "contains a byte order mark (U+FEFF); if the list was joined \
    from several files, one of the files lacks its last newline, \
    and two lines are sent as one task";
const TRAILING_SPACE: &str = "ends with a space, which is sent as part of it";

/// The no-break space, which often ends text that was copied from a web page or a spreadsheet.
const NO_BREAK_SPACE: &[u8] = "\u{a0}".as_bytes();

/// Checks input lines for likely mistakes, such as a trailing space, and gives each kind of warning once per list.
#[derive(Debug, Default)]
pub(super) struct Doubts {
    reported: Vec<&'static str>,
}

impl Doubts {
    /// Returns a warning if `line`, the body of task `number`, is suspicious in a way that has not been reported yet.
    pub(super) fn new_warning(&mut self, number: u64, line: &[u8]) -> Option<String> {
        if number == 1
            && let Some(warning) = pretty_json_warning(line)
        {
            return Some(warning);
        }

        let doubt = hidden_line_end(line).or_else(|| hidden_space(line))?;
        if self.reported.contains(&doubt) {
            return None;
        }

        self.reported.push(doubt);
        Some(format!("task {number} of the list {doubt}"))
    }
}

/// Returns a warning if `line` contains a NUL, a CR or a byte order mark, which suggests that it
/// was meant to be several tasks.
fn hidden_line_end(line: &[u8]) -> Option<&'static str> {
    memchr3_iter(b'\0', b'\r', BOM[0], line).find_map(|at| match line[at] {
        b'\0' => Some(NUL),
        b'\r' => Some(CARRIAGE_RETURN),
        _ if line[at..].starts_with(BOM) => Some(INNER_BOM),
        _ => None,
    })
}

/// Returns a warning if text ends with a space, which an editor does not show. A tab is accepted, because it marks an
/// empty last column.
fn hidden_space(line: &[u8]) -> Option<&'static str> {
    let ends_with_space = line.ends_with(b" ") || line.ends_with(NO_BREAK_SPACE);
    let has_text = !line.trim_ascii_end().is_empty();
    (ends_with_space && has_text).then_some(TRAILING_SPACE)
}

/// Returns a warning if `first_line` opens a JSON document of several lines.
fn pretty_json_warning(first_line: &[u8]) -> Option<String> {
    let filter = match first_line.trim_ascii() {
        b"[" | b"[{" => "'.[]'",
        b"{" => ".",
        _ => return None,
    };
    Some(format!(
        "the list looks like pretty-printed JSON, but each line is sent as a task; use {}",
        pipeline(filter)
    ))
}
