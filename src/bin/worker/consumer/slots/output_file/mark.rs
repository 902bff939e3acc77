//! The extension of an attempt's directory, which tells later attempts what they must know, also after `kill -9`.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

#[derive(Clone, Copy)]
pub(super) enum Mark {
    /// The input named so many existing files at the start. If it has fewer now, the command may have moved a
    /// file into the directory.
    Started(usize),
    /// Such a loss has been reported, so only the user empties the directory.
    Kept(usize),
    /// The command has failed, and has itself written this version of the output.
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

    /// The name of `directory` with this mark.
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
