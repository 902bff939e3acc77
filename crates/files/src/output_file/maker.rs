//! The digest by which a stamp remembers the command that has made an output, and the values that it got.

use super::{parent, short_digest};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

/// The bits of a command's digest that its values change.
const VALUE_BITS: u64 = 0xffff_ffff;

/// Whether two digests are of the same command, whatever its values were.
pub(super) fn is_same_command(first: u64, second: u64) -> bool {
    (first ^ second) & !VALUE_BITS == 0
}

/// Mixes `values` into the digest of a `command`. Values that name `input_files` count as empty, because the stamp has
/// the versions of those files.
pub(super) fn with_values(command: u64, values: &[Vec<u8>], input_files: &[&Path]) -> u64 {
    let mut text = Vec::new();
    for value in values {
        let path = Path::new(OsStr::from_bytes(value));
        if !input_files.contains(&path) {
            text.extend(without_spelling(path).as_bytes());
        }
        text.push(0);
    }

    command ^ (short_digest(&text) & VALUE_BITS)
}

/// Returns only the last part of a `value` that is a path, such as a directory. A date or a URL stays whole.
fn without_spelling(value: &Path) -> &OsStr {
    let whole = value.as_os_str();
    match value.file_name() {
        Some(name) if name != whole && parent(value).is_dir() => name,
        _ => whole,
    }
}
