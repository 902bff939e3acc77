//! The hidden directory in which an attempt writes its output.
//!
//! An attempt to make `DIR/NAME` writes `DIR/.wq-DIGEST/ID.MARK/NAME`, and stores its inventory in
//! `DIR/.wq-DIGEST/ID.inputs`. The digest is that of `NAME`, so a later attempt finds what a killed attempt has left
//! without listing `DIR`. The ID is a UUID v7, which no other attempt has.
//!
//! A running attempt holds a lock on its directory. That lock may not be visible on other hosts, so a directory is
//! *evicted* by renaming it before it is emptied, and its attempt commits nothing from then on.

use super::mark::Mark;
use super::{name_digest, new_id, parent, tree};
use memchr::memmem;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{self, Path, PathBuf};
use uuid::Uuid;

const PREFIX: &str = ".wq-";

/// The number of hexadecimal digits after [`PREFIX`].
const DIGITS: usize = 16;

/// The extension that one attempt's directory gets while another attempt deletes it.
const EVICTED: &str = "evicted";

/// The extension of an attempt's inventory.
const INVENTORY: &str = "inputs";

/// The file that appears in the directory of a running attempt when another attempt has committed the output.
const SUPERSEDED: &str = ".wq-superseded";

/// The maximum number of tries to create an attempt's directory. A try fails if another attempt at the same task ends
/// and removes the shared parent directory at that moment.
const MAX_TRIES: usize = 10;

/// The directory of a running attempt.
pub(super) struct Staging {
    directory: PathBuf,
    /// The open directory. It holds the lock, and keeps the directory's inode number from being reused.
    handle: File,
    path: PathBuf,
}

