//! The parts of `new_task` that outlive the publisher, because the summary and the exit code need them.

use crate::new_task::batch_progress::BatchHistory;
use crate::new_task::input::Pending;
use crate::new_task::recorder::Recorder;
use crate::new_task::reporter::Reporter;
use crate::new_task::results::Printer;

pub struct Components<'r> {
    pub pending: Pending,
    pub recorder: Recorder,
    /// Records this sender's progress in the history stream. Present only with `--history`, while tasks are being sent.
    pub history: Option<BatchHistory>,
    pub printer: Printer,
    pub reporter: Reporter<'r>,
}

impl Components<'_> {
    /// Prints the warnings about the input that have accumulated since the last call.
    pub fn warn_about_input(&mut self) {
        for text in self.pending.take_corrections() {
            self.reporter.warn(text);
        }
        for text in self.pending.take_warnings() {
            self.reporter.warn_always(&text);
        }
        if self.pending.is_read() {
            self.reporter.skipped_empty(self.pending.take_empty());
        }
    }
}
