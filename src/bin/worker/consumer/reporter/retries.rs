//! Decides which failed attempts `worker run` warns about, so that a few bad inputs do not fill the screen.

use crate::consumer::core::{Disposition, ExitStatus, TaskEvent};
use std::mem;

/// What to print about a failed attempt.
pub enum RetryReport {
    Warning,
    /// A note that warnings are left out from now on.
    Note,
    Nothing,
}

/// Leaves out the warning about a retry if the previous retry had the same exit status.
#[derive(Default)]
pub struct RetryFilter {
    last_status: Option<ExitStatus>,
    has_noted: bool,
}

impl RetryFilter {
    /// Returns what to print about the failure `event`. An input's last attempt always gets a warning.
    pub fn on_failure(&mut self, event: &TaskEvent) -> RetryReport {
        let TaskEvent::Failed {
            status,
            disposition: Disposition::Retry(_) | Disposition::Requeue | Disposition::FreeRetry,
            ..
        } = event
        else {
            return RetryReport::Warning;
        };

        if self.last_status.as_ref() != Some(status) {
            self.last_status = Some(status.clone());
            RetryReport::Warning
        } else if mem::replace(&mut self.has_noted, true) {
            RetryReport::Nothing
        } else {
            RetryReport::Note
        }
    }
}