impl Staging {
    /// Creates and locks the directory for a new attempt to make `output`, and creates any missing parents of
    /// `output`. `sources` is the number of existing files that the input names.
    pub(super) fn create(output: &Path, sources: usize) -> io::Result<Self> {
        check_replaceable(output)?;

        // The path must be absolute, because the command may change its working directory.
        let directory = create_marked(output, Mark::Started(sources))?;

        let handle = File::open(&directory).inspect_err(|_| remove(&directory))?;
        let _ = flock(&handle, FlockOperation::NonBlockingLockExclusive);

        Ok(Self {
            path: directory.join(output.file_name().unwrap_or_default()),
            directory,
            handle,
        })
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns the temporary path that the command writes to, which replaces `{out}` in its arguments.
    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the directory has been removed, for example by an attempt on another host. A directory that the command
    /// has since recreated still counts as removed, because its earlier content is lost.
    pub(super) fn is_evicted(&self) -> bool {
        match (self.directory.symlink_metadata(), self.handle.metadata()) {
            (Ok(current), Ok(own)) => current.ino() != own.ino(),
            _ => true,
        }
    }

    /// Whether another attempt has reported that it has committed the output.
    pub(super) fn is_superseded(&self) -> bool {
        self.directory.join(SUPERSEDED).exists()
    }

    /// Lists what the command has created beside `{out}`, sorted by name.
    pub(super) fn extra_files(&self) -> io::Result<Vec<PathBuf>> {
        let mut extras = Vec::new();
        for entry in fs::read_dir(&self.directory)? {
            let path = entry?.path();
            if path != self.path && !path.ends_with(SUPERSEDED) {
                extras.push(path);
            }
        }

        extras.sort();
        Ok(extras)
    }
}

/// The lock is released explicitly, because a command that another slot is starting may share the handle for a moment.
impl Drop for Staging {
    fn drop(&mut self) {
        let _ = flock(&self.handle, FlockOperation::Unlock);
    }
}

/// Creates a directory with this `mark` among the attempts to make `output`, and returns its absolute path.
pub(super) fn create_marked(output: &Path, mark: Mark) -> io::Result<PathBuf> {
    let attempts = attempts_of(&path::absolute(output)?);
    let directory = mark.on(&attempts.join(new_id()));

    create_attempt(&directory)?;
    Ok(directory)
}

/// Lists the directories of all attempts to make `output`.
pub(super) fn list(output: &Path) -> Vec<PathBuf> {
    let attempts = attempts_of(output);
    if !is_real_directory(&attempts) {
        return Vec::new();
    }

    let entries = fs::read_dir(attempts).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths
        .filter(|path| has_id(path) && is_real_directory(path))
        .collect()
}

pub(super) fn inventory_of(directory: &Path) -> PathBuf {
    directory.with_extension(INVENTORY)
}

/// Whether the attempt in `directory` is known to be running.
pub(super) fn is_locked(directory: &Path) -> bool {
    let lock = |handle| flock(handle, FlockOperation::NonBlockingLockShared);
    File::open(directory).is_ok_and(|handle| lock(handle) == Err(Errno::WOULDBLOCK))
}

/// Whether the command has left any file in an attempt's `directory`.
pub(super) fn has_files(directory: &Path) -> bool {
    tree::has_files(directory, &directory.join(SUPERSEDED))
}

/// Tells the running attempt in `directory` that the output is complete. Evicting that attempt would make its command
/// fail with a misleading error.
pub(super) fn supersede(directory: &Path) {
    let _ = File::create_new(directory.join(SUPERSEDED));
}

/// Gives an attempt's `directory` another mark, and returns its path afterwards.
pub(super) fn set_mark(directory: &Path, mark: Mark) -> PathBuf {
    let marked = mark.on(directory);
    match fs::rename(directory, &marked) {
        Ok(()) => marked,
        Err(_) => directory.to_owned(),
    }
}

/// Removes the `directory` of an attempt that has ended.
pub(super) fn remove(directory: &Path) {
    tree::remove(directory);
    let _ = fs::remove_file(inventory_of(directory));
}

/// Removes the `directory` of another attempt, which may still be running on another host.
pub(super) fn evict(directory: &Path) {
    let evicted = directory.with_file_name(format!("{}.{EVICTED}", new_id()));
    if fs::rename(directory, &evicted).is_ok() {
        let _ = fs::remove_file(inventory_of(directory));
        tree::remove(&evicted);
    }
}

/// Removes the hidden directory beside `output` if it holds no attempt, and returns whether it is gone.
pub(super) fn remove_hidden_directory_if_unused(output: &Path) -> bool {
    let attempts = attempts_of(output);
    match fs::remove_dir(&attempts) {
        Ok(()) => return true,
        Err(error) if error.kind() == ErrorKind::NotFound => return true,
        Err(_) if !is_real_directory(&attempts) => return true,
        Err(_) => {}
    }

    // An inventory outlasts its directory if the user has deleted the directory, or after a crash. An attempt creates
    // its directory first, so the inventories are listed first.
    let entries = fs::read_dir(&attempts).into_iter().flatten().flatten();
    let mut orphans: Vec<_> = entries.map(|entry| entry.path()).collect();
    let in_use: Vec<_> = list(output)
        .iter()
        .map(|attempt| inventory_of(attempt))
        .collect();
    orphans.retain(|path| has_id(path) && *path == inventory_of(path) && !in_use.contains(path));

    for orphan in orphans {
        let _ = fs::remove_file(orphan);
    }
    fs::remove_dir(&attempts).is_ok()
}

/// Whether `name` is that of a hidden directory of attempts.
pub(crate) fn is_attempts_name(name: &[u8]) -> bool {
    name.strip_prefix(PREFIX.as_bytes())
        .is_some_and(|digest| digest.len() == DIGITS && digest.iter().all(u8::is_ascii_hexdigit))
}

/// Whether `text` has the path of a hidden directory of attempts, or of something inside such a directory.
pub fn mentions_attempts(text: &[u8]) -> bool {
    memmem::find_iter(text, PREFIX).any(|start| {
        let end = start + PREFIX.len() + DIGITS;
        let ends_name = text.get(end).is_none_or(|next| b"/\n\0".contains(next));
        ends_name && text.get(start..end).is_some_and(is_attempts_name)
    })
}

fn create_attempt(directory: &Path) -> io::Result<()> {
    let attempts = parent(directory);
    let mut result = Ok(());
    for _ in 0..MAX_TRIES {
        match fs::create_dir(attempts) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                tree::create_directories(parent(attempts))?;
            }
            Err(error) if error.kind() != ErrorKind::AlreadyExists || attempts.is_symlink() => {
                return Err(error);
            }
            _ => {}
        }

        result = fs::create_dir(directory);
        if !matches!(&result, Err(error) if error.kind() == ErrorKind::NotFound) {
            break;
        }
    }

    result.inspect_err(|_| drop(fs::remove_dir(attempts)))
}

/// Fails if the final rename to `output` would fail, or would replace a device or a pipe. The check comes before the
/// command runs, so that no work is wasted.
fn check_replaceable(output: &Path) -> io::Result<()> {
    match output.metadata() {
        Ok(old) if !old.is_file() && !old.is_dir() => {
            Err(io::Error::other("the output is no regular file"))
        }
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Returns the hidden directory that holds the directories of all attempts to make `output`. It is named after a hash,
/// so its name is short however long the output's name is.
pub(super) fn attempts_of(output: &Path) -> PathBuf {
    output.with_file_name(format!("{PREFIX}{:0DIGITS$x}", name_digest(output)))
}

fn has_id(path: &Path) -> bool {
    let id = path.file_stem().unwrap_or_default().as_encoded_bytes();
    Uuid::try_parse_ascii(id).is_ok()
}

fn is_real_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|entry| entry.is_dir())
}
