//! Syncs a file to its disk.

use crate::output::{Report, Verbosity};
use crate::{interrupt_handle, sleep_until, spawn};
use rustix::io::Errno;
use std::fs::File;
use std::io;
use std::time::{Duration, Instant};

/// How long a sync may take before the user is told of it.
const SLOW_SYNC: Duration = Duration::from_secs(3);

/// Calls `sync_results`, and tells the user the reason for the wait if that takes long.
pub fn note_if_slow<T>(report: &Report, sync_results: impl FnOnce() -> T) -> T {
    let (_until_synced, when_synced) = interrupt_handle();
    let report = report.for_thread(Verbosity::Normal);
    let _ = spawn("slow sync", move || {
        if sleep_until(Instant::now() + SLOW_SYNC, &when_synced).is_ok() {
            report.note("waiting until the results are on the disk");
        }
    });

    sync_results()
}

/// Syncs the content of `file`, or the entries of a directory. It is no error if the file system cannot sync it at all.
pub fn sync(file: &File) -> io::Result<()> {
    // On macOS the standard library asks for `F_FULLFSYNC`, which network file systems refuse.
    let synced = match file.sync_all() {
        Err(error) if is_unsupported(&error) => rustix::fs::fsync(file).map_err(io::Error::from),
        synced => synced,
    };

    match synced {
        Err(error) if is_unsupported(&error) => Ok(()),
        synced => synced,
    }
}

fn is_unsupported(error: &io::Error) -> bool {
    matches!(
        Errno::from_io_error(error),
        Some(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS | Errno::NOTTY)
    )
}
