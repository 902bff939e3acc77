//! Helpers for small files, and for the working directory.

use crate::fault::{Fault, Kind};
use rustix::fs::{FlockOperation, flock};
use std::env;
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::path::{Path, PathBuf};
use tempfile::NamedTempFile;

/// Reads a whole file, pipe or device, failing as soon as it exceeds `max_kib` KiB.
pub fn read_bounded(path: &Path, max_kib: u64) -> io::Result<Vec<u8>> {
    let mut reader = File::open(path)?.take(max_kib * 1024 + 1);
    let mut content = Vec::new();
    reader.read_to_end(&mut content)?;

    if reader.limit() == 0 {
        let text = format!("it is larger than {max_kib} KiB");
        return Err(io::Error::new(ErrorKind::FileTooLarge, text));
    }
    Ok(content)
}

/// Replaces the file at `path` atomically, so that a crash leaves either the old or the new content.
/// Only the owner may read the new file.
pub fn replace_file(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(path))?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist(path)?;
    Ok(())
}

/// Takes an exclusive lock on `file` without blocking. Returns `false` if another process holds a lock on it.
pub fn try_lock(file: &File) -> io::Result<bool> {
    match flock(file, FlockOperation::NonBlockingLockExclusive) {
        Err(rustix::io::Errno::WOULDBLOCK) => Ok(false),
        other => Ok(other.map(|()| true)?),
    }
}

/// Returns the working directory as the shell names it in `PWD`, which may lead through symbolic links.
/// Returns the physical path if `PWD` is unset or names another directory.
pub fn working_directory() -> Result<PathBuf, Fault> {
    let physical = env::current_dir().map_err(|error| {
        let text = format!("cannot find the working directory: {error}");
        Fault::new(Kind::Other, text)
    })?;

    let is_same = |path: &PathBuf| path.canonicalize().is_ok_and(|path| path == physical);
    let logical = env::var_os("PWD").map(PathBuf::from);
    let logical = logical.filter(|path| path.is_absolute() && is_same(path));
    Ok(logical.unwrap_or(physical))
}

/// The advice in an error about a file in [`state_home`].
pub const MOVE_STATE: &str = "to use another directory, set XDG_STATE_HOME";

/// Returns the directory in which `new_task` and `worker` keep their state: `work-queue` in
/// `XDG_STATE_HOME`, or else in `~/.local/state`.
pub fn state_home() -> Result<PathBuf, Fault> {
    let absolute = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .filter(|path| path.is_absolute())
    };

    let path = absolute("XDG_STATE_HOME").or_else(|| Some(absolute("HOME")?.join(".local/state")));
    let text = "a directory for state is needed: set XDG_STATE_HOME or HOME to an absolute path";
    let path = path.ok_or_else(|| Fault::new(Kind::Config, text))?;
    Ok(path.join("work-queue"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_inclusive() {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(1024).unwrap();
        assert_eq!(read_bounded(file.path(), 1).unwrap().len(), 1024);
        file.as_file().set_len(1025).unwrap();
        let error = read_bounded(file.path(), 1).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::FileTooLarge);
    }
}
