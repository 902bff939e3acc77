//! Creates, writes and closes the log files of one slot, on a thread of its own. Any of these calls
//! can block for as long as a network disk is down.

use crate::outbox::Outbox;
use crossbeam_channel::{Receiver, Sender, unbounded};
use std::fmt::Display;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};
use uuid::Uuid;
use wq_base::{Fault, lock, spawn};

/// How long one operation on a log file may take before the disk counts as stalled. While the disk is stalled, commands
/// run without waiting for their logs to be written.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

/// How often a slot that waits for its log to be written checks whether it must stop waiting.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The approximate memory, in bytes, that a queued `Operation` takes in addition to the output that it carries.
const OPERATION_BYTES: usize = 128;

/// The `--log-dir` directory, which the writer threads of all slots share.
pub(super) struct Directory {
    path: PathBuf,
    outbox: Outbox,
    /// Whether the user was warned that a log cannot be written, and no log has been written in full since. No further
    /// warning is printed meanwhile.
    is_failing: AtomicBool,
}

impl Directory {
    pub(super) fn new(path: PathBuf, outbox: Outbox) -> Self {
        Self {
            path,
            outbox,
            is_failing: AtomicBool::new(false),
        }
    }

    pub(super) fn warn(&self, reason: impl Display) {
        if !self.is_failing.swap(true, Ordering::Relaxed) {
            self.outbox.warn_always(format!(
                "cannot write a log in {}: {reason}; tasks still run, with incomplete logs",
                self.path.display()
            ));
        }
    }

    fn create(&self, stem: &str) -> io::Result<OpenLog> {
        self.create_new(stem).or_else(|error| match error.kind() {
            // An earlier run of this task, or another task with the same ID, has already used the file name.
            io::ErrorKind::AlreadyExists => self.create_new(&format!("{stem}.{}", random_suffix())),
            // The directory was deleted while the worker was running.
            io::ErrorKind::NotFound => {
                fs::create_dir_all(&self.path).and_then(|()| self.create_new(stem))
            }
            _ => Err(error),
        })
    }

    /// Creates the file `STEM.log`. This never opens an existing file or follows a link, so workers can share the
    /// directory.
    fn create_new(&self, stem: &str) -> io::Result<OpenLog> {
        let path = self.path.join(format!("{stem}.log"));
        Ok(OpenLog {
            file: File::create_new(&path)?,
            path,
            is_empty: true,
        })
    }

    /// Carries out `operation` on the `open` file, and returns the file if it stays open. An error closes the file,
    /// because a log with a gap in the middle would mislead.
    fn apply(&self, operation: Operation, open: Option<OpenLog>) -> io::Result<Option<OpenLog>> {
        match (operation, open) {
            (Operation::Create { stem, path }, _) => {
                let log = self.create(&stem)?;
                let _ = path.set(log.path.to_string_lossy().into_owned());
                Ok(Some(log))
            }
            (Operation::Write(bytes), Some(mut log)) => {
                log.file.write_all(&bytes)?;
                log.is_empty = false;
                Ok(Some(log))
            }
            (Operation::Close, Some(log)) => {
                // Close the file explicitly, because NFS reports a full disk only on `close`, and a drop would ignore
                // that error.
                nix::unistd::close(log.file)?;
                // A complete log shows that the disk works, unless the log is empty.
                if !log.is_empty {
                    self.is_failing.store(false, Ordering::Relaxed);
                }
                Ok(None)
            }
            (Operation::Remove, Some(log)) => {
                drop(log.file);
                let _ = fs::remove_file(log.path);
                Ok(None)
            }
            // An earlier error has closed the file, or has prevented its creation.
            (_, None) => Ok(None),
        }
    }
}

struct OpenLog {
    file: File,
    path: PathBuf,
    is_empty: bool,
}

/// The path of a log file, once the file exists.
pub(super) type LogPath = Arc<OnceLock<String>>;

pub(super) enum Operation {
    /// Creates a log file, to which the following operations apply.
    Create {
        stem: String,
        path: LogPath,
    },
    Write(Vec<u8>),
    Close,
    Remove,
}

