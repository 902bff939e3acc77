//! A minimal init process for running as PID 1 in a container.

use crate::signals::is_ignored;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpgrp, getpid, kill_process, wait};
use rustix::termios::tcgetpgrp;
use signal_hook::consts::{SIGCHLD, SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
use signal_hook::iterator::Signals;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::{env, io};

/// Whether this process is PID 1, as in a container without an init process.
pub fn is_pid_1() -> bool {
    getpid().is_init()
}

/// Runs this program as a child with `arguments`, reaping orphans and forwarding signals until the
/// child exits. Returns its exit code, or 128 plus the terminating signal.
///
/// # Errors
/// Fails without side effects if the child cannot be started.
pub fn supervise(arguments: &[OsString]) -> io::Result<u8> {
    // Install the handlers first: the kernel discards signals that PID 1 does not handle.
    let mut handled_signals = vec![SIGCHLD, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2];
    if !is_ignored(SIGHUP) {
        handled_signals.push(SIGHUP);
    }

    let mut signals = Signals::new(handled_signals)?;

    let mut command = Command::new(env::current_exe()?);
    if let Some((name, rest)) = arguments.split_first() {
        command.arg0(name).args(rest);
    }
    let child = Pid::from_child(&command.spawn()?);

    for signal in signals.forever() {
        if signal == SIGCHLD {
            if let Some(status) = reap(child) {
                return Ok(exit_code(status));
            }
            continue;
        }

        // A signal from the terminal has reached the child too, so forwarding it would deliver it twice.
        if !is_sent_by_terminal(signal) {
            forward(signal, child);
        }
    }

    // The loop ends only if `signals` is closed, which nothing does.
    Ok(1)
}

fn forward(number: i32, child: Pid) {
    if let Some(signal) = Signal::from_named_raw(number) {
        // The error can be ignored: forwarding fails only if the child has exited, which SIGCHLD reports.
        let _ = kill_process(child, signal);
    }
}

/// Reaps exited children. Returns the status of `child` if it is among them.
fn reap(child: Pid) -> Option<WaitStatus> {
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if pid == child {
            return Some(status);
        }
    }
    None
}

fn exit_code(status: WaitStatus) -> u8 {
    let signal = || status.terminating_signal().map(|signal| 128 + signal);
    let code = status.exit_status().or_else(signal);
    code.and_then(|code| u8::try_from(code).ok()).unwrap_or(1)
}

/// Whether the terminal sends the signal `number` to the child process too, as part of the foreground process group.
/// Such a signal must not be forwarded, because the child would count it twice.
fn is_sent_by_terminal(number: i32) -> bool {
    let is_foreground = || tcgetpgrp(io::stdin()).is_ok_and(|group| group == getpgrp());
    matches!(number, SIGINT | SIGQUIT) && is_foreground()
}
