//! The broker's directory, and the settings in it that outlast a restart.

use super::address::Address;
use super::installation::Installation;
use super::machine::{Location, STATE_FILE};
use super::resources::{OTHER_DISK, free_bytes, megabytes};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};
use work_queue::base::ownership::{check_state_owner, foreign_owner};
use work_queue::base::{Fault, Kind, replace_file, try_lock};
use work_queue::output::Report;

/// The broker's only user.
pub(super) const USER: &str = "worker";

/// Each run holds the lock for a login. Only a start or a stop holds it for longer than this.
const BRIEF_LOCK_TIME: Duration = Duration::from_secs(1);
const LOCK_INTERVAL: Duration = Duration::from_millis(5);

#[derive(Deserialize, Serialize)]
pub(super) struct State {
    pub address: Address,
    pub password: String,
    /// The RabbitMQ that wrote the data.
    pub installation: Installation,
}

impl State {
    pub fn new(address: Address, installation: Installation) -> Result<Self, Fault> {
        Ok(Self {
            address,
            password: secret()?,
            installation,
        })
    }

    pub fn url(&self) -> String {
        let Address { host, socket } = &self.address;
        self.url_at(format_args!("{host}:{}", socket.port()))
    }

    pub fn url_at(&self, address: impl fmt::Display) -> String {
        format!("amqp://{USER}:{}@{address}", self.password)
    }
}

/// 144 random bits, in characters that need no quoting in a URL or a configuration file.
pub(super) fn secret() -> Result<String, Fault> {
    let random = ring::rand::generate::<[u8; 18]>(&ring::rand::SystemRandom::new());
    let random = random.map_err(|_| Fault::new(Kind::Other, "cannot get random bytes"))?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(random.expose()))
}

/// The private directory of this host's broker. No other `worker broker` uses it until this is dropped.
pub(super) struct Directory {
    location: Location,
    host: String,
    _lock: File,
}

impl Directory {
    /// Creates the directory, and waits for other calls.
    pub fn lock(report: &Report) -> Result<Self, Fault> {
        let location = Location::find(report.host())?;
        let path = &location.path;
        check_state_owner(path)?;
        let lock = || {
            DirBuilder::new().recursive(true).mode(0o700).create(path)?;
            fs::set_permissions(path, Permissions::from_mode(0o700))?;
            let file = open(&path.join("command.lock"))?;
            let deadline = Instant::now() + BRIEF_LOCK_TIME;
            while !try_lock(&file)? {
                if Instant::now() >= deadline {
                    report.note("waiting for another command, which starts or stops the broker");
                    flock(&file, FlockOperation::LockExclusive)?;
                    break;
                }
                thread::sleep(LOCK_INTERVAL);
            }
            Ok(file)
        };
        let lock = lock().map_err(|error| cannot_use(path, &error))?;
        location.claim();
        Ok(Self {
            location,
            host: report.host().to_owned(),
            _lock: lock,
        })
    }

    pub fn warn_about_others(&self, report: &Report) {
        self.location.warn_about_others(report);
    }

    pub fn path(&self) -> &Path {
        &self.location.path
    }

    /// The saved state, or `None` before the first start.
    pub fn load(&self) -> Result<Option<State>, Fault> {
        load(self.path(), &self.host)
    }

    pub fn save(&self, state: &State) -> Result<(), Fault> {
        let json = serde_json::to_string_pretty(state);
        let json = json.map_err(|error| cannot_use(self.path(), &error.into()))?;
        self.write(STATE_FILE, &json)
    }

    pub fn write(&self, name: &str, content: &str) -> Result<(), Fault> {
        let path = self.path().join(name);
        replace_file(&path, content.as_bytes()).map_err(|error| cannot_use(&path, &error))
    }

    /// Opens a file for locking or appending, and creates it if necessary.
    pub fn open(&self, name: &str) -> Result<File, Fault> {
        let path = self.path().join(name);
        open(&path).map_err(|error| cannot_use(&path, &error))
    }
}

/// The directory of this machine's broker.
pub fn directory(report: &Report) -> Result<PathBuf, Fault> {
    Ok(Location::find(report.host())?.path)
}

/// How long ago the broker became ready. Saving the state is the last step of a start.
pub fn uptime(report: &Report) -> Option<Duration> {
    let state = fs::metadata(directory(report).ok()?.join(STATE_FILE)).ok()?;
    Some(state.modified().ok()?.elapsed().unwrap_or_default())
}

/// Reads the state. With `--listen 0.0.0.0`, the URL has the present name of the `host`.
pub(super) fn load(directory: &Path, host: &str) -> Result<Option<State>, Fault> {
    let path = directory.join(STATE_FILE);
    let parse = |bytes: Vec<u8>| {
        // The parser's message might quote the password.
        serde_json::from_slice::<State>(&bytes).map_err(|_| io::Error::other("it is damaged"))
    };
    match fs::read(&path).and_then(parse) {
        Ok(mut state) => {
            if state.address.socket.ip().is_unspecified() {
                host.clone_into(&mut state.address.host);
            }
            Ok(Some(state))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(cannot_use(&path, &error)),
    }
}

fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).append(true).create(true).mode(0o600);
    options.open(path)
}

/// The error of a file or directory of the broker, with the remedy if one is known.
pub(super) fn cannot_use(path: &Path, error: &io::Error) -> Fault {
    let free = || megabytes(free_bytes(path).unwrap_or(0));
    let remedy = match (error.kind(), Errno::from_io_error(error)) {
        (_, Some(Errno::NOLCK | Errno::NOSYS | Errno::OPNOTSUPP)) => Some(format!(
            "its file system, with {} MB free, has no flock; {OTHER_DISK}",
            free()
        )),
        (io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded, _) => Some(format!(
            "its disk has {} MB free; free some space, or {OTHER_DISK}",
            free()
        )),
        (io::ErrorKind::ReadOnlyFilesystem, _) => Some(OTHER_DISK.to_owned()),
        (io::ErrorKind::PermissionDenied, _) => foreign_owner(path),
        _ => None,
    };
    let remedy = remedy.map(|text| format!("; {text}")).unwrap_or_default();
    let text = format!("cannot use {}: {error}{remedy}", path.display());
    Fault::new(Kind::InputOutput, text)
}
