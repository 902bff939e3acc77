//! Makes the writes of a run wait for room on a full disk. No input starts meanwhile, because the thread that writes
//! also starts the inputs.

use std::io;
use std::path::Path;
use wq_base::disk::RoomWait;
use wq_base::output::{Report, Verbosity};
use wq_base::{WhenInterrupted, is_interrupted};
use wq_job::destination::stdout_path;

pub(super) struct Room {
    signal: WhenInterrupted,
    report: Report,
    is_halted: bool,
}

impl Room {
    pub fn new(signal: &WhenInterrupted, report: &Report) -> Self {
        Self {
            signal: signal.clone(),
            report: report.for_thread(Verbosity::Quiet),
            is_halted: false,
        }
    }

    /// Ends all waiting, because the run starts no further input.
    pub fn on_halt(&mut self) {
        self.is_halted = true;
    }

    /// Repeats `write` while the disk of `path` is full, and returns its last result.
    pub fn retry<T>(&self, path: &Path, write: impl FnMut() -> io::Result<T>) -> io::Result<T> {
        let wait = RoomWait {
            must_stop: &|| self.is_halted || is_interrupted(&self.signal),
            warn: &|text| self.report.warn_always(&text),
        };
        wait.retry(path, write)
    }

    /// Like [`Self::retry`] for a `print` to stdout, if stdout is a file.
    pub fn retry_stdout(&self, mut print: impl FnMut() -> io::Result<()>) -> io::Result<()> {
        let error = match print() {
            Err(error) if wq_base::disk::is_full(&error) => error,
            result => return result,
        };
        stdout_path().map_or(Err(error), |path| self.retry(&path, print))
    }
}
