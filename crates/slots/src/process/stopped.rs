//! Holds the leftover processes of a failed attempt still, until it is clear what becomes of their files.

use super::session;
use rustix::process::{Pid, Signal, kill_process};

/// Stopped processes. Dropping them kills them, because their files are gone: in `(gzip < a > {out} && rm a) &`, they would go
/// on to remove the only other copy.
#[derive(Debug)]
pub(crate) struct StoppedProcesses {
    leader: Pid,
    /// Processes that may have left the session of `leader`.
    writers: Vec<Pid>,
    last_signal: Signal,
}

impl StoppedProcesses {
    pub(crate) fn stop(leader: Pid, writers: Vec<Pid>) -> Self {
        let processes = Self {
            leader,
            writers,
            last_signal: Signal::KILL,
        };
        processes.signal(Signal::STOP);
        processes
    }

    /// Lets the processes go on, because their files are kept, and they may hold the only copy of an input.
    pub(crate) fn spare(mut self) {
        self.last_signal = Signal::CONT;
    }

    fn signal(&self, signal: Signal) {
        session::signal(&[self.leader].into(), signal);
        for writer in &self.writers {
            // Ignore an error, because the process may have exited.
            let _ = kill_process(*writer, signal);
        }
    }
}

impl Drop for StoppedProcesses {
    fn drop(&mut self) {
        self.signal(self.last_signal);
    }
}
