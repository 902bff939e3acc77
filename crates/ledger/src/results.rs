//! Syncs what the inputs of a job have written, and describes a sync that has failed.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::{fmt, io};
use wq_base::disk;
use wq_base::output::stdout_file;

/// What must be on the disk, besides stdout, before a success can be trusted after a power cut.
#[derive(Default)]
pub struct ResultFiles {
    /// A directory on the file system to which the commands write. `None` if their files are synced one by one.
    pub file_system: Option<PathBuf>,
    pub files: Vec<PathBuf>,
}

/// The results, with their files open. A file that is opened later misses an error that another process has seen.
pub(crate) struct OpenResults {
    file_system: Option<(PathBuf, File)>,
    stdout: Option<File>,
    files: Vec<(PathBuf, File)>,
}

/// A disk has reported that it could not store what was written to it.
#[derive(Clone, Debug)]
pub struct SyncFailure {
    /// The file or directory that could not be synced, or `None` for stdout.
    path: Option<PathBuf>,
    cause: String,
}

impl OpenResults {
    pub(crate) fn open(results: ResultFiles) -> Self {
        // Opening a named pipe would block.
        let paths = results.files.into_iter().filter(|path| path.is_file());
        let files = paths.filter_map(|path| File::open(&path).ok().map(|file| (path, file)));

        // It is no error if only the remote hosts have the directory.
        let file_system = results.file_system.and_then(|path| {
            let directory = File::open(path.join(".")).ok()?;
            Some((path, directory))
        });

        Self {
            file_system,
            stdout: stdout_file(),
            files: files.collect(),
        }
    }

    pub(crate) fn has_file_system(&self) -> bool {
        self.file_system.is_some()
    }

    pub(crate) fn sync_file_system(&self) -> Result<(), SyncFailure> {
        match &self.file_system {
            Some((path, directory)) => {
                sync_file_system(directory).map_err(|error| SyncFailure::of(path, &error))
            }
            None => Ok(()),
        }
    }

    pub(crate) fn sync_files(&self) -> Result<(), SyncFailure> {
        if let Some(stdout) = &self.stdout {
            disk::sync(stdout).map_err(|error| SyncFailure::of_stdout(&error))?;
        }
        for (path, file) in &self.files {
            disk::sync(file).map_err(|error| SyncFailure::of(path, &error))?;
        }
        Ok(())
    }
}

/// Fails only if data was lost. It is no error if a sandbox forbids the call.
#[cfg(target_os = "linux")]
fn sync_file_system(directory: &File) -> io::Result<()> {
    use rustix::io::Errno;

    match rustix::fs::syncfs(directory) {
        Err(error @ (Errno::IO | Errno::NOSPC | Errno::DQUOT)) => Err(error.into()),
        _ => Ok(()),
    }
}

#[cfg(not(target_os = "linux"))]
#[allow(clippy::unnecessary_wraps, reason = "only Linux has `syncfs`")]
fn sync_file_system(_directory: &File) -> io::Result<()> {
    Ok(())
}

impl SyncFailure {
    pub(crate) fn of(path: &Path, error: &io::Error) -> Self {
        Self {
            path: Some(path.to_owned()),
            cause: error.to_string(),
        }
    }

    fn of_stdout(error: &io::Error) -> Self {
        Self {
            path: None,
            cause: error.to_string(),
        }
    }

    /// Returns the failure that has caused `error`, if any.
    pub fn behind(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    pub fn is_of_stdout(&self) -> bool {
        self.path.is_none()
    }
}

impl fmt::Display for SyncFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.path.as_deref().unwrap_or(Path::new("stdout"));
        write!(f, "cannot sync {}: {}", name.display(), self.cause)
    }
}

impl std::error::Error for SyncFailure {}
