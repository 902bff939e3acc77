//! Shows other machines that a lock is held, on shared file systems where `flock` does not exclude other machines.
//!
//! The holder creates a file with its machine's name, changes the file every second, and removes it at the end.
//! Another machine that finds the file watches it for a few seconds, so no two clocks are compared.

use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use rustix::fs::{AtFlags, Mode, OFlags, openat, unlinkat};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant, SystemTime};
use wq_base::{escape, spawn};

const BEAT_INTERVAL: Duration = Duration::from_secs(1);

/// How long a lock's heartbeat file may stay unchanged before the lock's holder counts as crashed or suspended.
pub(crate) const MAX_SILENCE: Duration = Duration::from_secs(5);

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum number of bytes that are read from a heartbeat file. No valid file is this long.
const MAX_SIZE: u64 = 1024;

/// Updates the heartbeat file every second until this value is dropped.
pub(crate) struct Heartbeat {
    file: Arc<BeatFile>,
    _stop: Sender<()>,
}

/// The heartbeat file. It has three lines: the machine's name, an ID of the holder, and the number of the beat.
struct BeatFile {
    /// The directory that contains the heartbeat file. It is kept open instead of being named by a path, because a
    /// job's directory is renamed, while locked, when the job moves to another broker.
    directory: File,
    name: PathBuf,
    /// The first two lines of the file, which identify the holder.
    holder: String,
}

/// The error that another process holds the heartbeat file.
pub(crate) struct IsHeld;

/// Returns the machine named in the heartbeat file at `path`, or `None` if that is this machine or there is no such
/// file. This does not check whether the named machine is still updating the file.
pub(crate) fn other_machine(path: &Path) -> Option<String> {
    machine_in(&fs::read(path).ok()?).filter(|machine| *machine != this_machine())
}

/// Whether another machine has recently updated the heartbeat file at `path`. This compares the clocks of two machines,
/// so use it only for displays and hints.
pub(crate) fn seems_alive(path: &Path) -> bool {
    let changed = || path.metadata().and_then(|file| file.modified());
    let is_recent = |time: SystemTime| time.elapsed().unwrap_or_default() < 3 * MAX_SILENCE;
    other_machine(path).is_some() && changed().is_ok_and(is_recent)
}

impl Heartbeat {
    /// Creates the heartbeat file at `path`, which shows other machines that a lock is held, and starts a thread that
    /// updates it every second. The caller must hold that lock's `flock`, which proves that any earlier holder on this
    /// machine is gone. `on_loss` is called if another machine takes over the lock while this process is suspended.
    ///
    /// Returns `None` rather than an error if the file cannot be written, so that a job can still be locked and deleted
    /// when the disk is full.
    pub(crate) fn start(path: &Path, on_loss: fn()) -> Result<Option<Self>, IsHeld> {
        let Ok(file) = BeatFile::new(path).map(Arc::new) else {
            return Ok(None);
        };

        if let Ok(seen) = file.read() {
            file.remove_if_stale(&seen)?;
        }
        match file.open(OFlags::CREATE | OFlags::EXCL) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => return Err(IsHeld),
            Err(_) => return Ok(None),
            Ok(created) => file.write(&created, 0),
        }

        let (stop, stopped) = bounded(0);
        let beating = Arc::clone(&file);
        let _ = spawn("heartbeat", move || {
            if beating.beat_until(&stopped).is_err() {
                on_loss();
            }
        });
        Ok(Some(Self { file, _stop: stop }))
    }
}

impl Drop for Heartbeat {
    fn drop(&mut self) {
        if self
            .file
            .read()
            .is_ok_and(|content| !self.file.is_of_other(&content))
        {
            self.file.remove();
        }
    }
}

impl BeatFile {
    fn new(path: &Path) -> io::Result<Self> {
        Ok(Self {
            directory: File::open(path.parent().unwrap_or(path))?,
            name: path.file_name().unwrap_or_default().into(),
            holder: format!("{}\n{}\n", this_machine(), uuid::Uuid::now_v7()),
        })
    }

