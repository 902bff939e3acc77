//! The messages between the launcher (the local `worker -S` process) and an agent (its helper process on a host), over
//! the stdin and stdout of `ssh`.
//!
//! The agent prints [`READY`], and the launcher sends an [`Assignment`] as a line of JSON. Then the launcher
//! sends [`AgentRequest`]s, and the agent [`Frame`]s. Each is a tag, the payload's length, and the payload. A
//! [`FilePacket`] states its own length. Neither arguments nor passwords pass through a shell.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io::{self, Read, Write};
use std::time::Duration;
use wq_files::transfer::FilePacket;
use wq_slots::sink::Notice;

/// The line that this program prints when it has started on a host. Anything before it comes from login scripts or
/// `bootstrap.sh`.
pub(super) const READY: &str = "work-queue: ready";

/// How often each end of an ssh session sends a message to show that it is alive.
pub(super) const PING_INTERVAL: Duration = Duration::from_millis(500);

/// The maximum time for which a host may be silent, or its commands suspended, before its tasks are taken from it.
pub(super) const MAX_SUSPENSION: Duration = Duration::from_hours(1);

/// The maximum number of bytes of output or of tunnelled data in one message. This is the capacity of a pipe on Linux.
pub(super) const MAX_CHUNK: usize = 64 * 1024;

/// The tags that start a message. Output, files and tunnel data are sent as raw bytes, and everything else as JSON.
const JSON: u8 = 0;
const DATA: u8 = 1;
const STDOUT: u8 = 2;
const STDERR: u8 = 3;
const FILES: u8 = 4;

/// The first message to a host, which says how to run the worker there.
#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Assignment {
    /// The paths to try as the worker's working directory, in order. A relative path is resolved against the directory
    /// in which this program was started on the host.
    pub directories: Vec<OsString>,
    /// Whether the first of `directories` is created if it is missing.
    pub creates_directory: bool,
    pub arguments: Vec<OsString>,
    pub environment: Vec<(OsString, OsString)>,
    /// The URLs of the broker's nodes, each with whether the node is reached through the ssh tunnel.
    pub nodes: Vec<(String, bool)>,
    /// Whether the host is reached through ssh. Otherwise its users can reach the broker without the tunnel, so the
    /// tunnel need not keep them out.
    pub is_remote: bool,
    /// Whether the commands may send tasks (`--pass-url`), and so need `new_task` on their `PATH`.
    pub sends_tasks: bool,
    /// Whether the worker belongs to a `worker run`, and so needs a pipe on which it receives messages from
    /// `worker run`, such as a halt.
    pub gets_notices: bool,
    /// Whether the job has `--transfer`, so that the worker needs a scratch directory and pipes for files.
    pub transfers: bool,
    /// The content of the worker's stdin. It must not be secret, as it passes through a temporary file.
    pub stdin: Option<Vec<u8>>,
    /// How long the commands may run before they are suspended, counted from the timestamp in the latest
    /// [`AgentRequest::Renew`] that the host has received.
    pub lease: Duration,
    /// The job's previous worker on this host. It may still be running, if it has not noticed that its ssh session
    /// ended.
    pub predecessor: Option<Predecessor>,
}

#[derive(Clone, Deserialize, Serialize)]
pub(super) struct Predecessor {
    pub pid: u32,
    /// The host name of the machine on which the worker ran. It is needed because one name in `-S` may lead to several
    /// machines.
    pub machine: String,
}

/// An event of a broker connection that is tunnelled through ssh. The first field is the connection's ID.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Packet {
    /// The worker opens a new connection to the broker. The second field is the index of the broker node in
    /// [`Assignment::nodes`].
    Open(u32, usize),
    Data(u32, Vec<u8>),
    Close(u32),
}

/// Why a host has refused a connection to its end of the tunnel.
#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Refusal {
    /// The connection has come from the user with this ID.
    OtherUser(u32),
    UnknownUser,
}

#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum AgentRequest {
    Ping,
    /// The local `worker -S` process is not reading the host's messages, because its own stdout is blocked.
    Stalled,
    /// Sends TERM to the worker. Each further TERM makes the worker stop more forcefully.
    Stop,
    AddSlot,
    RemoveSlot,
    /// Passes a message of `worker run`, such as a halt, to the remote worker.
    Notice(Notice),
    /// Renews the host's time-limited permission to run commands. The value is the time from which the permission
    /// counts, measured from the start of the host's worker. Until it expires, no other worker gets the host's tasks.
    Renew(Duration),
    /// Makes the host suspend its commands at once, because the local `worker -S` process is being suspended (Ctrl+Z).
    Revoke,
    Tunnel(Packet),
    #[serde(skip)]
    Files(FilePacket),
}

