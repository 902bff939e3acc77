//! The locks on a pipe, by which a barrier and a sender find each other.
//!
//! A barrier's lock tells the sender to send the rows that it holds back. Until the sender is in the history, it holds a
//! lock of another kind, a record lock.

use super::pipes::fed_pipes;
use rustix::fs::{FlockOperation, Mode, OFlags, fcntl_lock, flock, open};
use rustix::process::{FlockType, fcntl_getlk};
use std::fs::File;
use std::io;
use std::os::fd::AsFd as _;
use std::path::Path;
use wq_base::try_lock;

/// Shows the reader of the pipe at `path` that a barrier waits for it, until the returned file is closed.
pub fn announce_barrier(path: &Path) -> io::Result<File> {
    let pipe = open_pipe(path, OFlags::WRONLY)?;
    flock(&pipe, FlockOperation::LockShared)?;
    Ok(pipe)
}

/// Shows barriers that this process reads the pipe at `path`, or else its stdin, but is not yet in the history. That
/// lasts until the returned file is closed.
pub fn announce_start(path: Option<&Path>) -> io::Result<File> {
    let pipe = match path {
        Some(path) => open_pipe(path, OFlags::RDONLY)?,
        // Only the user who has created a pipe may open it again as `/dev/stdin`.
        None => io::stdin().as_fd().try_clone_to_owned()?.into(),
    };

    fcntl_lock(&pipe, FlockOperation::NonBlockingLockShared)?;
    Ok(pipe)
}

/// Whether this process keeps open a pipe whose reader has called [`announce_start`].
pub fn feeds_starting_sender() -> bool {
    let is_locked = |pipe: File| {
        fcntl_getlk(&pipe, &FlockType::WriteLock.into()).is_ok_and(|lock| lock.is_some())
    };
    fed_pipes()
        .values()
        .any(|path| open_pipe(path, OFlags::WRONLY).is_ok_and(is_locked))
}

fn open_pipe(path: &Path, access: OFlags) -> io::Result<File> {
    let flags = access | OFlags::NONBLOCK | OFlags::CLOEXEC;
    Ok(open(path, flags, Mode::empty())?.into())
}

/// Whether a barrier waits for the reader of `pipe`.
pub fn has_barrier(pipe: &File) -> bool {
    let is_locked = try_lock(pipe).is_ok_and(|is_free| !is_free);
    let _ = flock(pipe, FlockOperation::Unlock);
    is_locked
}
