//! Flags: empty files by which our commands and the `timers`, which run inside the broker, signal each
//! other.
//!
//! The files are empty so that they can be created even on a full disk. Each start of the broker removes all flags.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use strum::{AsRefStr, EnumIter, IntoEnumIterator as _};

#[derive(AsRefStr, Clone, Copy, Debug, EnumIter, PartialEq, Eq)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Flag {
    /// The broker may stop itself when it is idle.
    MayStop,
    /// The broker is stopping because it is idle. The broker sets this flag by renaming the file of [`Self::MayStop`].
    /// The rename is atomic, so a command can safely prevent the stop by removing that file first.
    Idle,
    /// `worker broker stop` was called, so a `worker run` that is in progress must not restart the broker.
    Stopped,
    /// The broker accepts no tasks, for lack of disk space.
    DiskAlarm,
    /// The broker accepts no tasks, for lack of memory.
    MemoryAlarm,
    /// The broker cannot sync its files at present, or the disk has failed a sync since the broker started.
    SyncFailed,
    /// RabbitMQ's start script has exited with 126 or 127, so it could not run Erlang.
    CannotRun,
}

impl Flag {
    pub(crate) fn is_set(self, directory: &Path) -> bool {
        self.path(directory).exists()
    }

    pub(crate) fn set(self, directory: &Path) -> io::Result<()> {
        File::create(self.path(directory)).map(drop)
    }

    pub(crate) fn clear(self, directory: &Path) {
        let _ = fs::remove_file(self.path(directory));
    }

    pub(crate) fn clear_all(directory: &Path) {
        for flag in Self::iter() {
            flag.clear(directory);
        }
    }

    fn path(self, directory: &Path) -> PathBuf {
        directory.join(self.as_ref()).with_extension("flag")
    }
}
