//! `--log-dir`: a file per attempt, which receives stdout and stderr as they are produced.
//!
//! Each slot has a thread that writes its files. The slot waits for that thread, so that the file is complete when the
//! task is reported. The slot stops waiting if the disk stalls, or if the attempt has timed out or is interrupted.

use super::log_writer::{Directory, LogPath, LogWriter, Operation};
use crate::outbox::Outbox;
use crate::process::control::Control;
use std::collections::HashMap;
use std::fs;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind, lock};
use wq_queue::task::{Task, headers};

/// The maximum number of characters of a task's ID that go into the name of its log file.
const MAX_ID_LENGTH: usize = 64;

/// If more than this many bytes wait to be written to a log file, the slot waits for the disk, which slows the command
/// down.
const THROTTLE_BYTES: usize = 1 << 20;

/// If more than this many bytes wait to be written to a log file, the rest of the command's output is not logged.
const MAX_BACKLOG_BYTES: usize = 8 << 20;

/// How long to wait for the log file to be closed if its command was interrupted or has timed out.
const CLOSE_GRACE: Duration = Duration::from_millis(250);

const NO_RESPONSE: &str = "the disk does not respond";

pub struct LogDir {
    directory: Arc<Directory>,
    writers: Mutex<HashMap<usize, LogWriter>>,
    /// The path of the log file that each slot is writing, which `worker status` shows.
    open: Mutex<HashMap<usize, LogPath>>,
}

impl LogDir {
    /// Creates the `--log-dir` directory `path`, and fails unless files can be created in it.
    pub fn open(path: &Path, outbox: Outbox) -> Result<Self, Fault> {
        let checked = fs::create_dir_all(path)
            .and_then(|()| {
                rustix::fs::access(path, rustix::fs::Access::WRITE_OK).map_err(Into::into)
            })
            .and_then(|()| std::path::absolute(path));
        let path = checked.map_err(|error| {
            let text = format!("cannot use {} as --log-dir: {error}", path.display());
            Fault::new(Kind::Config, text)
        })?;

        Ok(Self {
            directory: Arc::new(Directory::new(path, outbox)),
            writers: Mutex::default(),
            open: Mutex::default(),
        })
    }

    /// Returns the path of the log file for the attempt that runs in `slot`.
    pub(crate) fn file_in(&self, slot: usize) -> Option<String> {
        lock(&self.open).get(&slot)?.get().cloned()
    }

    /// Creates the log file for an attempt at `task`. If that is impossible, prints a warning and returns `None`.
    pub(crate) fn begin<'a>(
        &'a self,
        slot: usize,
        task: &Task,
        control: &'a Control,
        timeout: Option<Duration>,
    ) -> Option<AttemptLog<'a>> {
        let writer = self.writer(slot);
        let writer = writer.inspect_err(|why| self.directory.warn(why)).ok()?;

        // Let the disk catch up with earlier output. A backlog that stays far too large means that it does not respond.
        let backlog = writer.wait_for_backlog(THROTTLE_BYTES, || control.is_interrupted());
        if backlog > MAX_BACKLOG_BYTES {
            self.directory.warn(NO_RESPONSE);
            return None;
        }

        let path = LogPath::default();
        lock(&self.open).insert(slot, Arc::clone(&path));
        writer.send(Operation::Create {
            stem: format!("{}.{}", safe_name(task.id()), headers::attempt(task)),
            path: Arc::clone(&path),
        });
        // Wait until the file has been created, so that its path is known.
        writer.wait_for_backlog(0, || control.is_interrupted());

        Some(AttemptLog {
            logs: self,
            slot,
            writer,
            path,
            control,
            timeout_at: timeout.map(|timeout| Instant::now() + timeout),
            is_empty: true,
            is_closed: false,
        })
    }

    fn writer(&self, slot: usize) -> Result<LogWriter, Fault> {
        let mut writers = lock(&self.writers);
        if let Some(writer) = writers.get(&slot) {
            return Ok(writer.clone());
        }

        let writer = LogWriter::start(Arc::clone(&self.directory))?;
        writers.insert(slot, writer.clone());
        Ok(writer)
    }
}

/// The `--log-dir` file of a running attempt at a task.
pub(crate) struct AttemptLog<'a> {
    logs: &'a LogDir,
    slot: usize,
    writer: LogWriter,
    path: LogPath,
    control: &'a Control,
    /// The earliest time at which the command's `--timeout` can expire.
    timeout_at: Option<Instant>,
    is_empty: bool,
    is_closed: bool,
}

impl AttemptLog<'_> {
    pub(crate) fn write(&mut self, bytes: &[u8]) {
        if self.is_closed || bytes.is_empty() {
            return;
        }

        self.is_empty = false;
        if self
            .writer
            .wait_for_backlog(THROTTLE_BYTES, || self.is_urgent())
            > MAX_BACKLOG_BYTES
        {
            self.logs.directory.warn(NO_RESPONSE);
            self.close_with(Operation::Close);
        } else {
            self.writer.send(Operation::Write(bytes.to_vec()));
        }
    }

    /// Closes the log file and returns its path, or `None` if the file has not been created.
    pub(crate) fn finish(mut self) -> Option<String> {
        self.close_with(Operation::Close);

        let began = Instant::now();
        let gives_up = || began.elapsed() >= CLOSE_GRACE && self.is_urgent();
        if self.writer.wait_for_backlog(0, gives_up) > 0 {
            self.logs.directory.warn(NO_RESPONSE);
        }
        self.path.get().cloned()
    }

    /// Whether the attempt is interrupted or may have timed out. The slot must then terminate or reap the command
    /// instead of waiting for the disk.
    fn is_urgent(&self) -> bool {
        self.control.is_interrupted() || self.timeout_at.is_some_and(|at| at <= Instant::now())
    }

    fn close_with(&mut self, operation: Operation) {
        if !self.is_closed {
            self.is_closed = true;
            self.writer.send(operation);
        }
    }
}

impl Drop for AttemptLog<'_> {
    fn drop(&mut self) {
        lock(&self.logs.open).remove(&self.slot);
        if self.is_closed {
            return;
        }

        // The log is dropped without a call of `finish`, for example because the command could not be started. The
        // worker keeps retrying such a command, so an empty log file is removed. Otherwise each try would leave one.
        self.close_with(if self.is_empty {
            Operation::Remove
        } else {
            Operation::Close
        });
        self.writer.wait_for_backlog(0, || self.is_urgent());
    }
}

/// Turns a task's `id` into a file name that needs no quoting, and is neither a path, an option nor a hidden file.
fn safe_name(id: &str) -> String {
    if id.is_empty() {
        return "task".to_owned();
    }

    let safe = |(index, c): (usize, char)| match c {
        '-' if index > 0 => c,
        _ if c.is_ascii_alphanumeric() => c,
        _ => '_',
    };
    id.chars()
        .take(MAX_ID_LENGTH)
        .enumerate()
        .map(safe)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_id_gives_a_harmless_name() {
        assert_eq!(safe_name("../../etc/passwd"), "______etc_passwd");
        assert_eq!(safe_name("-rf a-b\0\n*ä"), "_rf_a-b____");
        assert_eq!(safe_name(&"x".repeat(255)).len(), MAX_ID_LENGTH);
        assert_eq!(safe_name(""), "task");
    }
}
