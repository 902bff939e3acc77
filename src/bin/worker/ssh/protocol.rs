//! What the launcher and an agent send to each other, over the stdin and stdout of `ssh`.
//!
//! The agent prints [`READY`], and the launcher sends an [`Assignment`] as a line of JSON. Then the launcher
//! sends [`Request`]s, and the agent [`Frame`]s. Each is a tag, the payload's length, and the payload. Neither
//! arguments nor passwords pass through a shell.

use crate::sink::Notice;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::time::Duration;

/// Ends the output of login scripts and of `bootstrap.sh`.
pub(super) const READY: &str = "work-queue: ready";

/// How often each side shows that it is alive.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(500);

/// How long a host may be silent or suspended before its work is given up in any case.
pub(super) const MAX_SUSPENSION: Duration = Duration::from_secs(60 * 60);

/// The most bytes of output, or of a connection, in one message. This is the capacity of a pipe on Linux.
pub(super) const MAX_CHUNK: usize = 64 * 1024;

/// The tags that start a message. Output and tunnel data are sent as raw bytes, and everything else as JSON.
const JSON: u8 = 0;
const DATA: u8 = 1;
const STDOUT: u8 = 2;
const STDERR: u8 = 3;

/// How to run the worker.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Assignment {
    /// The paths to try as the working directory, in order. A relative path starts at the agent's working
    /// directory.
    pub directories: Vec<OsString>,
    /// The first directory is created if it is missing.
    pub creates_directory: bool,
    pub arguments: Vec<OsString>,
    pub environment: Vec<(OsString, OsString)>,
    /// The URLs of the broker's nodes, each with whether it is reached through the launcher.
    pub nodes: Vec<(String, bool)>,
    /// The commands need `new_task`.
    pub sends_tasks: bool,
    /// The worker belongs to a `worker run`, and reads its notices.
    pub gets_notices: bool,
    /// The worker's stdin. It must not be secret, as it passes through a temporary file.
    pub stdin: Option<Vec<u8>>,
    /// How long the commands may run after the time of a [`Request::Renew`].
    pub lease: Duration,
    /// The job's previous worker on this host, which may have missed the end of its session.
    pub predecessor: Option<Predecessor>,
}

#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Predecessor {
    pub pid: u32,
    /// One name of `-S` may lead to several machines.
    pub machine: String,
}

/// An event of a tunnelled connection. The first field is the connection's ID.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Packet {
    /// The worker connects to the node with this position in [`Assignment::nodes`].
    Open(u32, usize),
    Data(u32, Vec<u8>),
    Close(u32),
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Request {
    Ping,
    /// The launcher takes no frames, because its stdout is blocked.
    Stalled,
    /// Sends TERM to the worker. Each further TERM makes the worker stop more forcefully.
    Stop,
    AddSlot,
    RemoveSlot,
    /// Passes a notice of `worker run` to the worker.
    Notice(Notice),
    /// Starts a new lease at this time of the session's clock. The launcher gives the tasks to no other worker
    /// until that lease ends.
    Renew(Duration),
    /// Ends the lease now, because the launcher is being suspended.
    Revoke,
    Tunnel(Packet),
}

#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Frame {
    Ping,
    /// The [`Assignment::predecessor`] and its commands have ended.
    PredecessorGone,
    /// Replaces [`Self::Ping`] once the worker runs.
    Heartbeat {
        /// The time of the session's clock.
        now: Duration,
        /// For how long the lease has not been renewed, if the commands are suspended.
        outage: Option<Duration>,
    },
    /// The worker's process has started, on the machine with this name.
    Started {
        pid: u32,
        machine: String,
    },
    /// The worker cannot be started, for this reason.
    Refused(String),
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
    Tunnel(Packet),
    Exited(u8),
    /// This signal has terminated the worker.
    Killed(u8),
    /// The agent has stopped the worker, because the launcher was silent.
    Abandoned,
}

impl Request {
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Tunnel(Packet::Data(id, bytes)) => write_data(to, *id, bytes),
            other => write(to, JSON, &[&serde_json::to_vec(other)?]),
        }
    }

    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        match read(from)? {
            (DATA, payload) => parse_data(payload).map(Self::Tunnel),
            (tag, payload) => parse_json(tag, &payload),
        }
    }
}

impl Frame {
    pub fn write(&self, to: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Tunnel(Packet::Data(id, bytes)) => write_data(to, *id, bytes),
            Self::Stdout(bytes) => write(to, STDOUT, &[bytes]),
            Self::Stderr(bytes) => write(to, STDERR, &[bytes]),
            other => write(to, JSON, &[&serde_json::to_vec(other)?]),
        }
    }

    pub fn read(from: &mut impl Read) -> io::Result<Self> {
        match read(from)? {
            (DATA, payload) => parse_data(payload).map(Self::Tunnel),
            (STDOUT, payload) => Ok(Self::Stdout(payload)),
            (STDERR, payload) => Ok(Self::Stderr(payload)),
            (tag, payload) => parse_json(tag, &payload),
        }
    }

    /// Whether the agent sends nothing after this.
    pub fn is_last(&self) -> bool {
        matches!(
            self,
            Self::Refused(_) | Self::Exited(_) | Self::Killed(_) | Self::Abandoned
        )
    }
}

fn write_data(to: &mut impl Write, id: u32, bytes: &[u8]) -> io::Result<()> {
    write(to, DATA, &[bytes, &id.to_be_bytes()])
}

fn parse_data(mut payload: Vec<u8>) -> io::Result<Packet> {
    let (bytes, id) = payload.split_last_chunk().ok_or_else(invalid)?;
    let (length, id) = (bytes.len(), u32::from_be_bytes(*id));
    payload.truncate(length);
    Ok(Packet::Data(id, payload))
}

fn parse_json<T: DeserializeOwned>(tag: u8, payload: &[u8]) -> io::Result<T> {
    let message = serde_json::from_slice(payload).ok();
    message.filter(|_| tag == JSON).ok_or_else(invalid)
}

fn write(to: &mut impl Write, tag: u8, parts: &[&[u8]]) -> io::Result<()> {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let length = u32::try_from(length)
        .map_err(io::Error::other)?
        .to_be_bytes();
    to.write_all(&[&[&[tag][..], &length], parts].concat().concat())
}

fn read(from: &mut impl Read) -> io::Result<(u8, Vec<u8>)> {
    let mut header = [0; 5];
    from.read_exact(&mut header)?;
    let [tag, length @ ..] = header;
    let length = usize::try_from(u32::from_be_bytes(length)).ok();
    let length = length.filter(|length| *length <= MAX_CHUNK + size_of::<u32>());
    let mut payload = vec![0; length.ok_or_else(invalid)?];
    from.read_exact(&mut payload)?;
    Ok((tag, payload))
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "invalid frame")
}
