//! Reads a list from a pipe, and notes when the pipe is empty.

use crate::barrier::locks::{announce_start, has_barrier};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wq_base::stdio::Blocking;
use wq_base::{lock, milliseconds, now_ms};

/// How long a pipe must be silent before the lines that are held back for a group are sent.
pub const MAX_SILENCE: Duration = Duration::from_secs(1);

/// The cause of an error of the kind `Interrupted`, with which a read reports that `worker wait` waits for the lines
/// read so far. Readers that hold nothing back simply read again.
#[derive(Debug)]
struct Barrier;

impl std::fmt::Display for Barrier {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("a barrier waits in the pipe")
    }
}

impl std::error::Error for Barrier {}

pub fn is_barrier(error: &io::Error) -> bool {
    matches!(error.get_ref(), Some(cause) if cause.is::<Barrier>())
}

/// What the thread that reads a pipe shares with the sender's history.
#[derive(Debug)]
pub struct PipeWatch {
    /// The name that identifies the pipe in the history.
    pub name: String,
    drained_ms: AtomicU64,
    has_barrier: AtomicBool,
    /// The file whose lock shows that the sender is still starting.
    start_lock: Mutex<Option<File>>,
}

impl PipeWatch {
    pub fn new(name: String) -> Arc<Self> {
        Arc::new(Self {
            name,
            drained_ms: AtomicU64::new(0),
            has_barrier: AtomicBool::new(false),
            start_lock: Mutex::default(),
        })
    }

    /// Makes barriers in the pipe at `path`, or else in stdin, wait until the file from [`Self::take_start_lock`] is
    /// closed.
    pub fn begin_start(&self, path: Option<&Path>) {
        *lock(&self.start_lock) = announce_start(path).ok();
    }

    pub fn take_start_lock(&self) -> Option<File> {
        lock(&self.start_lock).take()
    }

    /// Whether a barrier was waiting when the pipe was last found drained.
    pub fn has_barrier(&self) -> bool {
        self.has_barrier.load(Ordering::SeqCst)
    }

    /// Returns a time, in milliseconds since 1970, up to which the reader has passed on all that was written to the pipe.
    pub fn drained_ms(&self) -> u64 {
        self.drained_ms.load(Ordering::SeqCst)
    }
}

pub struct PipeReader {
    file: File,
    watch: Arc<PipeWatch>,
    /// A time up to which the caller will have passed on the pipe's lines when it reads again.
    empty_ms: Option<u64>,
    /// When a read has emptied a pipe that has not been silent since.
    emptied_ms: Option<u64>,
    /// Whether the caller has been told of a barrier since `empty_ms`.
    has_reported_barrier: bool,
}

impl PipeReader {
    pub fn new(file: File, watch: Arc<PipeWatch>) -> Self {
        Self {
            file,
            watch,
            empty_ms: None,
            emptied_ms: None,
            has_reported_barrier: false,
        }
    }

    /// Reads from a pipe that has data. Another writer may keep the pipe from ever falling silent, so a read that empties
    /// the pipe counts too. It counts only after [`MAX_SILENCE`], in which the caller can pass on what it holds.
    fn read_data(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let began_ms = now_ms();
        let size = Blocking(&self.file).read(buffer)?;

        let is_recent = |emptied_ms| began_ms < emptied_ms + milliseconds(MAX_SILENCE);
        if size < buffer.len() && !self.emptied_ms.is_some_and(is_recent) {
            self.empty_ms = self.emptied_ms.replace(began_ms);
        }
        Ok(size)
    }

    /// Publishes `empty_ms`. If a barrier is waiting, first fails once, so that the caller passes on what it holds.
    fn publish_drain(&mut self) -> io::Result<()> {
        let Some(empty_ms) = self.empty_ms else {
            return Ok(());
        };

        if !self.has_reported_barrier && has_barrier(&self.file) {
            self.has_reported_barrier = true;
            return Err(io::Error::new(io::ErrorKind::Interrupted, Barrier));
        }

        self.watch
            .has_barrier
            .store(self.has_reported_barrier, Ordering::SeqCst);
        self.watch.drained_ms.store(empty_ms, Ordering::SeqCst);
        self.empty_ms = None;
        self.has_reported_barrier = false;
        Ok(())
    }

    /// Waits for data or for the end of the pipe, and returns `false` if neither comes within [`MAX_SILENCE`].
    fn await_data(&self) -> io::Result<bool> {
        let timeout = Timespec::try_from(MAX_SILENCE).ok();
        match poll(
            &mut [PollFd::new(&self.file, PollFlags::IN)],
            timeout.as_ref(),
        ) {
            Ok(count) => Ok(count > 0),
            Err(Errno::INTR) => Err(io::ErrorKind::Interrupted.into()),
            // The read that follows needs no help to block.
            Err(_) => Ok(true),
        }
    }
}

impl Read for PipeReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            self.publish_drain()?;

            let silent_until_ms = now_ms() + milliseconds(MAX_SILENCE);
            if self.await_data()? {
                return self.read_data(buffer);
            }

            self.empty_ms = Some(silent_until_ms);
            self.emptied_ms = None;
        }
    }
}
