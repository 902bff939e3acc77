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

/// Returns a hint on what to type instead of `{%}` or an unquoted field name, which are passed literally.
pub fn literal_placeholder_hint(arguments: &[OsString], syntax: &Syntax) -> Option<&'static str> {
    let syntax = syntax.base();

    let is_slot_literal = !matches!(syntax, Syntax::Custom(_) | Syntax::Lists { .. });
    if is_slot_literal && texts_in_braces(arguments).any(|text| text == "%") {
        return Some(SLOT_HINT);
    }

    let has_split_field = *syntax == Syntax::Fields && arguments.iter().any(has_unclosed_field);
    has_split_field.then_some(QUOTING_HINT)
}

/// Whether `arguments` have a text such as `{1}` or `{2.}`, which `syntax` passes literally because it has neither
/// columns nor lists.
pub fn lacks_positions(arguments: &[OsString], syntax: &Syntax) -> bool {
    let is_position = |text| column_number(split_modifier(text).0).is_some();
    *syntax.base() == Syntax::Standard && texts_in_braces(arguments).any(is_position)
}

fn texts_in_braces(arguments: &[OsString]) -> impl Iterator<Item = &str> {
    let arguments = arguments.iter().map(|word| word.as_encoded_bytes());
    arguments.flat_map(braced_texts).map(|(_, text)| text)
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
