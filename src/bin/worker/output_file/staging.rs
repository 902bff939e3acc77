//! The hidden directory in which an attempt writes its output.
//!
//! An attempt to make `DIR/NAME` writes `DIR/.wq-DIGEST/ID/NAME`. The digest is that of `NAME`, so a later attempt
//! finds what a killed attempt has left without listing `DIR`. The ID is a UUID v7, which no other attempt has.
//!
//! An attempt that has committed its result *evicts* all other attempts: it removes their directories. An attempt that
//! has failed evicts only the earlier attempts whose lock is free. A lock may not be visible on other hosts, so an
//! evicted attempt may still be running. Its directory is therefore renamed before it is emptied, and the attempt
//! commits nothing from then on.
//!
//! The name of an attempt's directory also has an extension (see `mark`), which tells later attempts whether the
//! directory must be kept. The *sources* of an input are the existing files and directories that the input names.

use super::mark::{Mark, Stamp};
use super::tree;
use ring::digest::{SHA256, digest};
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{self, Path, PathBuf};
use uuid::Uuid;

/// The extension that one attempt's temporary directory gets while another attempt at the same task deletes it.
const EVICTED: &str = "evicted";

/// The maximum number of tries to create an attempt's temporary directory. A try fails if another attempt at the same
/// task ends and removes the shared parent directory at that moment.
const MAX_TRIES: usize = 10;

pub enum Commit {
    Done,
    /// The command has not created the file `{out}`. `instead` is a file that it has created in the same directory, if
    /// any.
    Missing {
        instead: Option<OsString>,
    },
}

/// Files from a failed attempt to make an `--output` file, which the user must inspect before the task can run again.
pub enum Leftover {
    /// The attempt's temporary directory. It is kept because it may hold the only copy of an input file.
    Kept(PathBuf),
    /// The output file itself, which may be incomplete: a command wrote directly to it instead of to `{out}`, and then
    /// failed.
    StrayOutput,
}

/// The temporary directory in which one attempt writes its `--output` file. It is removed on drop, unless the user must
/// inspect it (see [`Leftover`]).
pub struct Staging {
    output: PathBuf,
    directory: PathBuf,
    /// The open handle of the temporary directory. It holds a file lock that shows other attempts at the task that this
    /// attempt is still running. It also keeps the directory's inode number from being reused.
    handle: File,
    path: PathBuf,
    /// How many of the files that the task's input names existed before the command ran.
    sources_before: usize,
    sources_after: usize,
    older_output: Option<Stamp>,
}

impl Staging {
    /// Creates and locks the directory for a new attempt to make `output`, and creates any missing parents of
    /// `output`. `sources` is the number of existing files that the input names.
    pub fn create(output: &Path, sources: usize) -> io::Result<Self> {
        check_replaceable(output)?;
        // The path must be absolute, because the command may change its working directory.
        let output = path::absolute(output)?;
        let directory = attempts_of(&output).join(Uuid::now_v7().simple().to_string());
        let directory = Mark::Started(sources).on(&directory);
        create_attempt(&directory)?;
        let handle = File::open(&directory).inspect_err(|_| remove_own(&directory, sources))?;
        let _ = flock(&handle, FlockOperation::NonBlockingLockExclusive);
        Ok(Self {
            path: directory.join(output.file_name().unwrap_or_default()),
            older_output: Stamp::of(&output),
            sources_before: sources,
            sources_after: sources,
            output,
            directory,
            handle,
        })
    }

    /// Returns the temporary path that the command writes to, which replaces `{out}` in its arguments.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Records how many of the files that the task's input names still exist after the command has run.
    pub fn set_sources(&mut self, sources: usize) {
        self.sources_after = sources;
    }

    /// Whether this attempt's temporary directory has been removed, for example by another attempt at the same task. A
    /// directory that the command has since recreated still counts as removed, because its earlier content is lost.
    pub fn is_evicted(&self) -> bool {
        let inode = |metadata: io::Result<fs::Metadata>| metadata.ok().map(|it| it.ino());
        let current = inode(self.directory.symlink_metadata());
        current.is_none() || current != inode(self.handle.metadata())
    }

