//! Returns what a command has made, or its error, to the user's machine.

use super::arrival::Arrival;
use super::results::Selection;
use crate::output_file::AttemptEnd;
use crate::transfer::error::TransferError;
use crate::transfer::link::MustStop;
use crate::transfer::messages::{CommandReport, Verdict};
use crate::transfer::tree::{Destination, send_files, size_of_tree};
use std::path::PathBuf;
use std::sync::Arc;
use wq_base::disk;

/// The files that are to return, which are all in the directory of `{out}`.
pub struct Parcel {
    arrival: Arrival,
    names: Vec<PathBuf>,
    report: CommandReport,
}

impl Parcel {
    pub(super) fn new(arrival: Arrival, selection: Selection, report: CommandReport) -> Self {
        let moved = selection
            .from_work
            .iter()
            .filter_map(|path| path.file_name());
        let mut names = selection.from_out;
        names.extend(moved.map(PathBuf::from));

        Self {
            arrival,
            names,
            report,
        }
    }

    /// Records that the command has printed something, which travels with its outcome instead of this parcel.
    pub fn on_stdout(&mut self) {
        if let CommandReport::Succeeded(success) = &mut self.report {
            success.has_stdout = true;
        }
    }

    /// Whether this is an output that nothing but a fault would keep from being committed.
    pub fn is_likely_accepted(&self) -> bool {
        matches!(&self.report, CommandReport::Succeeded(success) if !self.names.is_empty() && success.complaints.is_empty())
    }

    /// Whether the user's machine may yet change the command's outcome.
    fn needs_verdict(&self) -> bool {
        match &self.report {
            CommandReport::Succeeded(success) => {
                !self.names.is_empty() || !success.complaints.is_empty()
            }
            CommandReport::Failed { stderr } => disk::mentions_full_disk(stderr),
        }
    }

    /// Sends the report and the files, and waits until the user's machine has committed or refused them. Returns
    /// its answer, or `None` if there is no output.
    pub fn send(mut self, must_stop: MustStop) -> Result<Option<AttemptEnd>, TransferError> {
        self.arrival.stream.must_stop = must_stop;
        let sent = self.send_report();

        // Otherwise the report only serves for hints and estimates, so nothing depends on its arrival.
        if !self.needs_verdict() {
            return Ok(None);
        }

        match sent {
            // The user's machine says why before it closes the stream early.
            Ok(()) | Err(TransferError::Closed) => {}
            Err(error) => return Err(error),
        }

        // An output that has left may be committed by now, and then its stdout must follow, even in a forced stop.
        let has_stdout =
            matches!(&self.report, CommandReport::Succeeded(success) if success.has_stdout);
        if has_stdout && self.is_likely_accepted() {
            self.arrival.stream.must_stop = Arc::new(|| false);
        }

        match self.arrival.stream.receive()? {
            Verdict::Accepted => Ok(None),
            Verdict::Ended(end) => Ok(Some(end)),
            Verdict::Missed(reason) => Err(TransferError::Impossible(reason)),
            Verdict::Elsewhere => Err(TransferError::Elsewhere),
            Verdict::NoRoom => Err(TransferError::NoRoomForOutput),
        }
    }

    fn send_report(&mut self) -> Result<(), TransferError> {
        let out = self.arrival.directory.out();
        let size = self
            .names
            .iter()
            .map(|name| size_of_tree(&out.join(name)))
            .sum();
        if let CommandReport::Succeeded(success) = &mut self.report {
            success.size = size;
        }

        let stream = &mut self.arrival.stream;
        stream.announce(size);
        stream.send(&self.report)?;

        if self.names.is_empty() {
            return stream.flush();
        }
        send_files(stream, &out, &self.names, Destination::User).map(drop)
    }
}
