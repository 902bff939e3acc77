//! Finds out what kind of file stdout is, and classifies errors from writing to it.

use crate::{Fault, Kind};
use rustix::fs::{FileType, fstat};
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;

/// Converts an error from writing to stdout to a fault.
pub fn stdout_fault(error: &io::Error) -> Fault {
    let kind = match error.kind() {
        io::ErrorKind::BrokenPipe => Kind::StdoutClosed,
        _ => Kind::InputOutput,
    };
    Fault::new(kind, format!("cannot write to stdout: {error}"))
}

/// Returns a handle to stdout if stdout is redirected to a regular file.
pub fn stdout_file() -> Option<File> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned().ok()?);
    if !file.metadata().ok()?.is_file() {
        return None;
    }
    Some(file)
}

/// Whether another program reads stdout. Some shells connect a pipeline with sockets.
pub fn is_stdout_piped() -> bool {
    let kind = fstat(io::stdout()).map(|status| FileType::from_raw_mode(status.st_mode));
    matches!(kind, Ok(FileType::Fifo | FileType::Socket))
}
