//! Output for users and programs: text lines, JSON events and progress bars.

mod buffer;
mod color;
pub mod log_line;
pub mod marked;
pub mod progress;
mod report;
mod shorten;
mod stdout;
mod tagged;
mod totals;
mod wrap;

pub use buffer::SpillBuffer;
pub use color::Color;
pub use report::{Fields, LogFormat, Report, Verbosity, fit_to_terminal};
pub use shorten::{without_end, without_middle};
pub use stdout::{is_stdout_piped, stdout_fault, stdout_file};
pub use tagged::Tagger;
pub use totals::Totals;
pub use wrap::between_words;

use crate::text::is_terminal_control;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::{Value, json};
use std::fmt::Write as _;

/// Serializes `value` as one line. Every terminal control character is written as `\uNNNN`, even if
/// JSON does not require it, so the line is safe to display and still parses to the same value.
pub(crate) fn to_line(value: &Value) -> String {
    // In serialized JSON, control characters occur only inside strings, so replacing them with `\uNNNN` keeps the
    // value.
    let text = value.to_string();
    let mut line = String::with_capacity(text.len() + 1);
    let mut copied = 0;

    for (index, c) in text.char_indices().filter(|(_, c)| is_terminal_control(*c)) {
        line.push_str(&text[copied..index]);
        for unit in c.encode_utf16(&mut [0; 2]) {
            let _ = write!(line, "\\u{unit:04x}");
        }
        copied = index + c.len_utf8();
    }

    line.push_str(&text[copied..]);
    line.push('\n');
    line
}

/// Adds a task's body to a JSON event.
pub fn insert_body(fields: &mut Value, body: &[u8]) {
    insert_bytes(fields, "body", body);
}

/// Adds `bytes` to a JSON event as `name`, or as `name_base64` if they are not UTF-8.
pub fn insert_bytes(fields: &mut Value, name: &str, bytes: &[u8]) {
    match std::str::from_utf8(bytes) {
        Ok(text) => fields[name] = json!(text),
        Err(_) => fields[format!("{name}_base64")] = json!(BASE64_STANDARD.encode(bytes)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn escapes_terminal_controls() {
        let value = json!({ "a\u{9b}": "\x1b[2J\u{202e}\x7f\"\\ü" });
        let line = to_line(&value);
        assert_eq!(
            line,
            "{\"a\\u009b\":\"\\u001b[2J\\u202e\\u007f\\\"\\\\ü\"}\n"
        );
    }

    #[test]
    fn fuzz_json() {
        wq_fuzz::check(&any::<String>(), |text| {
            let value = json!({ "text": text });
            let line = to_line(&value);
            let json = line.trim_end_matches('\n');
            prop_assert!(!json.chars().any(is_terminal_control));
            prop_assert_eq!(serde_json::from_str::<Value>(json).unwrap(), value);
            Ok(())
        });
    }
}
