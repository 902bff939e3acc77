//! What the two ends say to each other. The host opens a stream for each [`Request`].
//!
//! ```text
//! Run:     request, body ─►    ◄─ Reply, files    CommandReport, files ─►    ◄─ Verdict
//! Base:    request ─►          ◄─ files
//! Control: request ─►          any HostStatus ─►    ◄─ any GiveUp
//! ```

use crate::output_file::{AttemptEnd, Skip};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::time::Duration;

#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Request {
    /// Starts an attempt at the input at this `position`. `room` is as in [`HostStatus`].
    Run { position: u64, room: u64 },
    /// Starts the stream on which the two ends agree where the waiting inputs run.
    Control,
    /// Asks for the program and the files of `--basefile`.
    Base,
}

/// The answer to [`Request::Run`].
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Reply {
    /// The input's files follow, and have this many bytes.
    Run(u64),
    Skip(Skip),
    /// This call has made the output already, on a host that was lost before it could report a silent success.
    Done,
    /// The input needs more room than this host has, or another host has it, so it is requeued.
    Elsewhere,
    Impossible(String),
    Failed(String),
    /// The base files do not fit on this host, for this reason.
    NoBase(String),
    /// The output's disk has stayed full.
    NoRoom,
}

/// How the command has ended. A host that has nothing to report closes the stream instead.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum CommandReport {
    Succeeded(Success),
    Failed { stderr: Vec<u8> },
}

/// The report of a success. The output and its extra files follow, if the job has `--output`.
#[derive(Debug, Default, Deserialize, Serialize)]
pub(super) struct Success {
    /// How many bytes the files have.
    pub size: u64,
    /// The lines of stderr that say that a file does not exist.
    pub complaints: String,
    pub has_stdout: bool,
    /// When the command started and ended by the clock of the host's disk, in nanoseconds since 1970.
    pub ran: Range<i128>,
}

/// The answer to a [`CommandReport`].
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Verdict {
    /// The command's own outcome stands.
    Accepted,
    /// The command has run out of room, and is requeued to get more.
    Elsewhere,
    Ended(AttemptEnd),
    /// The command has missed a file that did not travel. The text says how to send it.
    Missed(String),
    /// The output was lost to a full disk, so the attempt does not count.
    NoRoom,
}

/// What a host tells the user's machine whenever it changes.
#[derive(Clone, Debug, Default, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct HostStatus {
    /// How many bytes would be free in the scratch directory without the files that have arrived for inputs.
    pub room: u64,
    /// How many more inputs the host would take now.
    pub wanted: usize,
    pub slots: usize,
    /// For how long each command has been running, and how long a command usually takes.
    pub ages: Vec<Duration>,
    pub run_time: Duration,
    /// The positions of the inputs that have not started, and may move to another host.
    pub waiting: Vec<u64>,
}

/// Asks a host to requeue the input at this position, unless its command has started.
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) struct GiveUp(pub u64);
