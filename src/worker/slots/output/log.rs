//! `--log-dir`: a file per attempt, which receives stdout and stderr as they are produced.

use crate::base::{Fault, Kind};
use crate::task::{Task, headers};
use crate::worker::inbox::Outbox;
use crate::worker::slots::lock;
use std::collections::HashMap;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use uuid::Uuid;

/// How many characters of a task's ID a file name holds.
const MAX_ID_LENGTH: usize = 64;

pub struct LogDir {
    path: PathBuf,
    outbox: Outbox,
    /// The file that each slot is writing, for `worker status`.
    open: Mutex<HashMap<usize, String>>,
    /// A warning was printed, and no file has been written in full since.
    is_failing: AtomicBool,
}

impl LogDir {
    /// Creates the directory, and fails unless files can be created in it.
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
        // With a handler, a write beyond `ulimit -f` fails instead of killing the worker.
        let _ = signal_hook::flag::register(signal_hook::consts::SIGXFSZ, Arc::default());
        Ok(Self {
            path,
            outbox,
            open: Mutex::default(),
            is_failing: AtomicBool::new(false),
        })
    }

    /// The file of the attempt that runs in `slot`.
    pub fn file_in(&self, slot: usize) -> Option<String> {
        lock(&self.open).get(&slot).cloned()
    }

    /// Starts the file of an attempt. Returns `None` after a warning if that is impossible.
    pub(super) fn begin(&self, slot: usize, task: &Task) -> Option<AttemptLog<'_>> {
        let stem = format!("{}.{}", safe_name(task.id()), headers::attempt(task));
        let created = self.create(&stem).or_else(|error| match error.kind() {
            // A redelivery, a replay or another task with this ID has had the name.
            io::ErrorKind::AlreadyExists => self.create(&format!("{stem}.{}", random_suffix())),
            // The user has cleaned up.
            io::ErrorKind::NotFound => {
                fs::create_dir_all(&self.path).and_then(|()| self.create(&stem))
            }
            _ => Err(error),
        });
        let (path, file) = created.inspect_err(|error| self.warn(error)).ok()?;
        lock(&self.open).insert(slot, path.to_string_lossy().into_owned());
        Some(AttemptLog {
            directory: self,
            slot,
            path,
            file: Some(file),
            is_empty: true,
            is_finished: false,
        })
    }

    /// Never opens an existing file or follows a link, so workers can share the directory.
    fn create(&self, stem: &str) -> io::Result<(PathBuf, File)> {
        let path = self.path.join(format!("{stem}.log"));
        File::create_new(&path).map(|file| (path, file))
    }

    fn warn(&self, error: &io::Error) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            self.outbox.warn_always(format!(
                "cannot write a log in {}: {error}; tasks still run, with incomplete logs",
                self.path.display()
            ));
        }
    }
}

/// The file of a running attempt.
pub(super) struct AttemptLog<'a> {
    directory: &'a LogDir,
    slot: usize,
    path: PathBuf,
    /// `None` after an error: a file with a hole in the middle would mislead.
    file: Option<File>,
    is_empty: bool,
    is_finished: bool,
}

impl AttemptLog<'_> {
    pub fn write(&mut self, bytes: &[u8]) {
        self.is_empty &= bytes.is_empty();
        if let Some(Err(error)) = self.file.as_mut().map(|file| file.write_all(bytes)) {
            self.file = None;
            self.directory.warn(&error);
        }
    }

    /// Closes the file and returns its path.
    pub fn finish(mut self) -> String {
        self.is_finished = true;
        if self.file.is_some() && !self.is_empty {
            self.directory.is_failing.store(false, Ordering::Relaxed);
        }
        self.path.to_string_lossy().into_owned()
    }
}

impl Drop for AttemptLog<'_> {
    fn drop(&mut self) {
        lock(&self.directory.open).remove(&self.slot);
        // A command that cannot be started is tried again and again, which is no attempt.
        if self.is_empty && !self.is_finished {
            let _ = fs::remove_file(&self.path);
        }
    }
}

/// A name that needs no quoting, and is neither a path, an option nor a hidden file.
fn safe_name(id: &str) -> String {
    let safe = |(index, c): (usize, char)| match c {
        '-' if index > 0 => c,
        _ if c.is_ascii_alphanumeric() => c,
        _ => '_',
    };
    match id {
        "" => "task".to_owned(),
        _ => id
            .chars()
            .take(MAX_ID_LENGTH)
            .enumerate()
            .map(safe)
            .collect(),
    }
}

/// The last 48 bits of a UUID v7, in which two calls differ.
fn random_suffix() -> String {
    format!("{:012x}", Uuid::now_v7().as_u128() % (1 << 48))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::core::testing::task;
    use crate::worker::inbox::Incoming;

    #[test]
    fn any_id_gives_a_harmless_name() {
        assert_eq!(safe_name("../../etc/passwd"), "______etc_passwd");
        assert_eq!(safe_name("-rf a-b\0\n*ä"), "_rf_a-b____");
        assert_eq!(safe_name(&"x".repeat(255)).len(), MAX_ID_LENGTH);
        assert_eq!(safe_name(""), "task");
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_full_disk_costs_one_warning() {
        let folder = tempfile::tempdir().unwrap();
        let (outbox, inbox) = Outbox::new();
        let directory = LogDir::open(folder.path(), outbox).unwrap();
        for _ in 0..2 {
            let mut log = directory.begin(0, &task("a")).unwrap();
            log.file = File::options().write(true).open("/dev/full").ok();
            log.write(b"output");
            log.finish();
        }
        let warnings: Vec<_> = inbox.try_iter().collect();
        assert!(
            matches!(&warnings[..], [Incoming::UrgentWarning(text)] if text.contains("No space"))
        );
    }
}
