//! Returns what a successful command has made to the user's machine.

use super::results::Selection;
use super::workspace::Arrival;
use crate::output_file::AttemptEnd;
use crate::transfer::error::TransferError;
use crate::transfer::link::MustStop;
use crate::transfer::messages::{CommandReport, Success, Verdict};
use crate::transfer::tree::{Destination, send_files, size_of_tree};
use std::path::PathBuf;

/// The files that are to return, which are all in the directory of `{out}`.
pub struct Parcel {
    arrival: Arrival,
    names: Vec<PathBuf>,
    success: Success,
    warning: Option<String>,
}

/// What has become of a successful command's files.
pub struct Returned {
    /// The answer of the user's machine. `None` without `--output`.
    pub end: Option<AttemptEnd>,
    /// The warning about files that have stayed behind, if one is due.
    pub warning: Option<String>,
}

impl Parcel {
    pub(super) fn new(arrival: Arrival, selection: Selection, success: Success) -> Self {
        let moved = selection
            .from_work
            .iter()
            .filter_map(|path| path.file_name());
        let mut names = selection.from_out;
        names.extend(moved.map(PathBuf::from));

        Self {
            arrival,
            names,
            success,
            warning: selection.warning,
        }
    }

    /// Whether the user's machine must hear of this success before it counts.
    pub fn needs_verdict(&self) -> bool {
        !self.names.is_empty() || !self.success.complaints.is_empty()
    }

    /// Sends the files, and waits until the user's machine has committed or refused them.
    pub fn send(mut self, must_stop: MustStop) -> Result<Returned, TransferError> {
        if !self.needs_verdict() {
            return Ok(Returned {
                end: None,
                warning: None,
            });
        }

        let out = self.arrival.directory.out();
        let stream = &mut self.arrival.stream;
        stream.must_stop = must_stop;

        self.success.size = self
            .names
            .iter()
            .map(|name| size_of_tree(&out.join(name)))
            .sum();
        stream.send(&CommandReport::Succeeded(self.success))?;
        match send_files(stream, &out, &self.names, Destination::User) {
            // The user's machine says why before it closes the stream early.
            Ok(_) | Err(TransferError::Closed) => {}
            Err(error) => return Err(error),
        }

        let end = match stream.receive()? {
            Verdict::Accepted => None,
            Verdict::Ended(end) => Some(end),
            Verdict::Missed(reason) => return Err(TransferError::Impossible(reason)),
            Verdict::NoRoom => return Err(TransferError::NoRoomForOutput),
        };
        Ok(Returned {
            end,
            warning: self.warning,
        })
    }
}
