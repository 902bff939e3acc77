//! Ends the shells of a line, but not their programs, after a command has failed before a pipe.
//!
//! This runs in a helper process, which the failed command's guard starts. The guard waits for the helper and meanwhile
//! holds the pipe, so no reader finds the end of its input before the shells are doomed.

use super::session::{KILL_ROUNDS, members};
use crate::guards::GUARD_SIGNAL;
use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, getppid, getsid, kill_process};
use std::collections::HashSet;
use std::fs;
use wq_template::is_guarded;

/// Ends the shell that leads this process's session, and all its subshells. Fails, and ends nothing, if they cannot be found.
pub fn end_script() -> Result<()> {
    let leader = getsid(None)?;
    let caller = getppid().context("the guard has gone")?;
    ensure!(is_shell(caller), "only a guard can end its script");

    // A shell that saw another one end would go on with its next command, so all are stopped first.
    let _ = kill_process(leader, Signal::STOP);
    let subshells = stop_subshells(leader);

    // After `exec`, the leader is a program, which may ignore the guards' signal. Programs in Go do.
    let last_signal = if is_shell(leader) {
        GUARD_SIGNAL
    } else {
        Signal::KILL
    };
    let _ = kill_process(leader, last_signal);
    signal_each(&subshells, GUARD_SIGNAL);

    signal_each(&subshells, Signal::CONT);
    let _ = kill_process(leader, Signal::CONT);
    Ok(())
}

/// Stops the subshells in the session of `leader`, and returns them. Each further scan finds those that were started
/// during the previous scan.
fn stop_subshells(leader: Pid) -> HashSet<Pid> {
    let session = [leader].into();
    let mut stopped = HashSet::new();

    for _ in 0..KILL_ROUNDS {
        let is_new = |pid: &Pid| *pid != leader && !stopped.contains(pid) && is_shell(*pid);
        let found: HashSet<Pid> = members(&session).filter(is_new).collect();
        if found.is_empty() {
            break;
        }

        signal_each(&found, Signal::STOP);
        stopped.extend(found);
    }
    stopped
}

/// Whether the process is a shell that runs a guarded script.
fn is_shell(pid: Pid) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|words| is_guarded(&words))
}

fn signal_each(processes: &HashSet<Pid>, signal: Signal) {
    for process in processes {
        // Ignore an error, because the process may have exited since the scan.
        let _ = kill_process(*process, signal);
    }
}
