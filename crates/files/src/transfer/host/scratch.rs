//! The private directory that holds all files of one session on a host.
//!
//! The directory is `PARENT/wq-scratch-MACHINE-ID`, with short digests for both, because the path of a socket that a
//! command makes there may have only about 100 bytes. Its session holds a lock on a file beside it, with `.lock` added,
//! so a later session can tell what a killed session has left. The machine's name keeps hosts with a common home from
//! judging each other's locks, which they may not see.

use crate::output_file::{remove_tree, shown};
use ring::digest::{SHA256, digest};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{self, Path, PathBuf};
use uuid::Uuid;

const LOCK_SUFFIX: &str = ".lock";

/// How often a directory is emptied, if commands that are being killed still write to it.
const MAX_REMOVALS: usize = 5;

const PREFIX: &str = "wq-scratch-";

/// How many hexadecimal digits stand for the machine, and for the session.
const DIGITS: usize = 6;

pub struct Scratch {
    path: PathBuf,
    _lock: File,
}

impl Scratch {
    /// Creates a scratch directory in `parent`, after removing those that dead sessions of this `machine` have left.
    pub fn create(parent: &Path, machine: &str) -> io::Result<Self> {
        let parent = path::absolute(parent)?;
        private_directory().recursive(true).create(&parent)?;

        let prefix = format!("{PREFIX}{}-", short_name(machine.as_bytes()));
        remove_abandoned(&parent, &prefix);

        loop {
            let path = parent.join(format!("{prefix}{}", short_name(Uuid::now_v7().as_bytes())));
            let mut options = File::options();
            options.write(true).create_new(true).mode(0o600);
            let lock = match options.open(lock_of(&path)) {
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => continue,
                lock => lock?,
            };
            let _ = flock(&lock, FlockOperation::LockExclusive);

            // Another session may have taken the new file for an abandoned lock, before it was locked.
            if lock_of(&path).exists() {
                let scratch = Self { path, _lock: lock };
                private_directory().create(&scratch.path)?;
                return Ok(scratch);
            }
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn remove(&self) {
        remove(&self.path);
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.remove();
    }
}

pub fn describe_full_disk(parent: &Path) -> String {
    format!(
        "the disk of {} is full (--workdir names another place)",
        shown(parent)
    )
}

fn short_name(bytes: &[u8]) -> String {
    let hash = digest(&SHA256, bytes);
    let start = hash.as_ref().iter().take(DIGITS / 2);
    start
        .map(|byte| format!("{byte:02x}"))
        .collect::<Vec<_>>()
        .concat()
}

fn private_directory() -> DirBuilder {
    let mut builder = DirBuilder::new();
    builder.mode(0o700);
    builder
}

fn lock_of(directory: &Path) -> PathBuf {
    let mut path = directory.as_os_str().to_owned();
    path.push(LOCK_SUFFIX);
    path.into()
}

/// Removes the scratch directories in `parent` that dead sessions have left. Each is found by its lock file.
fn remove_abandoned(parent: &Path, prefix: &str) {
    let Ok(entries) = fs::read_dir(parent) else {
        return;
    };

    for entry in entries.flatten() {
        // A lock file is named after its directory: `prefix`, hexadecimal digits, and then the suffix.
        let file_name = entry.file_name();
        let Some(directory_name) = file_name
            .to_str()
            .and_then(|name| name.strip_suffix(LOCK_SUFFIX))
        else {
            continue;
        };

        let has_our_name = directory_name
            .strip_prefix(prefix)
            .is_some_and(|id| id.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let is_our_file = entry
            .metadata()
            .is_ok_and(|file| file.is_file() && file.uid() == rustix::process::geteuid().as_raw());
        if !has_our_name || !is_our_file {
            continue;
        }

        let Ok(lock) = File::options().write(true).open(entry.path()) else {
            continue;
        };
        // A live session holds its lock, so getting the lock proves that the session is dead.
        if flock(&lock, FlockOperation::NonBlockingLockExclusive).is_ok() {
            remove(&parent.join(directory_name));
        }
    }
}

/// Removes a scratch `directory`. Its lock stays if anything is left, so that the next session tries again.
fn remove(directory: &Path) {
    for _ in 0..MAX_REMOVALS {
        remove_tree(directory);
        if directory.symlink_metadata().is_err() {
            let _ = fs::remove_file(lock_of(directory));
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_session_removes_only_what_dead_sessions_of_its_machine_have_left() {
        let parent = tempfile::tempdir().unwrap();
        let leave = |machine: &str| {
            let name = format!("wq-scratch-{machine}-{}", Uuid::now_v7().simple());
            let directory = parent.path().join(name);
            fs::create_dir_all(directory.join("work")).unwrap();
            fs::write(lock_of(&directory), "").unwrap();
            directory
        };
        let live = Scratch::create(parent.path(), "a").unwrap();
        let dead = leave(&short_name(b"a"));
        let foreign = leave("a-b");

        drop(Scratch::create(parent.path(), "a").unwrap());

        assert!(live.path().exists() && foreign.exists() && !dead.exists());
        assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 4);
        assert_eq!(live.path().metadata().unwrap().mode() & 0o777, 0o700);
    }
}
