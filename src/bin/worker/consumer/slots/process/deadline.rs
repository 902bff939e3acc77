//! Enforces `--timeout` and `--kill-after`.

use super::control::Control;
use crate::consumer::core::ExitStatus;
use crate::consumer::slots::config::TimeLimits;
use crate::consumer::slots::lock;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// The timer of one task: TERM at the timeout, and KILL after the grace period.
pub struct Deadline {
    limits: TimeLimits,
    due: Option<Instant>,
    has_timed_out: bool,
    /// The time of all suspensions that `due` accounts for.
    suspended: Duration,
}

impl Deadline {
    /// The deadline of a task that starts now.
    pub fn for_task(limits: TimeLimits, control: &Control) -> Self {
        let suspended = time_stopped(control);
        let due = limits.timeout.map(|timeout| Instant::now() + timeout);
        Self {
            limits,
            due,
            has_timed_out: false,
            suspended,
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

    /// Waits while the command is suspended, and postpones the deadline. Returns by how much.
    pub fn skip_suspension(&mut self, control: &Control) -> Duration {
        let total = time_stopped(control);
        let pause = total.saturating_sub(std::mem::replace(&mut self.suspended, total));
        self.due = self.due.map(|due| due + pause);
        pause
    }

    /// Sends the signal that is due, if any.
    pub fn enforce(&mut self, control: &Control) {
        self.skip_suspension(control);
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

/// Waits out a suspension. Returns for how long the slot's commands could not run so far.
fn time_stopped(control: &Control) -> Duration {
    control.suspension.wait_out() + *lock(&control.blocked)
}
