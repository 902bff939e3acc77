//! The streams to which the output of commands goes.

use rustix::fs::{FileType, fstat};
use std::io::{self, IsTerminal as _, Write};
use wq_base::output::{Report, SpillBuffer};
use wq_base::stdio;

/// One of the worker's own output streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OutputStream {
    Stdout,
    Stderr,
}

impl OutputStream {
    /// Returns the stream to which the stdout of commands goes. With JSON events that is stderr, because the
    /// worker's stdout is reserved for the events.
    pub fn of(report: &Report) -> Self {
        if report.is_json() {
            Self::Stderr
        } else {
            Self::Stdout
        }
    }

    /// Whether the stream is a terminal. A terminal that has been closed does not count.
    pub fn is_terminal(self) -> bool {
        match self {
            Self::Stdout => io::stdout().is_terminal(),
            Self::Stderr => io::stderr().is_terminal(),
        }
    }

    /// Whether the stream is a pipe or socket on which a command's write would fail instead of waiting.
    pub fn is_nonblocking_pipe(self) -> bool {
        let is_nonblocking = match self {
            Self::Stdout => stdio::is_nonblocking(io::stdout()),
            Self::Stderr => stdio::is_nonblocking(io::stderr()),
        };
        is_nonblocking && !self.is_terminal()
    }

    pub(crate) fn is_regular_file(self) -> bool {
        let status = match self {
            Self::Stdout => fstat(io::stdout()),
            Self::Stderr => fstat(io::stderr()),
        };
        status.is_ok_and(|status| FileType::from_raw_mode(status.st_mode) == FileType::RegularFile)
    }

    pub fn write(self, bytes: &[u8]) -> io::Result<()> {
        self.write_with(|to| to.write_all(bytes).and_then(|()| to.flush()))
    }

    pub fn write_buffer(self, buffer: &SpillBuffer) -> io::Result<()> {
        self.write_with(|mut to| buffer.copy_to(&mut to))
    }

    fn write_with(self, write: impl FnOnce(&mut dyn Write) -> io::Result<()>) -> io::Result<()> {
        match self {
            Self::Stdout => write(&mut stdio::stdout()),
            // An error in writing to stderr is ignored, because it cannot be reported anywhere.
            Self::Stderr => write(&mut stdio::stderr()).or(Ok(())),
        }
    }
}
