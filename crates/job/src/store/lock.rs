//! Lets one process at a time start a job or work on it. This uses file locks, which unlike a stored process ID are
//! never stale.

use super::heartbeat::{self, Heartbeat, IsHeld};
use super::{cannot_use, create_directory, file_name};
use crate::record::Record;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{process, thread};
use wq_base::{ExitCode, Fault, Kind, state_home, stdio, try_lock};
use wq_queue::queues::QueueName;

/// How long to retry a job's busy lock before concluding that the job is running. The retries are needed because
/// `worker jobs` also takes the lock briefly, to see whether it is free.
const TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A lock that is held until this value is dropped.
pub struct Lock {
    // This field is declared first, so that the heartbeat is dropped before `_file` is closed and thereby unlocked.
    _heartbeat: Option<Heartbeat>,
    _file: File,
}

/// The path of a lock file. A heartbeat file beside it shows other machines that the lock is held.
pub struct LockFile(pub PathBuf);

impl LockFile {
    /// Takes a job's lock, or returns `None` if the job is running. The call blocks for a few seconds if the lock's
    /// last holder was another machine that crashed.
    pub(crate) fn lock_job(&self) -> io::Result<Option<Lock>> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.lock(exit_after_takeover)? {
                Attempt::Busy if Instant::now() < deadline => thread::sleep(POLL_INTERVAL),
                attempt => return Ok(attempt.into_lock()),
            }
        }
    }

    /// Takes the lock that keeps two identical command lines from both starting a job, or returns `None` if it is busy.
    /// If another machine takes the lock over later, this process simply continues, because the lock guards no data.
    pub(crate) fn lock_line(&self) -> io::Result<Option<Lock>> {
        Ok(self.lock(|| {})?.into_lock())
    }

    /// Locks the file for a brief use, unless it is locked or another machine may have it. Never waits.
    pub fn try_lock(&self) -> io::Result<Option<Lock>> {
        let file = self.flock()?.filter(|_| self.other_machine().is_none());
        Ok(file.map(|file| Lock {
            _heartbeat: None,
            _file: file,
        }))
    }

    /// Whether the file is locked with `flock`. On NFS, it also stays locked after the holder's machine has crashed.
    pub(crate) fn is_flocked(&self) -> bool {
        matches!(self.flock(), Ok(None))
    }

    /// Whether the lock seems to be held. Use this only for displays and hints: only taking the lock proves that it was
    /// free.
    pub(crate) fn seems_held(&self) -> bool {
        self.is_flocked() || heartbeat::seems_alive(&self.heartbeat())
    }

    /// Returns the name of the machine that has taken the lock and has not released it, unless that is this machine.
    pub fn other_machine(&self) -> Option<String> {
        heartbeat::other_machine(&self.heartbeat())
    }

    fn lock(&self, on_loss: fn()) -> io::Result<Attempt> {
        let Some(file) = self.flock()? else {
            return Ok(Attempt::Busy);
        };

        Ok(match Heartbeat::start(&self.heartbeat(), on_loss) {
            Ok(heartbeat) => Attempt::Locked(Lock {
                _heartbeat: heartbeat,
                _file: file,
            }),
            Err(IsHeld) => Attempt::HeldElsewhere,
        })
    }

    fn flock(&self) -> io::Result<Option<File>> {
        let mut options = File::options();
        let file = options
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&self.0)?;

        let is_locked = try_lock(&file)?;
        Ok(is_locked.then_some(file))
    }

    fn heartbeat(&self) -> PathBuf {
        self.0.with_extension("heartbeat")
    }
}

enum Attempt {
    Locked(Lock),
    Busy,
    HeldElsewhere,
}

impl Attempt {
    fn into_lock(self) -> Option<Lock> {
        match self {
            Self::Locked(lock) => Some(lock),
            Self::Busy | Self::HeldElsewhere => None,
        }
    }
}

/// Exits at once, after another process has taken over the job's lock. An orderly shutdown would write to the job's
/// files, which now belong to that process. The worker's watchdog process terminates the running commands.
fn exit_after_takeover() {
    let text = "error: another `worker run` has taken over the job while this run was suspended or cut off\n";
    let _ = stdio::stderr().write_all(text.as_bytes());
    process::exit(ExitCode::NOT_ACCEPTED.0.into());
}

/// Keeps two processes with the same command line from both starting a job, while there is no job to lock yet.
pub struct LineLock {
    path: PathBuf,
    lock: Lock,
}

impl LineLock {
    /// Takes the lock that keeps two processes from starting the same job. The lock is keyed by the job's `name` or,
    /// without a name, by the command line in `record`. Fails if another process holds the lock.
    pub fn take(name: Option<&QueueName>, record: &Record) -> Result<Self, Fault> {
        let line = (
            record.directory().canonicalize().ok(),
            record.workdir_place().map(|place| place.latest()),
            &record.command,
            record.format(),
            record.reading(),
        );
        let key = name.map_or_else(|| format!("{line:?}"), ToString::to_string);

        let directory = state_home()?.join("starting");
        create_directory(&directory)?;
        let path = directory.join(file_name(&key));

        let text = format!(
            "another `worker run` is just starting this job{}",
            separate_job_tip(name)
        );
        let lock = LockFile(path.clone())
            .lock_line()
            .map_err(|error| cannot_use(&path, &error))?;
        let lock = lock.ok_or_else(|| Fault::new(Kind::NotAccepted, text))?;
        Ok(Self { path, lock })
    }

    /// Releases the lock and removes its file. Call this only after the job has been created. Removing the file lets
    /// two other processes hold the lock at once, on different files of the same name, which is harmless only if both
    /// then find the job instead of creating it.
    pub fn release(self) {
        drop(self.lock);
        let _ = fs::remove_file(&self.path);
    }
}

/// Returns the tip for a call that finds its job taken, unless the call has a `name` for the job. The tasks of an array
/// job have one command line, and so share a job by mistake.
pub fn separate_job_tip(name: Option<&QueueName>) -> &'static str {
    match name {
        Some(_) => "",
        None => " (for a separate job with the same command, as in an array job, add -q NAME)",
    }
}
