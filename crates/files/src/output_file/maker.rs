//! The digest by which a stamp remembers the command that has made an output, and the values that it got.

use super::short_digest;
use std::env;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Component, Path, PathBuf};

/// The bits of a command's digest that its values change.
const VALUE_BITS: u64 = 0xffff_ffff;

/// Which paths to the working directory are removed from the start of a value.
#[derive(Clone, Copy)]
pub(super) enum Prefix {
    /// Any path, even one through a symbolic link, as `$PWD` may be.
    Any,
    /// Only the real path, as in the stamps of release 1.0.0.
    Real,
}

/// Whether two digests are of the same command, whatever its values were.
pub(super) fn is_same_command(first: u64, second: u64) -> bool {
    (first ^ second) & !VALUE_BITS == 0
}

/// Mixes `values` into the digest of a `command`. Values that name `input_files` count as empty, because the stamp has
/// the versions of those files.
pub(super) fn with_values(
    command: u64,
    values: &[Vec<u8>],
    input_files: &[&Path],
    prefix: Prefix,
) -> u64 {
    let mut text = Vec::new();
    for value in values {
        let path = Path::new(OsStr::from_bytes(value));
        if !input_files.contains(&path) {
            text.extend(without_spelling(path, prefix).as_os_str().as_bytes());
        }
        text.push(0);
    }

    command ^ (short_digest(&text) & VALUE_BITS)
}

/// Spells a `value` that may be a path relative to the working directory, without `./` and a final slash.
fn without_spelling(value: &Path, prefix: Prefix) -> PathBuf {
    let parts = below_working_directory(value, prefix)
        .unwrap_or(value)
        .components();
    parts.filter(|part| *part != Component::CurDir).collect()
}

fn below_working_directory(value: &Path, prefix: Prefix) -> Option<&Path> {
    if !value.is_absolute() {
        return None;
    }
    let real = env::current_dir().ok()?;

    let leads_here = |path: &&Path| path.canonicalize().is_ok_and(|path| path == real);
    let start = match prefix {
        Prefix::Any if !value.starts_with(&real) => value.ancestors().find(leads_here)?,
        Prefix::Any | Prefix::Real => &real,
    };
    value.strip_prefix(start).ok()
}
