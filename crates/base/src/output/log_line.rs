//! Prints a line to stderr at any time, without landing inside a line of other output.

use crate::stdio;
use rustix::fs::{Stat, fstat};
use std::io::{self, Write as _};
use std::os::fd::{AsFd, AsRawFd as _};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the latest write to the file or pipe of stderr has left a line without its newline.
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

/// Prints `line` as a line of its own. A thread that prints an output in several writes keeps `line` out of that
/// output by holding the lock of its stream.
pub fn print(line: &str) {
    // A stdout that goes elsewhere may be blocked by its reader, which must not hold up the line.
    let _stdout = is_stdout_in_log().then(stdio::stdout);
    let mut stderr = stdio::stderr();

    let line_end = if IS_LINE_OPEN.load(Ordering::Relaxed) {
        "\n"
    } else {
        ""
    };
    // A failure to write to stderr cannot be reported.
    let _ = stderr.write_all(format!("{line_end}{line}\n").as_bytes());
}
