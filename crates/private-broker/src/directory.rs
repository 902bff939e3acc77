//! The broker's directory, and the lock on it.

use crate::machine::Location;
use crate::names::STATE_FILE;
use crate::ownership::check_state_owner;
use crate::state::{State, cannot_use, load};
use rustix::fs::{FlockOperation, flock};
use std::fs::{self, DirBuilder, File, Permissions};
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};
use wq_base::output::Report;
use wq_base::{Fault, replace_file, try_lock};

/// How long to wait for the lock on the broker's directory before telling the user about the wait. `worker run`
/// normally holds the lock only while it logs in, so a longer wait means that another command is starting or stopping
/// the broker.
const BRIEF_LOCK_TIME: Duration = Duration::from_secs(1);
const LOCK_INTERVAL: Duration = Duration::from_millis(5);

/// The locked directory of this host's broker. No other command can lock the directory until this value is dropped.
pub(super) struct Directory {
    location: Location,
    host: String,
    _lock: File,
}

impl Directory {
    /// Creates the directory if necessary and locks it. Waits while another command holds the lock.
    pub(crate) fn lock(report: &Report) -> Result<Self, Fault> {
        let location = Location::find(report.host())?;
        let path = &location.path;
        check_state_owner(path)?;

        let lock = create_and_lock(path, report).map_err(|error| cannot_use(path, &error))?;
        location.claim();
        Ok(Self {
            location,
            host: report.host().to_owned(),
            _lock: lock,
        })
    }

    pub(crate) fn warn_about_others(&self, report: &Report) {
        self.location.warn_about_others(report);
    }

    pub(crate) fn path(&self) -> &Path {
        &self.location.path
    }

    /// Returns the saved state, or `None` before the broker's first start.
    pub(crate) fn load(&self) -> Result<Option<State>, Fault> {
        load(self.path(), &self.host)
    }

    pub(crate) fn save(&self, state: &State) -> Result<(), Fault> {
        let json = serde_json::to_string_pretty(state);
        let json = json.map_err(|error| cannot_use(self.path(), &error.into()))?;
        self.write(STATE_FILE, &json)
    }

    pub(crate) fn write(&self, name: &str, content: &str) -> Result<(), Fault> {
        let path = self.path().join(name);
        replace_file(&path, content.as_bytes()).map_err(|error| cannot_use(&path, &error))
    }

    /// Opens the file `name` in the broker's directory for locking or appending, and creates it if necessary.
    pub(crate) fn open(&self, name: &str) -> Result<File, Fault> {
        let path = self.path().join(name);
        open(&path).map_err(|error| cannot_use(&path, &error))
    }
}

/// Creates `directory` if necessary, and returns its lock file once this process holds the lock.
fn create_and_lock(directory: &Path, report: &Report) -> io::Result<File> {
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    fs::set_permissions(directory, Permissions::from_mode(0o700))?;
    let file = open(&directory.join("command.lock"))?;

    let deadline = Instant::now() + BRIEF_LOCK_TIME;
    while !try_lock(&file)? {
        if Instant::now() >= deadline {
            report.note("waiting for another command that is starting or stopping the broker");
            flock(&file, FlockOperation::LockExclusive)?;
            break;
        }
        thread::sleep(LOCK_INTERVAL);
    }
    Ok(file)
}

/// Returns the directory of this machine's broker.
pub fn directory(report: &Report) -> Result<PathBuf, Fault> {
    Ok(Location::find(report.host())?.path)
}

/// Returns how long ago the broker became ready. This is the age of the state file, because saving the state is the
/// last step of a start.
pub fn uptime(report: &Report) -> Option<Duration> {
    let state = fs::metadata(directory(report).ok()?.join(STATE_FILE)).ok()?;
    Some(state.modified().ok()?.elapsed().unwrap_or_default())
}

fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).append(true).create(true).mode(0o600);
    options.open(path)
}
