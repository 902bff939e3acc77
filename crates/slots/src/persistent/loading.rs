//! Waits until a persistent command has loaded and can take a task. `--rate` needs this, so that the loading time does
//! not delay a task after its turn to start has come.

use super::idle_output::IdleOutput;
use super::program::Program;
use crate::process::readiness::awaits_input;
use crate::slot::{Slot, SlotRequest};
use crossbeam_channel::{Receiver, Select};
use std::time::{Duration, Instant};

/// The minimum and the maximum interval between two checks on whether a program is ready. The interval grows with the
/// wait.
const MIN_INTERVAL: Duration = Duration::from_micros(50);
const MAX_INTERVAL: Duration = Duration::from_millis(50);

const WARN_AFTER: Duration = Duration::from_secs(8);

/// The longest wait for a persistent command to be seen blocking on its stdin, which shows that it is ready. A limit is
/// needed because a program that polls its stdin never blocks.
const TIMEOUT: Duration = Duration::from_mins(5);

const NOT_WAITING: &str = "COMMAND is not yet waiting for a task after 8s. Unless it is still loading, check that \
    it reads tasks from stdin; with --rate, COMMAND gets a task only when it is waiting for input, \
    or after 5 minutes";

/// How the wait for a persistent command to become ready ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    Ready,
    /// The program has exited, closed a pipe, or written a line to stdout without having a task.
    Unusable,
    /// The event loop has sent the slot something else to do, or the worker is exiting.
    Interrupted,
    TimedOut,
}

/// Waits until `program` is blocked on its stdin, and reads its output meanwhile. A new request for the slot interrupts
/// the wait.
pub(super) fn wait_until_ready(
    program: &mut Program,
    slot: &Slot,
    requests: &Receiver<SlotRequest>,
    output: &mut IdleOutput,
) -> Wait {
    let started = Instant::now();
    loop {
        let child = program.child();
        let is_ready = child
            .stdin_inode()
            .is_some_and(|inode| awaits_input(child.pid(), inode));

        let waited = started.elapsed();
        let interval = if is_ready {
            Duration::ZERO
        } else {
            (waited / 8).clamp(MIN_INTERVAL, MAX_INTERVAL)
        };
        program.read_for(interval, output);

        if output.has_stray_line || !program.child().is_connected() {
            return Wait::Unusable;
        } else if is_ready {
            return Wait::Ready;
        } else if has_request(requests) {
            return Wait::Interrupted;
        } else if waited >= TIMEOUT {
            return Wait::TimedOut;
        } else if waited >= WARN_AFTER && !slot.command_has_replied() {
            slot.warn_once(NOT_WAITING);
        }
    }
}

/// Whether a request is waiting or the channel is closed.
pub(super) fn has_request(requests: &Receiver<SlotRequest>) -> bool {
    let mut select = Select::new();
    select.recv(requests);
    select.try_ready().is_ok()
}
