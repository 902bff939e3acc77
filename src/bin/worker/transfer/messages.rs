//! What the two ends say to each other. The host opens a stream for each [`Request`].
//!
//! ```text
//! Run:   request, body ─►    ◄─ Reply, files    CommandReport, files ─►    ◄─ Verdict
//! Check: request, body ─►    ◄─ bool
//! Base:  request ─►          ◄─ files
//! ```

use crate::output_file::{AttemptEnd, Skip};
use serde::{Deserialize, Serialize};
use std::ops::Range;

#[derive(Debug, Deserialize, Serialize)]
pub(super) enum Request {
    /// Starts an attempt at the input at this position.
    Run(u64),
    /// Asks whether the command would have to run for the input at this position.
    Check(u64),
    /// Asks for the program and the files of `--basefile`.
    Base,
}

/// The answer to [`Request::Run`].
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Reply {
    /// The input's files follow.
    Run,
    Skip(Skip),
    Impossible(String),
    Failed(String),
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
    /// When the command started and ended by the clock of the host's disk, in nanoseconds since 1970.
    pub ran: Range<i128>,
}

/// What has become of a success.
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Verdict {
    /// The job has no `--output`, and the success stands.
    Accepted,
    Ended(AttemptEnd),
    /// The command has missed a file that did not travel. The text says how to send it.
    Missed(String),
    /// The output was lost to a full disk, so the attempt does not count.
    NoRoom,
}
