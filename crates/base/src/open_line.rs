//! Tracks whether the *log*, the file or pipe of stderr, ends inside a line.

use rustix::fs::{Stat, fstat};
use std::io;
use std::os::fd::{AsFd, AsRawFd as _};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

static IS_LINE_OPEN: AtomicBool = AtomicBool::new(false);

static IS_STDOUT_IN_LOG: LazyLock<bool> = LazyLock::new(|| {
    let identity = |stat: Stat| (stat.st_dev, stat.st_ino);
    fstat(io::stdout()).map(identity) == fstat(io::stderr()).map(identity)
});

/// Whether stdout goes to the same file or pipe as stderr.
pub fn is_stdout_in_log() -> bool {
    *IS_STDOUT_IN_LOG
}

/// Notes that `bytes` were written to `stream`.
pub fn note_write(stream: impl AsFd, bytes: &[u8]) {
    let descriptor = stream.as_fd().as_raw_fd();
    let is_log = descriptor == io::stderr().as_raw_fd()
        || (descriptor == io::stdout().as_raw_fd() && is_stdout_in_log());

    if let (true, Some(last)) = (is_log, bytes.last()) {
        IS_LINE_OPEN.store(*last != b'\n', Ordering::Relaxed);
    }
}

/// Whether the latest write to the log has left a line without its newline.
pub(crate) fn is_line_open() -> bool {
    IS_LINE_OPEN.load(Ordering::Relaxed)
}
