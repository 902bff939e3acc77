//! Corrects the inherited settings of a process with which the programs could not work.
//!
//! Call these functions before starting a thread.

use crate::signals::is_ignored;
use nix::sys::signal::{SIGHUP, SIGXFSZ, SigSet};
use rustix::fs::Mode;
use rustix::process::{geteuid, umask};
use signal_hook::consts::SIGCHLD;
use std::sync::Arc;

/// Unblocks the signals that the caller has blocked, so that this process can be stopped.
pub fn reset_signal_mask() {
    // A blocked HUP is how `nohup` stays in force when this program executes itself again.
    let mut wanted = SigSet::all();
    wanted.remove(SIGHUP);
    wanted.remove(SIGXFSZ);
    let _ = wanted.thread_unblock();

    // A write beyond `ulimit -f` then fails like any other write, instead of killing the process.
    let _ = SigSet::from(SIGXFSZ).thread_block();
}

/// Makes the kernel keep the exit statuses of child processes, which it discards while CHLD is ignored.
pub fn keep_exit_statuses() {
    // Safe Rust cannot restore the default action. A handler has the same effect, and children get the default.
    if is_ignored(SIGCHLD) {
        let _ = signal_hook::flag::register(SIGCHLD, Arc::default());
    }
}

/// Removes the owner's permissions from the umask. With `umask 177`, no later call could enter a new state directory.
pub fn keep_owner_access() {
    if !geteuid().is_root() {
        let inherited = umask(Mode::RWXG | Mode::RWXO);
        umask(inherited - Mode::RWXU);
    }
}
