//! Standard streams that wait, even if another program has made them non-blocking.
//!
//! All programs on a pipe share `O_NONBLOCK`. Node.js may set the flag at any time and relies on it, so it is not cleared.

use crate::open_line;
use rustix::event::{PollFd, PollFlags, poll};
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::retry_on_intr;
use std::io::{self, ErrorKind, LineWriter, Read, StderrLock, StdoutLock, Write};
use std::os::fd::AsFd;

pub type Stdout = LineWriter<Blocking<StdoutLock<'static>>>;

/// Locks stdout for writing.
pub fn stdout() -> Stdout {
    LineWriter::new(Blocking(io::stdout().lock()))
}

/// Locks stderr for writing. Hide the progress display first, because its thread needs that lock too.
pub fn stderr() -> Blocking<StderrLock<'static>> {
    Blocking(io::stderr().lock())
}

pub fn is_nonblocking(stream: impl AsFd) -> bool {
    fcntl_getfl(stream).is_ok_and(|flags| flags.contains(OFlags::NONBLOCK))
}

/// A stream whose reads and writes never fail with `WouldBlock`.
pub struct Blocking<S>(pub S);

impl<S: AsFd> Blocking<S> {
    /// Runs `operation`. Whenever it would block, waits for `event` and runs it again.
    pub fn when_ready<T>(
        &mut self,
        event: PollFlags,
        mut operation: impl FnMut(&mut S) -> io::Result<T>,
    ) -> io::Result<T> {
        loop {
            match operation(&mut self.0) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
            retry_on_intr(|| poll(&mut [PollFd::new(&self.0, event)], None))?;
        }
    }
}

impl<S: AsFd + Read> Read for Blocking<S> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.when_ready(PollFlags::IN, |stream| stream.read(buffer))
    }
}

impl<S: AsFd + Write> Write for Blocking<S> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.when_ready(PollFlags::OUT, |stream| stream.write(bytes))?;
        open_line::note_write(&self.0, &bytes[..count]);

        // Rust's stdout buffers the rest of a partial write, and would not wait for the pipe when the process exits.
        self.flush()?;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.when_ready(PollFlags::OUT, Write::flush)
    }
}
