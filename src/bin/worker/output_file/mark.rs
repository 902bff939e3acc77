//! The state of the temporary directory in which a command writes its `--output` file. The state is stored as the
//! extension of the directory's name, so later attempts at the task can read it even after `kill -9`.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

#[derive(Clone, Copy)]
pub(super) enum Mark {
    /// An attempt at the task has started in this directory. The number is how many of the task's input files existed
    /// at that time. If fewer exist later, the command may have moved an input file into the directory.
    Started(usize),
    /// One of the task's input files has disappeared, and the user was told that this directory may hold it, so only
    /// the user may empty the directory. The number is how many input files existed when the attempt started.
    Kept(usize),
    /// The command wrote directly to the output file instead of to the temporary path `{out}`, and then failed, so the
    /// file may be incomplete. The `Stamp` is the modification time of that version of the file.
    Stray(Stamp),
}

impl Mark {
    pub fn of(directory: &Path) -> Option<Self> {
        let (kind, value) = directory.extension()?.to_str()?.split_once('-')?;
        match kind {
            "in" => value.parse().ok().map(Self::Started),
            "kept" => value.parse().ok().map(Self::Kept),
            "stray" => value.parse().ok().map(Stamp).map(Self::Stray),
            _ => None,
        }
    }

    /// Returns the path of `directory` with this mark as its extension.
    pub fn on(self, directory: &Path) -> PathBuf {
        directory.with_extension(match self {
            Self::Started(sources) => format!("in-{sources}"),
            Self::Kept(sources) => format!("kept-{sources}"),
            Self::Stray(Stamp(stamp)) => format!("stray-{stamp}"),
        })
    }
}

/// Tells the versions of a file apart, by the nanosecond of their last modification.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Stamp(i128);

impl Stamp {
    pub fn of(path: &Path) -> Option<Self> {
        let file = path.symlink_metadata().ok()?;
        let seconds = i128::from(file.mtime());
        Some(Self(
            seconds * 1_000_000_000 + i128::from(file.mtime_nsec()),
        ))
    }
}
