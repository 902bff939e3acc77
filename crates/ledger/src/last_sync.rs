//! The last sync of the file system to which a call's commands have written.
//!
//! On a busy machine, that sync can outlast the call by seconds, and holds up the next call. So that a loop of short
//! calls does not keep the disk syncing, a slow sync leaves a marker, and the following calls put their syncs off.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use wq_base::disk::{MAX_BUSY_PAUSE, is_busy};
use wq_base::helper::FileSystemSync;
use wq_base::{state_home, try_lock};

/// How long a call waits for the sync, which then goes on in the background.
const TIMEOUT: Duration = Duration::from_millis(100);

/// Syncs the file system of a directory when it is dropped.
#[derive(Default)]
#[must_use = "keep this value until the call has saved its other files"]
pub struct LastSync(Option<PathBuf>);

impl LastSync {
    /// Makes the sync at once, unless the machine is busy. The call's remaining syncs would then wait behind it.
    pub(super) fn begin(directory: PathBuf) -> Self {
        if is_busy() {
            return Self(Some(directory));
        }

        sync_briefly(&directory);
        Self(None)
    }
}

impl Drop for LastSync {
    fn drop(&mut self) {
        if let Some(directory) = &self.0 {
            sync_on_busy_machine(directory);
        }
    }
}

fn sync_on_busy_machine(directory: &Path) {
    let Some(marker) = marker_for(directory) else {
        sync_briefly(directory);
        return;
    };
    if is_recent(&marker) {
        put_off_sync(directory, &marker);
        return;
    }

    // The marker is written first, because that write would wait behind a slow sync.
    let _ = File::create(&marker);
    if sync_briefly(directory) {
        let _ = fs::remove_file(marker);
    }
}

/// Leaves the sync to a helper that waits until the machine is quiet. One helper serves all calls, and locks `marker`.
fn put_off_sync(directory: &Path, marker: &Path) {
    let Ok(marker) = File::open(marker) else {
        sync_briefly(directory);
        return;
    };

    let has_helper = try_lock(&marker).is_ok_and(|is_free| !is_free);
    if !has_helper {
        let _ = FileSystemSync::start_when_quiet(directory, marker);
    }
}

/// Returns whether the sync has ended within [`TIMEOUT`].
fn sync_briefly(directory: &Path) -> bool {
    FileSystemSync::start(directory).is_ok_and(|sync| sync.ends_within(TIMEOUT))
}

/// Returns the file whose time says when a slow sync of the file system of `directory` began.
fn marker_for(directory: &Path) -> Option<PathBuf> {
    let device = directory.metadata().ok()?.dev();
    Some(state_home().ok()?.join(format!("slow-sync-{device}")))
}

fn is_recent(marker: &Path) -> bool {
    let modified = marker.metadata().and_then(|marker| marker.modified());
    modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age < MAX_BUSY_PAUSE))
}
