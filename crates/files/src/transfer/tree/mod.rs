//! Sends files and directories over a stream.
//!
//! A tree is a sequence of entries. Entries nest instead of having paths, so the receiver writes only into directories
//! that it has just created, and never through a link. Of a sparse file, only the `extents` with data travel.

mod extents;
mod receive;
mod send;

pub(super) use extents::{copy_file, size_of_tree};
pub(super) use receive::{Source, receive_files};
pub(super) use send::{Destination, send_files};

use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt as _;

/// The bits of a mode that say who may read, write and execute.
const PERMISSIONS: u32 = 0o777;

/// A second in nanoseconds.
const SECOND: i128 = 1_000_000_000;

/// Returns the time of the last change of `file`, in nanoseconds since 1970.
pub(super) fn modified(file: &Metadata) -> i128 {
    i128::from(file.mtime()) * SECOND + i128::from(file.mtime_nsec())
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Entry {
    /// The content follows in pieces.
    File(Header),
    /// The directory's entries follow, and then `End`.
    Directory(Header),
    Link {
        name: OsString,
        target: OsString,
    },
    /// Ends a directory, or the whole tree.
    End,
    /// The sender gives up, for this reason. What it has sent is incomplete.
    Failed(String),
}

#[derive(Debug, Deserialize, Serialize)]
pub(super) struct Header {
    /// A single name. Outside any directory, the user's machine may send a relative path.
    pub name: OsString,
    pub mode: u32,
    /// The time of the last change, in nanoseconds since 1970.
    pub modified: i128,
}

/// A piece of a file's content.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Piece {
    /// The data at this offset follows in blocks, of which the last is empty.
    Data(u64),
    /// The file ends, and has this length.
    End(u64),
}
