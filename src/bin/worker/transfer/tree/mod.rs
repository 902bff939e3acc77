//! Sends files and directories over a stream.
//!
//! A tree is a sequence of entries. Entries nest instead of having paths, so the receiver writes only into directories
//! that it has just created, and never through a link.

mod receive;
mod send;

pub(super) use receive::{Source, receive_files};
pub(super) use send::{Destination, send_files};

use serde::{Deserialize, Serialize};
use std::ffi::OsString;

/// The bits of a mode that say who may read, write and execute.
const PERMISSIONS: u32 = 0o777;

#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Entry {
    /// The content follows in blocks, of which the last is empty.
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
    /// The time of the last change, in seconds and nanoseconds since 1970. `None` leaves the time of arrival.
    pub modified: Option<(i64, i64)>,
}
