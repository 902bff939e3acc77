//! Detects through `/proc` that a persistent command would read a task at once.

use super::session;
use rustix::process::Pid;
use std::collections::HashSet;
use std::ffi::c_long;
use std::fs;

/// The system calls that read the descriptor in their first argument.
const READ_CALLS: &[c_long] = &[
    #[cfg(target_os = "linux")]
    nix::libc::SYS_read,
    #[cfg(target_os = "linux")]
    nix::libc::SYS_readv,
    #[cfg(target_os = "linux")]
    nix::libc::SYS_splice,
];

/// The system calls that wait for a set of descriptors. `/proc` shows only their arguments, not which descriptors are
/// in the set. A first argument of 0 means that the set is empty, so that the call only sleeps.
const POLL_CALLS: &[c_long] = &[
    #[cfg(target_os = "linux")]
    nix::libc::SYS_ppoll,
    #[cfg(target_os = "linux")]
    nix::libc::SYS_pselect6,
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    nix::libc::SYS_poll,
    #[cfg(all(target_os = "linux", target_arch = "x86_64"))]
    nix::libc::SYS_select,
];

/// Whether any process of the command that `leader` heads is waiting to read the stdin pipe. Also returns true if
/// `/proc` does not allow `leader` to be observed.
pub(crate) fn awaits_input(leader: Pid, stdin_inode: u64) -> bool {
    // Check `leader` first. It is usually the process that reads, which saves the scan of all processes.
    is_concealed(leader)
        || process_awaits(leader, stdin_inode)
        || session::members(&HashSet::from([leader])).any(|pid| process_awaits(pid, stdin_inode))
}

/// Whether `/proc` will never show what `leader` waits for.
fn is_concealed(leader: Pid) -> bool {
    let is_observable = || fs::read(format!("/proc/{leader}/syscall")).is_ok();
    if is_observable() || is_starting(leader) {
        return false;
    }

    // The start may have ended between the two checks.
    !is_observable()
}

/// Whether `child`, which this thread has spawned, is still inside its `exec`.
///
/// `posix_spawn` can return that early. Like the worker, the child is then closed to inspection, except by root. Linux
/// opens it, and only afterwards replaces the name that it has inherited from this thread.
fn is_starting(child: Pid) -> bool {
    let own_name = fs::read("/proc/thread-self/comm").ok();
    own_name.is_some() && own_name == fs::read(format!("/proc/{child}/comm")).ok()
}

fn process_awaits(pid: Pid, inode: u64) -> bool {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter();
    threads
        .flatten()
        .flatten()
        .any(|thread| thread_awaits(pid, &thread, inode))
}

/// Whether `thread`, an entry of `/proc/PID/task`, is waiting to read the pipe with this inode.
fn thread_awaits(pid: Pid, thread: &fs::DirEntry, inode: u64) -> bool {
    let state = fs::read_to_string(thread.path().join("syscall")).unwrap_or_default();
    let Some((call, argument)) = blocked_call(&state) else {
        return false;
    };

    if POLL_CALLS.contains(&call) {
        // Only a poll in the main thread counts as waiting for stdin, because the background threads of libraries poll
        // all the time.
        let is_main = thread.file_name() == *pid.to_string();
        return is_main && argument != 0 && session::pipe_inode(pid, 0) == Some(inode);
    }

    let Ok(fd) = u32::try_from(argument) else {
        return false;
    };
    if READ_CALLS.contains(&call) {
        session::pipe_inode(pid, fd) == Some(inode)
    } else {
        epoll_watches(pid, fd, inode)
    }
}

/// Parses the content of a `syscall` file into the number and first argument of the system call. Returns `None` if
/// the thread is running.
fn blocked_call(state: &str) -> Option<(c_long, u64)> {
    let mut words = state.split(' ');
    let call = words.next()?.parse().ok()?;
    let argument = u64::from_str_radix(words.next()?.strip_prefix("0x")?, 16).ok()?;
    Some((call, argument))
}

/// Whether `fd` is an epoll instance that watches the pipe with this inode.
fn epoll_watches(pid: Pid, fd: u32, inode: u64) -> bool {
    let info = fs::read_to_string(format!("/proc/{pid}/fdinfo/{fd}")).unwrap_or_default();
    let pipe = format!(" ino:{inode:x} ");
    info.lines()
        .any(|line| line.starts_with("tfd:") && line.contains(&pipe))
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use std::io::Read as _;
    use std::process::{Command, Stdio};

    #[test]
    fn a_process_is_starting_while_it_has_the_name_of_this_thread() {
        let thread = fs::read_link("/proc/thread-self").unwrap();
        let id = thread.file_name().unwrap().to_str().unwrap();
        assert!(is_starting(Pid::from_raw(id.parse().unwrap()).unwrap()));

        let mut command = Command::new("sh");
        command.args(["-c", "echo; read -r _"]);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        child.stdout.take().unwrap().read_exact(&mut [0]).unwrap();

        assert!(!is_starting(Pid::from_child(&child)));
        child.wait().unwrap();
    }
}
