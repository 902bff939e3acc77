//! What the two ends say to each other. The host opens a stream for each [`Request`].
//!
//! ```text
//! Run:   request, body ─►    ◄─ Reply, files    CommandReport, files ─►    ◄─ AttemptEnd
//! Check: request, body ─►    ◄─ bool
//! Base:  request ─►          ◄─ files
//! ```

use crate::output_file::Skip;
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
}

/// How the command has ended. A host that has nothing to report closes the stream instead.
#[derive(Debug, Deserialize, Serialize)]
pub(super) enum CommandReport {
    /// The output and its extra files follow.
    Succeeded,
    Failed {
        stderr: Vec<u8>,
    },
}
