//! Lets one call at a time work on a job. Unlike a process ID, a lock is never stale.

use super::heartbeat::{self, Heartbeat, IsHeld};
use std::fs::File;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use std::{process, thread};
use work_queue::base::{ExitCode, try_lock};

/// How long to wait for a busy lock, because `worker jobs` takes the lock briefly to see whether it is free.
const TIMEOUT: Duration = Duration::from_millis(200);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A lock that is held until this value is dropped.
pub struct Lock {
    // The heartbeat must end before the file is unlocked.
    _heartbeat: Option<Heartbeat>,
    _file: File,
}

/// The file that is locked. Its heartbeat is a file beside it.
pub struct LockFile(pub PathBuf);

impl LockFile {
    /// Locks a job, unless it is running. After another machine has crashed with the lock, this takes a few seconds.
    pub fn lock_job(&self) -> io::Result<Option<Lock>> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match self.lock(exit_after_takeover)? {
                Attempt::Busy if Instant::now() < deadline => thread::sleep(POLL_INTERVAL),
                attempt => return Ok(attempt.into_lock()),
            }
        }
    }

    /// Locks a command line, unless another call holds the lock. A takeover by another machine is ignored, because this
    /// lock guards no data.
    pub fn lock_line(&self) -> io::Result<Option<Lock>> {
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

    /// Whether `flock` fails, as it also does after a machine has crashed with a lock on NFS.
    pub fn is_flocked(&self) -> bool {
        matches!(self.flock(), Ok(None))
    }

    /// Whether the lock seems to be held. Use this only for displays and hints: only taking the lock proves that it was
    /// free.
    pub fn seems_held(&self) -> bool {
        self.is_flocked() || heartbeat::seems_alive(&self.heartbeat())
    }

    /// Returns the other machine that has taken the lock and has not released it.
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
        Ok(try_lock(&file)?.then_some(file))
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

/// Ends this process as a kill would, because an orderly end would write to the other call's record and ledger.
/// The watchdog terminates the commands.
fn exit_after_takeover() {
    let text =
        "error: another call has taken over the job while this run was suspended or cut off\n";
    let _ = io::stderr().write_all(text.as_bytes());
    process::exit(ExitCode::NOT_ACCEPTED.0.into());
}