    /// Opens the heartbeat file. Each access reopens it, because NFS shows other machines' changes only after an open.
    fn open(&self, flags: OFlags) -> io::Result<File> {
        let flags = flags | OFlags::RDWR | OFlags::CLOEXEC;
        Ok(openat(&self.directory, &self.name, flags, Mode::RUSR | Mode::WUSR)?.into())
    }

    fn read(&self) -> io::Result<Vec<u8>> {
        let mut content = Vec::new();
        self.open(OFlags::empty())?
            .take(MAX_SIZE)
            .read_to_end(&mut content)?;
        Ok(content)
    }

    /// Writes the holder's identity and the counter `number` to the heartbeat `file`. Errors are ignored, because they
    /// only weaken the protection against other machines.
    fn write(&self, file: &File, number: u64) {
        let _ = file.write_all_at(format!("{}{number}\n", self.holder).as_bytes(), 0);
    }

    fn remove(&self) {
        let _ = unlinkat(&self.directory, &self.name, AtFlags::empty());
    }

    fn is_of_other(&self, content: &[u8]) -> bool {
        !content.is_empty() && !content.starts_with(self.holder.as_bytes())
    }

    /// Removes the heartbeat file if its content stays equal to `seen` for long enough. Fails if the content changes,
    /// because the lock's holder is then alive.
    fn remove_if_stale(&self, seen: &[u8]) -> Result<(), IsHeld> {
        // Choose how long to watch the heartbeat file for a change. An empty file names no machine: it is either left
        // from a power cut or was just created by another machine, and one update interval shows which.
        let patience = match machine_in(seen) {
            None => BEAT_INTERVAL,
            Some(machine) if machine == this_machine() => Duration::ZERO,
            Some(_) => MAX_SILENCE,
        };
        let deadline = Instant::now() + patience;

        // A read error ends the wait, because the lock's holder may have exited and removed the file itself.
        while let Ok(content) = self.read() {
            if content != seen {
                return Err(IsHeld);
            }
            if Instant::now() >= deadline {
                self.remove();
                break;
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }

    /// Updates the heartbeat file every second until `stopped` is closed, or another process takes over the lock.
    fn beat_until(&self, stopped: &Receiver<()>) -> Result<(), IsHeld> {
        let mut number = 0;
        // Measure the gap with `SystemTime`, because `Instant` does not advance while the machine sleeps.
        let mut last = SystemTime::now();

        while stopped.recv_timeout(BEAT_INTERVAL) == Err(RecvTimeoutError::Timeout) {
            number += 1;
            let was_silent = last.elapsed().is_ok_and(|gap| gap >= MAX_SILENCE);
            self.beat(number, was_silent)?;
            last = SystemTime::now();
        }
        Ok(())
    }

    /// Updates the heartbeat file with the counter `number`, or fails if another process has taken over the lock.
    /// `was_silent` says that this process has not updated the file for so long that a takeover was allowed. In that
    /// case a missing file also fails, because the new holder may already have finished and removed it.
    fn beat(&self, number: u64, was_silent: bool) -> Result<(), IsHeld> {
        match self.read() {
            Ok(content) if self.is_of_other(&content) => return Err(IsHeld),
            Err(error) if error.kind() == ErrorKind::NotFound && was_silent => return Err(IsHeld),
            _ => {}
        }

        if let Ok(file) = self.open(OFlags::empty()) {
            self.write(&file, number);
        }
        Ok(())
    }
}

fn this_machine() -> String {
    escape(rustix::system::uname().nodename().to_bytes())
}

fn machine_in(content: &[u8]) -> Option<String> {
    let line = content.split(|byte| *byte == b'\n').next()?;
    if line.is_empty() {
        None
    } else {
        Some(escape(line))
    }
}
