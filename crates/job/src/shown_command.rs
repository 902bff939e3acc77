//! Keeps a job's command out of logs. The shell may have put an API key into any word of the command, and stderr is
//! often a log that other people read. So messages repeat the command only if stderr is a terminal.

use super::record::word::{Word, display};
use std::io::{self, IsTerminal as _};

/// What a suggested command line has in place of a command that is not shown. A shell rejects that line.
pub const PLACEHOLDER: &str = "<COMMAND>";

/// Formats `command` for a message. Returns `None` unless stderr is a terminal.
pub fn shown(command: &[Word]) -> Option<String> {
    io::stderr().is_terminal().then(|| display(command))
}

/// Formats `command` for a suggested command line, or returns [`PLACEHOLDER`] unless stderr is a terminal.
pub fn or_placeholder(command: &[Word]) -> String {
    shown(command).unwrap_or_else(|| PLACEHOLDER.to_owned())
}

/// Returns `command` after a colon, or nothing unless stderr is a terminal.
pub fn after_colon(command: &[Word]) -> String {
    shown(command).map_or_else(String::new, |command| format!(": {command}"))
}

/// Returns `command` in parentheses after a space, or nothing unless stderr is a terminal.
pub fn in_parentheses(command: &[Word]) -> String {
    shown(command).map_or_else(String::new, |command| format!(" ({command})"))
}