    /// Renames the command's result to the output's final name. The content is synced to disk before the rename, and
    /// the rename is synced before this function returns.
    pub fn commit(&self) -> io::Result<Commit> {
        if self.is_evicted() {
            let text = "{out} was removed with its directory, perhaps by another attempt";
            return Err(io::Error::other(text));
        }
        if self.path.symlink_metadata().is_err() {
            let other = fs::read_dir(&self.directory)?.flatten().next();
            let instead = other.map(|entry| entry.file_name());
            return Ok(Commit::Missing { instead });
        }
        tree::sync_all(&self.path)?;
        match tree::replace(&self.path, &self.output) {
            // Another attempt at the same task has already put a directory at the output path. The failed rename counts
            // as a success, since an output that is a directory always counts as up to date.
            Err(_) if self.output.is_dir() => {}
            replaced => replaced?,
        }
        // Remove the temporary directories before the sync, so that the sync also covers their removal.
        tree::remove(&self.directory);
        remove_all_attempts(&self.output, self.sources_before);
        tree::sync(parent(&self.output))?;
        Ok(Commit::Done)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // A successful `commit` has already removed all temporary directories.
        if !parent(&self.directory).exists() {
            return;
        }
        let _ = flock(&self.handle, FlockOperation::Unlock);
        // If the output file has changed, the command may have written to it directly and left it incomplete. Record
        // that in the name of the temporary directory, for later attempts to see. If it was another attempt that
        // changed the file, the record does no harm, because that attempt removes this directory.
        let stray = Stamp::of(&self.output).filter(|it| Some(*it) != self.older_output);
        let may_mark = !self.is_evicted() && !is_precious(&self.directory, self.sources_after);
        let mark = |stamp| fs::rename(&self.directory, Mark::Stray(stamp).on(&self.directory));
        if !(may_mark && stray.is_some_and(|stamp| mark(stamp).is_ok())) {
            remove_own(&self.directory, self.sources_after);
        }
    }
}

/// Looks for files from an earlier attempt that the user must inspect before `output` may be made again. `sources` is
/// the number of existing files that the task's input names.
pub fn find_leftover(output: &Path, sources: usize) -> Option<Leftover> {
    let attempts = list(&attempts_of(output));
    attempts
        .into_iter()
        .find_map(|path| match Mark::of(&path)? {
            Mark::Started(before) | Mark::Kept(before) => {
                (before > sources && has_content(&path) && !is_locked(&path)).then(|| {
                    let kept = Mark::Kept(before).on(&path);
                    Leftover::Kept(fs::rename(&path, &kept).map_or(path, |()| kept))
                })
            }
            Mark::Stray(stamp) => {
                (Stamp::of(output) == Some(stamp)).then_some(Leftover::StrayOutput)
            }
        })
}

/// Removes the temporary directories of all attempts to make `output`, once `output` is up to date. A directory that
/// may hold the only copy of an input file is kept.
pub fn remove_all_attempts(output: &Path, sources: usize) {
    evict(&attempts_of(output), sources, |_| true);
}

/// Removes an attempt's temporary `directory`, and those of earlier attempts that were killed. A directory that may
/// hold the only copy of an input file is kept.
fn remove_own(directory: &Path, sources: usize) {
    if !is_precious(directory, sources) {
        tree::remove(directory);
    }
    evict(parent(directory), sources, |other| {
        other < directory && !is_locked(other)
    });
}

/// Removes the temporary directories in `attempts` for which `is_selected` holds, unless they may hold the only copy of
/// an input file. Then removes `attempts` itself if it is empty.
fn evict(attempts: &Path, sources: usize, is_selected: impl Fn(&Path) -> bool) {
    let has_entries = |error: io::Error| error.kind() != ErrorKind::NotFound;
    if !fs::remove_dir(attempts).is_err_and(has_entries) {
        return;
    }
    let paths = list(attempts);
    for path in paths
        .iter()
        .filter(|it| is_selected(it) && !is_precious(it, sources))
    {
        let evicted = attempts.join(format!("{}.{EVICTED}", Uuid::now_v7().simple()));
        if fs::rename(path, &evicted).is_ok() {
            tree::remove(&evicted);
        }
    }
    let _ = fs::remove_dir(attempts);
}

/// Lists the temporary directories, one per attempt, in the directory `attempts`.
fn list(attempts: &Path) -> Vec<PathBuf> {
    if !is_real_directory(attempts) {
        return Vec::new();
    }
    let entries = fs::read_dir(attempts).into_iter().flatten().flatten();
    let paths = entries.map(|entry| entry.path());
    paths.filter(|it| is_attempt(it)).collect()
}

