//! Gives the programs of a shell line time to save their work.
//!
//! The shell dies at once of TERM, or when a guard ends it. That says nothing about the programs that it has started.

use crate::guards::GUARD_SIGNAL;
use crate::process::control::terminating_signal;
use crate::process::session;
use crate::slot::Slot;
use rustix::process::{Pid, Signal};
use std::time::{Duration, Instant};

/// The longest time that one step of the wait counts for. A step takes longer only if the worker was suspended, or was
/// blocked by a slow reader of its output.
const MAX_STEP: Duration = Duration::from_millis(250);

/// After how long the user is told about the wait.
const NOTICE_AFTER: Duration = Duration::from_secs(1);

const WAITING: &str =
    "a shell line was ended; waiting for the remaining processes, as --kill-after allows";

/// Waits for the processes of the exited but unreaped `shell`, if it was ended early. `step` reads their output,
/// waits briefly, and enforces `--timeout`. The processes that are still there afterwards get KILL when the shell is reaped.
pub(super) fn await_processes(slot: &Slot, shell: Pid, mut step: impl FnMut()) {
    let control = slot.control();

    // After a guard, the readers of the pipe find the end of their input, and usually exit by themselves.
    if !control.is_terminating() && terminating_signal(shell) == Some(GUARD_SIGNAL.as_raw()) {
        let are_gone = wait(slot, shell, || {
            step();
            !control.is_terminating()
        });
        if are_gone {
            return;
        }

        if !control.is_terminating() {
            control.signal(Signal::TERM);
        }
    }

    if control.is_terminating() {
        wait(slot, shell, || {
            step();
            true
        });
    }
}

/// Calls `step` until the session of `shell` is empty, `--kill-after` has passed, or `step` returns false. Returns whether
/// the session is empty.
fn wait(slot: &Slot, shell: Pid, mut step: impl FnMut() -> bool) -> bool {
    let mut waited = Duration::ZERO;
    let mut remaining = Vec::new();

    loop {
        // A search costs as much as the machine has processes, so it is repeated only when those that it found are gone.
        remaining.retain(|process| session::is_alive(*process));
        if remaining.is_empty() {
            remaining = session::live_members(shell).collect();
        }
        if remaining.is_empty() {
            return true;
        }

        let start = Instant::now();
        if waited >= slot.command().kill_after() || !step() {
            return false;
        }

        waited += start.elapsed().min(MAX_STEP);
        if waited >= NOTICE_AFTER {
            slot.note_once(WAITING);
        }
    }
}
