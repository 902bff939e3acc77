//! Enforces `--timeout` and `--kill-after`.

use super::child::is_zombie;
use super::control::Control;
use crate::ExitStatus;
use crate::config::TimeLimits;
use rustix::process::{Pid, Signal};
use std::time::{Duration, Instant};
use wq_base::lock;

/// The timer of one task, which sends TERM to the command after `--timeout`, and KILL after a further `--kill-after`.
pub(crate) struct Deadline {
    limits: TimeLimits,
    due: Option<Instant>,
    has_timed_out: bool,
    /// The total time for which the slot's commands had been unable to run when `due` was last adjusted.
    suspended: Duration,
}

impl Deadline {
    /// Starts the timer for a task that begins now.
    pub(crate) fn for_task(limits: TimeLimits, control: &Control) -> Self {
        let suspended = time_stopped(control);
        let due = limits.timeout.map(|timeout| Instant::now() + timeout);
        Self {
            limits,
            due,
            has_timed_out: false,
            suspended,
        }
    }

    /// Returns when `enforce` must next send a signal to the command, or `None` if it never must.
    pub(crate) fn due(&self) -> Option<Instant> {
        self.due
    }

    /// Returns the timeout status if the task has timed out. That status applies whatever the command's exit code is.
    pub(crate) fn timed_out(&self) -> Option<ExitStatus> {
        self.limits
            .timeout
            .filter(|_| self.has_timed_out)
            .map(ExitStatus::TimedOut)
    }

    /// Waits while the command is suspended, and postpones the deadline by the time for which the command could not
    /// run. Returns that time.
    pub(crate) fn skip_suspension(&mut self, control: &Control) -> Duration {
        let total = time_stopped(control);
        let pause = total.saturating_sub(std::mem::replace(&mut self.suspended, total));
        self.due = self.due.map(|due| due + pause);
        pause
    }

    /// Like [`Self::enforce`], but spares a `command` that has exited while its output waited for a slow reader.
    pub(crate) fn enforce_if_running(&mut self, command: Pid, control: &Control) {
        let is_due = self.due.is_some_and(|due| due <= Instant::now());
        if !is_due || !is_zombie(command) {
            self.enforce(control);
        }
    }

    /// Sends the signal that is due, if any.
    pub(crate) fn enforce(&mut self, control: &Control) {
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

/// Waits while the commands are suspended. Then returns the total time for which the slot's commands have been
/// suspended, or blocked by a slow reader of their output.
fn time_stopped(control: &Control) -> Duration {
    control.suspension.wait_out() + *lock(&control.blocked)
}