/// Whether an attempt's temporary `directory` may hold the only copy of an input file, because the command may have
/// moved the file there. `sources` is the number of files named by the input that still exist.
fn is_precious(directory: &Path, sources: usize) -> bool {
    match Mark::of(directory) {
        Some(Mark::Started(before)) => before > sources && has_content(directory),
        Some(Mark::Kept(_)) => has_content(directory),
        Some(Mark::Stray(_)) | None => false,
    }
}

/// Whether `directory` has any entries. A directory that exists but cannot be read is assumed to have some.
fn has_content(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() != ErrorKind::NotFound,
    }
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

/// Returns the hidden directory that holds the temporary directories of all attempts to make `output`. It is named
/// after a hash, so its name is short however long the output's name is.
fn attempts_of(output: &Path) -> PathBuf {
    let name = output.file_name().unwrap_or_default();
    let hash = digest(&SHA256, name.as_encoded_bytes());
    let number = u64::from_be_bytes(hash.as_ref().first_chunk().copied().unwrap_or_default());
    output.with_file_name(format!(".wq-{number:016x}"))
}

fn is_attempt(path: &Path) -> bool {
    let id = path.file_stem().unwrap_or_default().as_encoded_bytes();
    Uuid::try_parse_ascii(id).is_ok() && is_real_directory(path)
}

fn is_real_directory(path: &Path) -> bool {
    path.symlink_metadata().is_ok_and(|it| it.is_dir())
}

fn is_locked(directory: &Path) -> bool {
    let lock = |handle| flock(handle, FlockOperation::NonBlockingLockShared);
    File::open(directory).is_ok_and(|handle| lock(handle) == Err(Errno::WOULDBLOCK))
}

fn parent(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tempfile::TempDir;

    fn writing(output: &Path, content: &str) -> Staging {
        let staging = Staging::create(output, 0).unwrap();
        fs::write(staging.path(), content).unwrap();
        staging
    }

    /// Leaves what an attempt leaves when its worker is killed.
    fn kill(staging: Staging) -> PathBuf {
        flock(&staging.handle, FlockOperation::Unlock).unwrap();
        let path = staging.path().to_owned();
        std::mem::forget(staging);
        path
    }

    fn entries(directory: &TempDir) -> usize {
        fs::read_dir(directory).unwrap().count()
    }

    #[test]
    fn a_failed_attempt_removes_a_killed_attempt_and_spares_a_running_attempt() {
        let directory = TempDir::new().unwrap();
        let output = directory.path().join("a");
        let killed = kill(writing(&output, "half"));
        let running = writing(&output, "whole");
        drop(writing(&output, "bad"));
        assert!(!killed.exists() && !output.exists());
        assert!(matches!(running.commit(), Ok(Commit::Done)));
        assert_eq!(fs::read_to_string(&output).unwrap(), "whole");
        assert_eq!(entries(&directory), 1);
    }

    #[test]
    fn an_evicted_attempt_commits_nothing_even_if_its_command_makes_the_directory_again() {
        let directory = TempDir::new().unwrap();
        let output = directory.path().join("a");
        let slow = writing(&output, "first half");
        assert!(matches!(
            writing(&output, "whole").commit(),
            Ok(Commit::Done)
        ));
        fs::create_dir_all(parent(slow.path())).unwrap();
        fs::write(slow.path(), "second half").unwrap();
        assert!(slow.commit().is_err());
        drop(slow);
        assert_eq!(fs::read_to_string(&output).unwrap(), "whole");
        assert_eq!(entries(&directory), 1);
    }

    #[test]
    fn nothing_but_the_directories_of_attempts_is_removed() {
        let (directory, other) = (TempDir::new().unwrap(), TempDir::new().unwrap());
        let output = directory.path().join("a");
        let foreign = other.path().join(Uuid::now_v7().to_string());
        fs::create_dir(&foreign).unwrap();
        std::os::unix::fs::symlink(other.path(), attempts_of(&output)).unwrap();
        assert!(Staging::create(&output, 0).is_err());
        remove_all_attempts(&output, 0);
        assert!(foreign.exists());

        let output = directory.path().join("b");
        let notes = attempts_of(&output).join("notes");
        fs::create_dir_all(&notes).unwrap();
        assert!(matches!(writing(&output, "").commit(), Ok(Commit::Done)));
        assert!(notes.exists());
    }
}
