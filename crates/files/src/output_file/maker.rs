//! The digest by which a stamp remembers the command that has made an output, and the values that it got.

use super::short_digest;
use std::env;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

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
            text.extend(without_spelling(path).as_os_str().as_bytes());
        }
        text.push(0);
    }

    command ^ (short_digest(&text) & VALUE_BITS)
}

/// Spells a `value` that may be a path relative to the working directory, without `./` and a final slash.
fn without_spelling(value: &Path) -> PathBuf {
    let directory = value
        .is_absolute()
        .then(env::current_dir)
        .and_then(Result::ok);
    let relative = directory.and_then(|directory| value.strip_prefix(directory).ok());

    let parts = relative.unwrap_or(value).components();
    parts.filter(|part| *part != Component::CurDir).collect()
}
