//! Ends the shells of a line, but not their programs, after a command has failed before a pipe.
//!
//! This runs in a helper process, which the failed command's guard starts. The guard waits for the helper and meanwhile
//! holds the pipe, so no reader finds the end of its input before the shells are doomed.

use super::session::members;
use crate::guards::GUARD_SIGNAL;
use anyhow::{Context as _, Result, ensure};
use rustix::process::{Pid, Signal, getppid, getsid, kill_process, kill_process_group, setpgid};
use std::fs;
use wq_template::is_guarded;

/// Ends the shell that leads this process's session, and all its subshells. Fails, and ends nothing, if they cannot be found.
pub fn end_script() -> Result<()> {
    let leader = getsid(None)?;
    let caller = getppid().context("the guard has gone")?;
    ensure!(is_shell(caller), "only a guard can end its script");

    // A shell that saw another one end would go on with its next command, so the whole script is stopped first. Under
    // `set -m`, subshells have process groups of their own.
    setpgid(None, None)?;
    kill_process_group(leader, Signal::STOP)?;
    let is_subshell = |pid: &Pid| *pid != leader && is_shell(*pid);
    let subshells: Vec<Pid> = members(&[leader].into()).filter(is_subshell).collect();
    signal_each(&subshells, Signal::STOP);

    // After `exec`, the leader is a program, which may ignore the guards' signal. Programs in Go do.
    let last_signal = if is_shell(leader) {
        GUARD_SIGNAL
    } else {
        Signal::KILL
    };
    let _ = kill_process(leader, last_signal);
    signal_each(&subshells, GUARD_SIGNAL);

    signal_each(&subshells, Signal::CONT);
    let _ = kill_process_group(leader, Signal::CONT);
    Ok(())
}

/// Whether the process is a shell that runs a guarded script.
fn is_shell(pid: Pid) -> bool {
    fs::read(format!("/proc/{pid}/cmdline")).is_ok_and(|words| is_guarded(&words))
}

fn signal_each(processes: &[Pid], signal: Signal) {
    for process in processes {
        // Ignore an error, because the process may have exited since the scan.
        let _ = kill_process(*process, signal);
    }
}
