//! Waits briefly for the processes that an exited command has left, and decides whether its work is unfinished.

use super::reading::read_or_pause;
use crate::forwarding::Capture;
use crate::process::child::{Child, SPAWN_TIME};
use crate::process::stopped::StoppedProcesses;
use crate::process::{session, writers};
use crate::slot::Slot;
use rustix::process::{Pid, test_kill_process_group};
use std::path::Path;
use std::time::{Duration, Instant};

/// How long a leftover process may still write, as the `tee` of `exec > >(tee log)` does.
const TIMEOUT: Duration = Duration::from_secs(1);

/// How long the commands that other slots are starting may keep a copy of a pipe, on an overloaded machine.
const START_TIMEOUT: Duration = Duration::from_secs(60);

const HOLDS_STDOUT: &str = "the command has exited, but a background process still holds its stdout; end the command with \
    `wait`, or start a daemon with `( … ) > /dev/null &`";

const HOLDS_OUTPUT_FILE: &str = "the command has exited, but a background process still writes to {out}; end the command with `wait`";

const LATE_OUTPUT: &str = "a command has left a process running in the background, whose later output is dropped; end \
    the command with `wait`, or redirect that process's output";

/// What remains of a command that has been reaped.
pub(super) struct Leftovers<'a, 'capture> {
    pub slot: &'a Slot,
    pub child: Child,
    /// A time at which none of its processes existed yet.
    pub before_start: Instant,
    /// The path of `{out}`.
    pub staged: Option<&'a Path>,
    pub buffer: &'a mut [u8],
    pub capture: &'a mut Capture<'capture>,
}

/// The work of a command that its leftover processes have not finished.
pub(super) struct Unfinished {
    pub reason: &'static str,
    /// The leftover processes, if the command has an `{out}` to which they may write.
    pub processes: Option<StoppedProcesses>,
}

impl Leftovers<'_, '_> {
    /// Reads the late output, and returns the command's work if it is unfinished.
    pub(super) fn settle(mut self) -> Option<Unfinished> {
        if self.slot.control().is_interrupted() {
            self.read_while(SPAWN_TIME, |leftovers| leftovers.child.has_open_output());
            self.child.close();
            return None;
        }

        let holds_stdout = if self.capture.is_for_run() {
            self.await_streams()
        } else {
            self.warn_of_late_output();
            false
        };
        let writers = self.await_writers();

        let reason = match (writers.is_empty(), holds_stdout) {
            (false, _) => Some(HOLDS_OUTPUT_FILE),
            (true, true) => Some(HOLDS_STDOUT),
            (true, false) => None,
        };
        let leader = self.child.pid();
        self.child.close();

        Some(Unfinished {
            reason: reason?,
            processes: self.staged.map(|_| StoppedProcesses::stop(leader, writers)),
        })
    }

    /// Reads stdout and stderr to their ends, and returns whether a process keeps stdout open for too long.
    fn await_streams(&mut self) -> bool {
        // Daemons such as the master of ssh keep stderr. Only the first one costs the whole wait.
        self.read_while(SPAWN_TIME, |leftovers| leftovers.child.has_open_output());
        self.read_while(TIMEOUT, |Self { child, slot, .. }| {
            child.has_open_stdout() || (child.has_open_output() && !slot.command_has_left_daemon())
        });

        if self.child.has_open_stdout() {
            let starting = session::starting_commands();
            self.read_while(START_TIMEOUT, |_| {
                starting.iter().copied().any(session::is_starting)
            });
            self.read_while(2 * SPAWN_TIME, |leftovers| {
                leftovers.child.has_open_stdout()
            });
        } else if self.child.has_open_output() {
            self.slot.record_daemon();
        }

        let stdout = self.child.stdout_inode();
        stdout.is_some_and(|inode| !writers::all_write_elsewhere(inode, self.before_start))
    }

    /// A plain worker only warns that it drops the output of a leftover process.
    fn warn_of_late_output(&mut self) {
        self.read_while(SPAWN_TIME, |leftovers| leftovers.child.has_open_output());

        // After so short a wait, an open pipe alone may only mean that the machine is busy.
        if self.child.has_open_output() && session::live_members(self.child.pid()).next().is_some()
        {
            self.slot.warn_once(LATE_OUTPUT);
        }
    }

    /// Returns the processes that keep writing to the files of `{out}` for too long.
    fn await_writers(&mut self) -> Vec<Pid> {
        let Some(directory) = self.staged.and_then(Path::parent) else {
            return Vec::new();
        };

        // The search costs more than a short command, so it needs a sign that any process is left.
        if !self.child.has_open_output() && test_kill_process_group(self.child.pid()).is_err() {
            return Vec::new();
        }

        let Ok(directory) = directory.canonicalize() else {
            return Vec::new();
        };

        // The search is repeated only when the writers that it has found are done, because they may have started others.
        let mut found = Vec::new();
        self.read_while(TIMEOUT, |leftovers| {
            found.retain(|process| writers::writes_in(*process, &directory));
            if found.is_empty() {
                found = writers::of_directory(&directory, leftovers.before_start);
            }
            !found.is_empty()
        });
        found
    }

    /// Reads output while `condition` holds, for at most `limit`.
    fn read_while(&mut self, limit: Duration, mut condition: impl FnMut(&Self) -> bool) {
        let mut waited = Duration::ZERO;
        while condition(self) && waited < limit {
            let start = Instant::now();
            read_or_pause(&mut self.child, self.buffer, self.capture);

            // A step takes longer only if the worker and the command's processes were suspended, and a suspension must
            // not use up the limit.
            waited += start.elapsed().min(2 * SPAWN_TIME);
        }
    }
}
