//! Formats a job's whole command for a message on stderr, as far as [`wq_base::command_text`] allows.

use super::record::word::{Word, display};
use wq_base::command_text::{Destination, Part};

/// What a suggested command line has in place of a command that is not shown. A shell rejects that line.
pub const PLACEHOLDER: &str = "<COMMAND>";

/// Formats `command` for a message. Returns `None` unless stderr is a terminal.
pub fn shown(command: &[Word]) -> Option<String> {
    let text = display(command);
    Part::Command
        .may_quote(text.as_bytes(), Destination::Stderr)
        .then_some(text)
}

/// Formats `command` for a suggested command line, or returns [`PLACEHOLDER`] unless stderr is a terminal.
pub fn or_placeholder(command: &[Word]) -> String {
    shown(command).unwrap_or_else(|| PLACEHOLDER.to_owned())
}

/// Returns `command` after a colon, or nothing unless stderr is a terminal.
pub fn after_colon(command: &[Word]) -> String {
    shown(command).map_or_else(String::new, |command| format!(": {command}"))
}
