//! Hints for arguments that look like placeholders but are plain text.

use crate::braces::braced;
use crate::parse::{Syntax, column_number};
use crate::path::split_modifier;
use std::ffi::OsString;
use std::path::Path;

const SLOT_HINT: &str = "`{%}` is not replaced by the slot number; read $WORKER_SLOT (from 1) in the \
    command, or name a variable with --process-slot-var NAME (from 0)";

const QUOTING_HINT: &str = "an unclosed `{` is passed as it is; quote a field name that contains \
    spaces, as in '{File name}'";

const LOG_DIR_HINT: &str = "--log-dir takes no placeholders, so all logs go to a directory with \
    exactly that name; to find a task's log by its body, use `worker logs TEXT`";

/// Returns hints on what to type instead of text that is passed literally, such as `{%}`, `{1}` without `--colsep`,
/// or an unquoted field name.
pub fn literal_placeholder_hints(arguments: &[OsString], syntax: &Syntax) -> Vec<String> {
    let syntax = syntax.base();
    let candidates = || {
        arguments
            .iter()
            .flat_map(|argument| braced_texts(argument.as_encoded_bytes()))
            .map(|(_, text)| text)
    };
    let mut hints = Vec::new();

    let is_slot_literal = !matches!(syntax, Syntax::Custom(_) | Syntax::Lists { .. });
    if is_slot_literal && candidates().any(|text| text == "%") {
        hints.push(SLOT_HINT.to_owned());
    }

    // `{1}` in a command that has neither columns nor lists.
    let is_position = |text: &str| column_number(split_modifier(text).0).is_some();
    if *syntax == Syntax::Standard
        && let Some(column) = candidates().find(|text| is_position(text))
    {
        hints.push(format!(
                "`{{{column}}}` is passed as it is; add --colsep STR to split the body into columns, or write \
                 `{{}}` for the whole body"
            ));
    }

    // `{3}` in a command that has only two lists.
    let has_numbered_lists = matches!(syntax, Syntax::Lists { custom: None, .. });
    if has_numbered_lists {
        let is_unfilled = |text: &&str| {
            is_position(text) && !syntax.has_placeholder(format!("{{{text}}}").as_bytes())
        };
        if let Some(text) = candidates().find(is_unfilled) {
            hints.push(format!(
                "`{{{text}}}` is passed as it is, because no list has that number; columns need --colsep STR"
            ));
        }
    }

    // `{-1}` in a command that has columns or lists.
    let has_positions = has_numbered_lists || matches!(syntax, Syntax::Columns { .. });
    if has_positions {
        let is_negative = |text: &&str| text.strip_prefix('-').is_some_and(is_position);
        if let Some(text) = candidates().find(is_negative) {
            hints.push(format!(
                "`{{{text}}}` is passed as it is, because negative positions are not supported"
            ));
        }
    }

    if *syntax == Syntax::Fields && arguments.iter().any(has_unclosed_field) {
        hints.push(QUOTING_HINT.to_owned());
    }

    hints
}

/// Returns a warning if `directory`, the value of `--log-dir`, seems to contain a placeholder.
pub fn log_dir_hint(directory: &Path, syntax: &Syntax) -> Option<&'static str> {
    let name = directory.as_os_str().as_encoded_bytes();
    // Test with the syntax of `--fields` too, which takes anything in braces for a placeholder.
    if Syntax::Fields.has_placeholder(name) || syntax.has_placeholder(name) {
        return Some(LOG_DIR_HINT);
    }
    None
}

/// Whether an argument ends in `{name`, as when the shell has split `{File name}`.
fn has_unclosed_field(argument: &OsString) -> bool {
    argument
        .to_string_lossy()
        .rsplit_once('{')
        .is_some_and(|(before, name)| {
            !before.ends_with('{') && !name.is_empty() && name.chars().all(char::is_alphanumeric)
        })
}

/// Returns each text in braces in `argument`, together with the bytes that precede it. Leaves out shell parameters such
/// as `${name}`, and repeat counts of regular expressions such as `[0-9]{2}`.
pub(super) fn braced_texts(argument: &[u8]) -> impl Iterator<Item = (&[u8], &str)> {
    memchr::memchr_iter(b'{', argument).filter_map(|at| match argument.split_at(at) {
        ([.., b'$' | b']' | b')'] | [.., b'\\', _], _) => None,
        (before, rest) => Some((before, braced(rest)?)),
    })
}