impl Operation {
    fn size(&self) -> usize {
        match self {
            Self::Write(bytes) => OPERATION_BYTES + bytes.len(),
            _ => OPERATION_BYTES,
        }
    }
}

/// The operations that the writer thread has not finished yet.
struct Backlog {
    bytes: usize,
    /// When the writer thread could begin its current operation. If that is long ago, the disk has stalled.
    since: Instant,
}

/// The [`Backlog`] that a slot adds to, and that its writer thread works off.
struct SharedBacklog {
    backlog: Mutex<Backlog>,
    has_shrunk: Condvar,
}

impl SharedBacklog {
    fn empty() -> Self {
        Self {
            backlog: Mutex::new(Backlog {
                bytes: 0,
                since: Instant::now(),
            }),
            has_shrunk: Condvar::new(),
        }
    }

    /// Removes a finished operation of `size` bytes, and wakes the slot that may be waiting for that.
    fn shrink(&self, size: usize) {
        let mut backlog = lock(&self.backlog);
        backlog.bytes -= size;
        backlog.since = Instant::now();
        drop(backlog);

        self.has_shrunk.notify_one();
    }
}

/// The main loop of the writer thread. Carries out `operations` in order, until their sender is dropped.
fn serve(directory: &Directory, operations: &Receiver<Operation>, backlog: &SharedBacklog) {
    let mut open = None;
    for operation in operations {
        let size = operation.size();
        open = directory.apply(operation, open).unwrap_or_else(|error| {
            directory.warn(error);
            None
        });
        backlog.shrink(size);
    }
}

/// A handle to the thread that writes one slot's log files. The thread ends after the last handle is dropped.
#[derive(Clone)]
pub(super) struct LogWriter {
    operations: Sender<Operation>,
    shared: Arc<SharedBacklog>,
}

impl LogWriter {
    /// Starts the thread that carries out log operations in `directory`.
    pub(super) fn start(directory: Arc<Directory>) -> Result<Self, Fault> {
        let (operations, receiver) = unbounded();
        let shared = Arc::new(SharedBacklog::empty());
        let writer = Self {
            operations,
            shared: Arc::clone(&shared),
        };

        spawn("log", move || serve(&directory, &receiver, &shared))?;
        Ok(writer)
    }

    /// Passes `operation` to the writer thread, without waiting for it to be carried out.
    pub(super) fn send(&self, operation: Operation) {
        let mut backlog = lock(&self.shared.backlog);
        if backlog.bytes == 0 {
            backlog.since = Instant::now();
        }
        backlog.bytes += operation.size();
        drop(backlog);

        let _ = self.operations.send(operation);
    }

    /// Waits until at most `bytes` are unwritten, the disk has stalled, or `gives_up` returns true. Returns how many
    /// bytes are unwritten.
    pub(super) fn wait_for_backlog(&self, bytes: usize, gives_up: impl Fn() -> bool) -> usize {
        let mut backlog = lock(&self.shared.backlog);
        while backlog.bytes > bytes && backlog.since.elapsed() < STALL_TIMEOUT && !gives_up() {
            let woken = self.shared.has_shrunk.wait_timeout(backlog, POLL_INTERVAL);
            backlog = woken.unwrap_or_else(PoisonError::into_inner).0;
        }
        backlog.bytes
    }
}

/// Returns the last 48 bits of a new UUID v7 in hexadecimal. These bits differ between any two calls.
fn random_suffix() -> String {
    format!("{:012x}", Uuid::now_v7().as_u128() % (1 << 48))
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::outbox::SlotMessage;

    #[test]
    fn a_full_disk_costs_one_warning() {
        let (outbox, inbox) = Outbox::for_test();
        let directory = Directory::new(PathBuf::new(), outbox);
        for _ in 0..2 {
            let full = OpenLog {
                file: File::options().write(true).open("/dev/full").unwrap(),
                path: PathBuf::new(),
                is_empty: true,
            };
            let written = directory.apply(Operation::Write(b"output".to_vec()), Some(full));
            directory.warn(written.err().unwrap());
        }
        let warnings: Vec<_> = inbox.try_iter().collect();
        assert!(
            matches!(&warnings[..], [SlotMessage::UrgentWarning(text)] if text.contains("No space"))
        );
    }
}
