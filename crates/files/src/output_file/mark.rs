//! The state of the temporary directory in which a command writes its `--output` file. The state is stored as the
//! extension of the directory's name, so later attempts at the task can read it even after `kill -9`.

use std::path::{Path, PathBuf};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    /// An attempt has started in this directory. The number is how many files and directories its input named.
    Started(usize),
    /// The user was told that this directory may hold the only copy of a file, so only the user may empty it. The
    /// number is 0, or that of `Started` until the next attempt at an interrupted input has seen the directory.
    Kept(usize),
    /// The command wrote directly to the output file instead of to the temporary path `{out}`, and then failed, so the
    /// file may be incomplete. The number is the modification time of that version of the file.
    Stray(i128),
}

impl Mark {
    pub(super) fn of(directory: &Path) -> Option<Self> {
        let (kind, value) = directory.extension()?.to_str()?.split_once('-')?;
        match kind {
            "in" => value.parse().ok().map(Self::Started),
            "kept" => value.parse().ok().map(Self::Kept),
            "stray" => value.parse().ok().map(Self::Stray),
            _ => None,
        }
    }

    /// Returns the path of `directory` with this mark as its extension.
    pub(super) fn on(self, directory: &Path) -> PathBuf {
        directory.with_extension(match self {
            Self::Started(sources) => format!("in-{sources}"),
            Self::Kept(sources) => format!("kept-{sources}"),
            Self::Stray(modified) => format!("stray-{modified}"),
        })
    }
}
