//! What the launcher and an agent send to each other, over the stdin and stdout of `ssh`.
//!
//! The agent prints [`READY`]. The launcher then sends lines of JSON, first an [`Assignment`] and then
//! [`Request`]s, and the agent sends [`Frame`]s. Neither arguments nor passwords pass through a shell.

use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::time::Duration;

/// Ends the output of login scripts and of `bootstrap.sh`.
pub(super) const READY: &str = "work-queue: ready";

/// How often each side shows that it is alive.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(500);

/// The largest payload of a frame, and the capacity of a pipe on Linux.
pub(super) const MAX_PAYLOAD: usize = 64 * 1024;

/// How to run the worker.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Assignment {
    /// The names of the working directory, in order of preference.
    pub directories: Vec<OsString>,
    pub arguments: Vec<OsString>,
    pub environment: Vec<(OsString, OsString)>,
    /// The worker's stdin. It must not be secret, as it passes through a temporary file.
    pub stdin: Option<Vec<u8>>,
    /// The ports of the tunnels to the broker.
    pub tunnels: Vec<u16>,
    /// How long the launcher may be silent before the agent stops the worker.
    pub timeout: Duration,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Request {
    Ping,
    /// Sends TERM to the worker, which escalates with each one.
    Stop,
    AddSlot,
    RemoveSlot,
}

pub(super) fn write_json(to: &mut impl Write, message: &impl Serialize) -> io::Result<()> {
    let mut line = serde_json::to_vec(message)?;
    line.push(b'\n');
    to.write_all(&line)
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Frame {
    Ping,
    /// The worker's process has started.
    Started,
    /// The worker cannot be started, for this reason.
    Refused(String),
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
    Exited(u8),
    /// This signal has terminated the worker.
    Killed(u8),
    /// The agent has stopped the worker, because the launcher was silent.
    Abandoned,
}

impl Frame {
    /// Writes a tag, the payload's length, and the payload.
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        let (tag, payload): (u8, &[u8]) = match self {
            Self::Ping => (0, &[]),
            Self::Started => (1, &[]),
            Self::Refused(reason) => (2, reason.as_bytes()),
            Self::Stdout(bytes) => (3, bytes),
            Self::Stderr(bytes) => (4, bytes),
            Self::Exited(code) => (5, &[*code]),
            Self::Killed(signal) => (6, &[*signal]),
            Self::Abandoned => (7, &[]),
        };
        let length = u32::try_from(payload.len()).map_err(io::Error::other)?;
        to.write_all(&[&[tag][..], &length.to_be_bytes(), payload].concat())
    }

    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        let invalid = || io::Error::new(io::ErrorKind::InvalidData, "invalid frame");
        let mut header = [0; 5];
        from.read_exact(&mut header)?;
        let [tag, length @ ..] = header;
        let length = usize::try_from(u32::from_be_bytes(length)).ok();
        let length = length.filter(|length| *length <= MAX_PAYLOAD);
        let mut payload = vec![0; length.ok_or_else(invalid)?];
        from.read_exact(&mut payload)?;
        Ok(match (tag, &payload[..]) {
            (0, []) => Self::Ping,
            (1, []) => Self::Started,
            (2, reason) => Self::Refused(String::from_utf8_lossy(reason).into_owned()),
            (3, _) => Self::Stdout(payload),
            (4, _) => Self::Stderr(payload),
            (5, [code]) => Self::Exited(*code),
            (6, [signal]) => Self::Killed(*signal),
            (7, []) => Self::Abandoned,
            _ => return Err(invalid()),
        })
    }
}
