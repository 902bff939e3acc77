//! Ends the job's previous worker on this host. After a reset that only the launcher has seen, its suspended
//! commands would keep their locks and memory beside the new ones, and its tasks would wait for its lease.

use super::KILL_TIMEOUT;
use crate::ssh::protocol::{Assignment, Frame, PING_INTERVAL};
use rustix::process::{Pid, Signal, kill_process, test_kill_process};
use std::ffi::OsString;
use std::fs::{self, File};
use std::thread;
use std::time::{Duration, Instant};

/// How long the watchdog of a killed worker may take to kill the commands.
const WATCHDOG_TIME: Duration = Duration::from_secs(1);

/// The name of this machine.
pub(super) fn machine() -> String {
    let names = rustix::system::uname();
    names.nodename().to_string_lossy().into_owned()
}

/// Tells the launcher if the predecessor is then certainly gone.
pub(super) fn end(assignment: &Assignment, launcher: &mut File) {
    let predecessor = assignment.predecessor.as_ref();
    let Some(pid) = predecessor
        .filter(|it| it.machine == machine())
        .map(|it| it.pid)
    else {
        return;
    };
    kill(pid, &assignment.arguments, launcher);
    if is_gone(pid, &assignment.arguments) {
        let _ = Frame::PredecessorGone.write(launcher);
        // The broker requeues the tasks meanwhile, so that the new worker does not find the queue empty.
        thread::sleep(PING_INTERVAL);
    }
}

/// Without a readable `/proc`, a process with this ID may be the predecessor.
fn is_gone(pid: u32, arguments: &[OsString]) -> bool {
    let id = pid.try_into().ok().and_then(Pid::from_raw);
    let exists = id.is_some_and(|id| test_kill_process(id).is_ok());
    !exists || (fs::read(format!("/proc/{pid}/cmdline")).is_ok() && find(pid, arguments).is_none())
}

/// Leaves the worker the time that its own agent would, in case that is terminating the commands.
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

/// The ID may belong to another process by now, so the arguments must match too.
fn find(pid: u32, arguments: &[OsString]) -> Option<Pid> {
    let line = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
    let arguments = arguments.join("\0".as_ref());
    let is_worker = line
        .strip_suffix(b"\0")?
        .ends_with(arguments.as_encoded_bytes());
    Pid::from_raw(pid.try_into().ok()?).filter(|_| is_worker)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[test]
    fn only_a_process_with_the_same_arguments_is_the_predecessor() {
        let (pid, arguments) = (std::process::id(), std::env::args_os().collect::<Vec<_>>());
        assert_eq!(find(pid, &arguments), Some(rustix::process::getpid()));
        assert_eq!(find(pid, &["--another-job".into()]), None);
    }
}
