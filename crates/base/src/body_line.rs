//! Shows task bodies to people.

use crate::escape;

/// The maximum number of bytes of a task's body that are shown in a text message. JSON events contain the whole body.
const LINE_MAX: usize = 1024;

/// Formats a body as one escaped, truncated line.
pub fn line(body: &[u8]) -> String {
    truncated_line(body, body.len())
}

/// Formats a task's body as one escaped line, truncated if it is long. `bytes` may be only the start of the body, whose
/// full length is `size`.
pub fn truncated_line(bytes: &[u8], size: usize) -> String {
    match bytes.get(..LINE_MAX) {
        Some(prefix) if size > LINE_MAX => format!("{}… ({size} bytes)", visible(prefix)),
        _ => visible(bytes),
    }
}

/// Escapes control characters, trailing spaces and zero-width characters. An invisible character in
/// a file name would otherwise make "not found" inexplicable.
fn visible(bytes: &[u8]) -> String {
    let text = escape(bytes);
    let seen = text.trim_end_matches(' ');
    let spaces = "\\x20".repeat(text.len() - seen.len());

    let is_invisible = |c: char| matches!(c, '\u{ad}' | '\u{200b}' | '\u{2060}' | '\u{feff}');
    if !seen.contains(is_invisible) {
        return seen.to_owned() + &spaces;
    }

    let parts = seen.chars().map(|c| match c {
        c if is_invisible(c) => c.escape_unicode().to_string(),
        c => c.to_string(),
    });
    parts.chain([spaces]).collect()
}
