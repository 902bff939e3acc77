//! Syncs a file to its disk.

use rustix::io::Errno;
use std::fs::File;
use std::io;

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
