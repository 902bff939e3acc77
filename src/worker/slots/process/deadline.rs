//! Enforces `--timeout` and `--kill-after`.

use super::control::Control;
use crate::worker::core::ExitStatus;
use crate::worker::slots::config::TimeLimits;
use rustix::process::Signal;
use std::time::Instant;

/// The timer of one task: TERM at the timeout, and KILL after the grace period.
pub struct Deadline {
    limits: TimeLimits,
    due: Option<Instant>,
    has_timed_out: bool,
}

impl Deadline {
    /// The deadline of a task that starts now.
    pub fn for_task(limits: TimeLimits) -> Self {
        let due = limits.timeout.map(|timeout| Instant::now() + timeout);
        Self {
            limits,
            due,
            has_timed_out: false,
        }
    }

    /// When the next signal is due.
    pub fn due(&self) -> Option<Instant> {
        self.due
    }

    /// The status of a task that has timed out, whatever its command's exit code.
    pub fn timed_out(&self) -> Option<ExitStatus> {
        self.limits
            .timeout
            .filter(|_| self.has_timed_out)
            .map(ExitStatus::TimedOut)
    }

    /// Sends the signal that is due, if any.
    pub fn enforce(&mut self, control: &Control) {
        if self.due.is_none_or(|due| Instant::now() < due) {
            return;
        }
        if self.has_timed_out {
            control.signal(Signal::KILL);
            self.due = None;
        } else {
            control.signal(Signal::TERM);
            self.has_timed_out = true;
            self.due = Some(Instant::now() + self.limits.kill_after);
        }
    }
}
