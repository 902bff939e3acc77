//! Terminates the job's previous worker on this host.
//!
//! If the ssh connection is reset and only `worker -S` notices, the worker of that connection lives on. If it were left
//! alone, its suspended commands would keep their locks and memory while the new worker's commands run, and its tasks
//! would not be requeued until its permission to run commands had expired.

use super::KILL_TIMEOUT;
use crate::protocol::{Assignment, Frame, PING_INTERVAL};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use std::ffi::OsString;
use std::fs::{self, File};
use std::thread;
use std::time::{Duration, Instant};

/// How long to wait, after a worker has ended, for its watchdog (a helper process) to kill the worker's commands.
const WATCHDOG_TIME: Duration = Duration::from_secs(1);

/// Returns the host name of this machine.
pub(super) fn machine() -> String {
    let names = rustix::system::uname();
    names.nodename().to_string_lossy().into_owned()
}

/// Terminates the worker that an earlier ssh connection of the same job has left on this machine, if any. If that
/// worker is certainly gone, sends `PredecessorGone` on `launcher`, the connection to `worker -S`.
pub(super) fn end(assignment: &Assignment, launcher: &mut File) {
    let pid = match &assignment.predecessor {
        Some(predecessor) if predecessor.machine == machine() => predecessor.pid,
        _ => return,
    };

    kill(pid, &assignment.arguments, launcher);
    if is_gone(pid, &assignment.arguments) {
        let _ = Frame::PredecessorGone.write(launcher);
        // Give the broker time to requeue the previous worker's tasks, so that the new worker does not find the queue
        // empty.
        thread::sleep(PING_INTERVAL);
    }
}

/// Whether the previous worker has certainly exited. If `/proc` is unreadable, any process with the ID `pid` is
/// assumed to be that worker.
fn is_gone(pid: u32, arguments: &[OsString]) -> bool {
    let id = pid.try_into().ok().and_then(Pid::from_raw);
    let exists = id.is_some_and(|id| test_kill_process(id).is_ok());
    !exists || (fs::read(format!("/proc/{pid}/cmdline")).is_ok() && find(pid, arguments).is_none())
}

/// Kills the job's previous worker, `pid`, unless it exits within `KILL_TIMEOUT`. The wait lets an orderly shutdown
/// that is in progress finish terminating the commands.
fn kill(pid: u32, arguments: &[OsString], launcher: &mut File) {
    let deadline = Instant::now() + KILL_TIMEOUT;
    let find = || find(pid, arguments);
    if find().is_none() {
        return;
    }

    while let Some(worker) = find() {
        if Instant::now() >= deadline {
            let _ = kill_process(worker, Signal::KILL);
            break;
        }
        let _ = Frame::Ping.write(launcher);
        thread::sleep(PING_INTERVAL);
    }

    thread::sleep(WATCHDOG_TIME);
}

/// Returns `pid` if that process is still the job's previous worker, that is, if its command line ends with
/// `arguments`. The check is needed because another process may have reused the ID.
fn find(pid: u32, arguments: &[OsString]) -> Option<Pid> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let arguments = arguments.join("\0".as_ref());
    let is_worker = line
        .strip_suffix(b"\0")?
        .ends_with(arguments.as_encoded_bytes());
    if !is_worker {
        return None;
    }
    Pid::from_raw(pid.try_into().ok()?)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_with_the_same_arguments_is_the_predecessor() {
        let pid = std::process::id();
        let arguments: Vec<_> = std::env::args_os().collect();
        assert_eq!(find(pid, &arguments), Some(rustix::process::getpid()));
        assert_eq!(find(pid, &["--another-job".into()]), None);
    }
}