#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Frame {
    Ping,
    /// The previous worker on this host, [`Assignment::predecessor`], and its commands have ended.
    PredecessorGone,
    /// The periodic sign of life from a host whose worker is running. Until its worker has started, the host sends
    /// [`Self::Ping`] instead.
    Heartbeat {
        /// The time since the host's worker started, as measured on the host.
        now: Duration,
        /// If the commands are suspended, the time since their permission to run (the lease) was last renewed.
        outage: Option<Duration>,
    },
    /// The worker's process has started, on the machine with this name.
    Started {
        pid: u32,
        machine: String,
    },
    /// The worker cannot be started, for this reason.
    Refused(String),
    /// Like `Refused`, because the disk of the scratch directory is full for now.
    NoRoom(String),
    Stdout(Vec<u8>),
    Stderr(Vec<u8>),
    Tunnel(Packet),
    /// The host has refused a connection to the tunnel. Only the first refusal of a session is sent.
    TunnelRefused(Refusal),
    #[serde(skip)]
    Files(FilePacket),
    Exited(u8),
    /// This signal has terminated the worker.
    Killed(u8),
    /// The host has stopped its worker, because nothing arrived from the local `worker -S` process.
    Abandoned,
}

impl AgentRequest {
    pub(crate) fn write(&self, to: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Tunnel(Packet::Data(id, bytes)) => write_data(to, *id, bytes),
            Self::Files(packet) => packet.write(&[FILES], to),
            other => write(to, JSON, &[&serde_json::to_vec(other)?]),
        }
    }

    pub(crate) fn read(from: &mut impl Read) -> io::Result<Self> {
        let tag = read_tag(from)?;
        if tag == FILES {
            return FilePacket::read(from).map(Self::Files);
        }

        let payload = read_payload(from)?;
        match tag {
            DATA => parse_data(payload).map(Self::Tunnel),
            _ => parse_json(tag, &payload),
        }
    }
}

impl Frame {
    pub(crate) fn write(&self, to: &mut impl Write) -> io::Result<()> {
        match self {
            Self::Tunnel(Packet::Data(id, bytes)) => write_data(to, *id, bytes),
            Self::Stdout(bytes) => write(to, STDOUT, &[bytes]),
            Self::Stderr(bytes) => write(to, STDERR, &[bytes]),
            Self::Files(packet) => packet.write(&[FILES], to),
            other => write(to, JSON, &[&serde_json::to_vec(other)?]),
        }
    }

    pub(crate) fn read(from: &mut impl Read) -> io::Result<Self> {
        let tag = read_tag(from)?;
        if tag == FILES {
            return FilePacket::read(from).map(Self::Files);
        }

        let payload = read_payload(from)?;
        match tag {
            DATA => parse_data(payload).map(Self::Tunnel),
            STDOUT => Ok(Self::Stdout(payload)),
            STDERR => Ok(Self::Stderr(payload)),
            _ => parse_json(tag, &payload),
        }
    }

    /// Whether this is the host's last message in its ssh session.
    pub(crate) fn is_last(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::NoRoom(_)
                | Self::Exited(_)
                | Self::Killed(_)
                | Self::Abandoned
        )
    }
}

fn write_data(to: &mut impl Write, id: u32, bytes: &[u8]) -> io::Result<()> {
    write(to, DATA, &[bytes, &id.to_be_bytes()])
}

fn parse_data(mut payload: Vec<u8>) -> io::Result<Packet> {
    let (bytes, id) = payload.split_last_chunk().ok_or_else(invalid)?;
    let id = u32::from_be_bytes(*id);
    let length = bytes.len();
    payload.truncate(length);
    Ok(Packet::Data(id, payload))
}

fn parse_json<T: DeserializeOwned>(tag: u8, payload: &[u8]) -> io::Result<T> {
    if tag != JSON {
        return Err(invalid());
    }
    serde_json::from_slice(payload).map_err(|_| invalid())
}

fn write(to: &mut impl Write, tag: u8, parts: &[&[u8]]) -> io::Result<()> {
    let length = parts.iter().map(|part| part.len()).sum::<usize>();
    let length = u32::try_from(length)
        .map_err(io::Error::other)?
        .to_be_bytes();
    to.write_all(&[&[&[tag][..], &length], parts].concat().concat())
}

fn read_tag(from: &mut impl Read) -> io::Result<u8> {
    let mut tag = [0];
    from.read_exact(&mut tag)?;
    Ok(tag[0])
}

fn read_payload(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;

    let length = usize::try_from(u32::from_be_bytes(length)).ok();
    let length = length.filter(|length| *length <= MAX_CHUNK + size_of::<u32>());
    let mut payload = vec![0; length.ok_or_else(invalid)?];
    from.read_exact(&mut payload)?;
    Ok(payload)
}

fn invalid() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "invalid frame")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use wq_fuzz::check;

    #[test]
    fn fuzz_frames_of_files_are_refused_or_read_back_unchanged() {
        let packets = (
            0..5_u8,
            any::<u32>(),
            prop_oneof![0..40_u32, any::<u32>()],
            vec(any::<u8>(), 0..40),
        );
        check(&packets, |(tag, id, count, data)| {
            let bytes = [
                &[FILES, tag][..],
                &id.to_be_bytes(),
                &count.to_be_bytes(),
                &data,
            ]
            .concat();

            if let Ok(frame) = Frame::read(&mut &bytes[..]) {
                let mut again = Vec::new();
                frame.write(&mut again).unwrap();
                prop_assert_eq!(Frame::read(&mut &again[..]).unwrap(), frame);
            }
            Ok(())
        });
    }
}
