//! The parts of `new_task` that outlive the publisher, because the summary and the exit code need them.

use crate::batch_progress::BatchHistory;
use crate::input::Pending;
use crate::recorder::Recorder;
use crate::reporter::Reporter;
use crate::results::Printer;

pub(crate) struct Components<'r> {
    pub pending: Pending,
    pub recorder: Recorder,
    /// Records this sender's progress in the history stream. Present only with `--history`, while tasks are being sent.
    pub history: Option<BatchHistory>,
    pub printer: Printer,
    pub reporter: Reporter<'r>,
}

impl Components<'_> {
    /// Prints the warnings about the input that have accumulated since the last call.
    pub(crate) fn warn_about_input(&mut self) {
        for text in self.pending.take_warnings() {
            self.reporter.warn_always(&text);
        }
        if self.pending.is_read() {
            self.reporter.skipped_empty(self.pending.take_empty());
        }
    }
}
