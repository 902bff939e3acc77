//! What the two ends say to each other. The host opens a stream for each [`Request`].
//!
//! ```text
//! Run:   request, body ─►    ◄─ Reply, files    CommandReport, files ─►    ◄─ Verdict
//! Check: request, body ─►    ◄─ bool
//! Base:  request ─►          ◄─ files
//! ```

use crate::output_file::{AttemptEnd, Skip};
use serde::{Deserialize, Serialize};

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
    /// The output and its extra files follow. They have `size` bytes.
    Succeeded {
        size: u64,
    },
    Failed {
        stderr: Vec<u8>,
    },
}

/// What has become of a returned output.
#[derive(Debug, Deserialize, PartialEq, Eq, Serialize)]
pub(super) enum Verdict {
    Ended(AttemptEnd),
    /// The output was lost to a full disk, so the attempt does not count.
    NoRoom,
}
