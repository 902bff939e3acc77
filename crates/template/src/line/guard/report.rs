//! Reads the line that a guard prints to stderr before it ends a script.

use memchr::{memmem, memrchr};

/// The places that the line can name.
pub(super) const BEFORE_PIPE: &str = "before a pipe";
pub(super) const IN_SUBSTITUTION: &str = "in <(...) or >(...)";

/// The cause and the way out, if the guard's line is missing because the script has redirected its stderr.
pub const UNNAMED_PIPE_FAILURE: &str = "a command has failed before a pipe, in <(...) or in >(...) (if that is harmless, write: { COMMAND || true; })";

/// Removes from `stderr` the line with which a guard has ended a script, and returns the cause and the way out.
pub fn take_pipe_failure(stderr: &mut Vec<u8>) -> Option<String> {
    let find = |place| {
        let words = format!(" has failed {place}, with exit code ");
        Some((memmem::rfind(stderr, words.as_bytes())?, place))
    };
    let (middle, place) = find(BEFORE_PIPE).max(find(IN_SUBSTITUTION))?;

    // The name is in backquotes, because it may follow a line that the program has not ended.
    let before = &stderr[..middle.saturating_sub(1)];
    let start = memrchr(b'`', before).unwrap_or(middle);
    let length = stderr[middle..]
        .split_inclusive(|byte| *byte == b'\n')
        .next();
    let end = middle + length.map_or(0, <[u8]>::len);

    let name = String::from_utf8_lossy(&stderr[start..middle]).replace('`', "");
    let way_out = match place {
        BEFORE_PIPE => format!("{{ {name} … || true; }} | …"),
        _ => "(… || true)".to_owned(),
    };

    let line: Vec<u8> = stderr.drain(start..end).collect();
    let line = String::from_utf8_lossy(line.trim_ascii());
    Some(format!("{line} (if that is harmless, write: {way_out})"))
}
