//! The digests by which an output remembers the command that has made an output, and the values that it got.

use super::short_digest;
use memchr::memmem;
use std::cmp::Reverse;
use std::env;
use std::ffi::{OsStr, OsString};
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

/// Returns the digest of `values`, in which paths have lost their spelling. Values that name one of the `files`, which are
/// spelled that way too, count as empty.
pub(super) fn plain_digest(values: &[Vec<u8>], files: &[PathBuf]) -> u64 {
    let mut text = Vec::new();
    for value in values {
        let typed = Path::new(OsStr::from_bytes(value));
        let plain = without_spelling(typed, Prefix::Any);

        // In any other text, as in `s/a//g`, each slash counts.
        let is_path = || {
            value.starts_with(b"./") || plain.is_absolute() != typed.is_absolute() || typed.exists()
        };
        if !files.contains(&plain) {
            text.extend(if is_path() {
                plain.as_os_str().as_bytes()
            } else {
                value
            });
        }
        text.push(0);
    }
    short_digest(&text)
}

/// Returns a digest of `command` that stays the same if its project moves. `directories` are the paths of its working
/// directory, which a shell may have put into the command as `$PWD`.
pub fn portable_digest(command: &[OsString], mut directories: [PathBuf; 2]) -> u64 {
    // One path may end in the other, as `/private/tmp` does in `/tmp`.
    directories.sort_by_key(|directory| Reverse(directory.as_os_str().len()));

    let mut text = command.join("\0".as_ref()).into_encoded_bytes();
    for directory in directories.iter().filter(|path| path.parent().is_some()) {
        text = without_path(&text, directory.as_os_str().as_bytes());
    }
    short_digest(&text)
}

/// Replaces `path` in `text` with two NULs, except where its last name goes on.
fn without_path(text: &[u8], path: &[u8]) -> Vec<u8> {
    let continues_name =
        |byte: &u8| byte.is_ascii_alphanumeric() || !byte.is_ascii() || b"._-".contains(byte);

    let mut result = Vec::new();
    let mut copied = 0;
    for start in memmem::find_iter(text, path) {
        let end = start + path.len();
        if !text.get(end).is_some_and(continues_name) {
            result.extend_from_slice(&text[copied..start]);
            result.extend_from_slice(b"\0\0");
            copied = end;
        }
    }

    result.extend_from_slice(&text[copied..]);
    result
}

/// Spells a `value` that may be a path relative to the working directory, without `./` and a final slash.
pub(super) fn without_spelling(value: &Path, prefix: Prefix) -> PathBuf {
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
