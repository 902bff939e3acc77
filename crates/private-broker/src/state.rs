//! The settings in the broker's directory that outlast a restart.

use crate::address::Address;
use crate::damage::{Unusable, with_remedy};
use crate::installation::Installation;
use crate::names::STATE_FILE;
use crate::ownership::foreign_owner;
use crate::resources::{OTHER_DISK, megabytes};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rustix::io::Errno;
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::{fmt, fs, io};
use wq_base::disk::free_bytes;
use wq_base::{Fault, Kind, MOVE_STATE};

/// The name of the only account on the private broker.
pub(super) const USER: &str = "worker";

#[derive(Deserialize, Serialize)]
pub(super) struct State {
    pub address: Address,
    pub password: String,
    /// The RabbitMQ installation that wrote the broker's data.
    pub installation: Installation,
    /// Whether the broker's first start is still incomplete, so that no command has used its data.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_new: bool,
}

impl State {
    pub(crate) fn new(address: Address, installation: Installation) -> Result<Self, Fault> {
        Ok(Self {
            address,
            password: secret()?,
            installation,
            is_new: true,
        })
    }

    pub(crate) fn url(&self) -> String {
        let Address { host, socket } = &self.address;
        self.url_at(format_args!("{host}:{}", socket.port()))
    }

    pub(crate) fn url_at(&self, address: impl fmt::Display) -> String {
        format!("amqp://{USER}:{}@{address}", self.password)
    }
}

/// Returns 144 random bits, in characters that need no quoting in a URL or a configuration file.
pub(super) fn secret() -> Result<String, Fault> {
    let random = ring::rand::generate::<[u8; 18]>(&ring::rand::SystemRandom::new());
    let random = random.map_err(|_| Fault::new(Kind::Other, "cannot get random bytes"))?;
    Ok(BASE64_URL_SAFE_NO_PAD.encode(random.expose()))
}

/// Reads the broker's saved state in `directory`, or returns `None` if there is no state file. If the broker listens on
/// all addresses, the saved host name is replaced by `host`, the machine's current name.
pub(super) fn load(directory: &Path, host: &str) -> Result<Option<State>, Fault> {
    let path = directory.join(STATE_FILE);
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(|error| cannot_use(&path, &error))?,
    };

    // The parser's error is discarded, because its message might quote the password.
    let mut state: State = serde_json::from_slice(&bytes).map_err(|_| {
        let text = format!(
            "cannot use {}: it is damaged; to start anew",
            path.display()
        );
        with_remedy(Kind::InputOutput, &text, directory, Unusable::DataAndState)
    })?;

    if state.address.socket.ip().is_unspecified() {
        host.clone_into(&mut state.address.host);
    }
    Ok(Some(state))
}

/// Builds the fault for an `error` on a file or directory of the broker, and adds a remedy.
pub(super) fn cannot_use(path: &Path, error: &io::Error) -> Fault {
    let free = || megabytes(free_bytes(path).unwrap_or(0));
    let remedy = match (error.kind(), Errno::from_io_error(error)) {
        (_, Some(Errno::NOLCK | Errno::NOSYS | Errno::OPNOTSUPP)) => Some(format!(
            "its file system, with {} MB free, does not support file locks (flock); {OTHER_DISK}",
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

    let remedy = remedy.as_deref().unwrap_or(MOVE_STATE);
    let text = format!("cannot use {}: {error}; {remedy}", path.display());
    Fault::new(Kind::InputOutput, text)
}
