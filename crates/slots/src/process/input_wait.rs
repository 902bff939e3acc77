//! Detects through `/proc` that a command can only continue if it gets more input.

use super::session;
use rustix::process::{Pid, Signal};
use std::collections::HashSet;
use std::fs;

/// The bit of SIGALRM in the signal masks of `/proc/PID/status`.
const ALARM_MASK: u64 = 1 << (Signal::ALARM.as_raw() - 1);

/// A snapshot of a command's processes while all of them wait for input. Two equal snapshots prove that no process ran
/// between them.
#[derive(PartialEq, Eq)]
pub(crate) struct InputWait(Vec<BlockedProcess>);

impl InputWait {
    /// Takes a snapshot of the processes in the Unix session of `leader`. Returns `None` unless one process is reading
    /// the stdin pipe, and all others wait for a pipe or a child.
    pub(crate) fn observe(leader: Pid, stdin_inode: u64) -> Option<Self> {
        // Check the command's first process before the others. Usually it is not blocked, and the scan of all processes
        // can then be skipped.
        BlockedProcess::observe(leader)?;

        let leaders = HashSet::from([leader]);
        let processes: Vec<_> = session::members(&leaders)
            .map(BlockedProcess::observe)
            .collect::<Option<_>>()?;

        let reads_stdin = processes
            .iter()
            .any(|process| process.pipe == Some(stdin_inode));
        // Every child must be among the observed processes. A child that has left the Unix session, as under `setsid`
        // or `su -c`, may be working on the task.
        let members: HashSet<Pid> = processes.iter().map(|process| process.pid).collect();
        let is_complete = processes
            .iter()
            .all(|process| process.children.is_subset(&members));

        if reads_stdin && is_complete {
            Some(Self(processes))
        } else {
            None
        }
    }
}

/// A single-threaded process that is blocked on an anonymous pipe or on a child, and that no timer can wake.
#[derive(PartialEq, Eq)]
struct BlockedProcess {
    pid: Pid,
    children: HashSet<Pid>,
    /// The inode of the pipe that the process is reading, or `None` if it waits for a child.
    pipe: Option<u64>,
    context_switches: u64,
}

impl BlockedProcess {
    /// Takes a snapshot of the process `pid`. Returns `None` unless it is blocked reading a pipe or waiting for a
    /// child, and has no other thread or timer that could still do work.
    fn observe(pid: Pid) -> Option<Self> {
        let status = read_proc(pid, "status")?;
        let caught_signals = u64::from_str_radix(field(&status, "SigCgt:")?, 16).ok()?;
        let may_have_timer = caught_signals & ALARM_MASK != 0 || has_posix_timer(pid);
        let is_single_threaded = field(&status, "Threads:") == Some("1");
        if may_have_timer || !is_single_threaded {
            return None;
        }

        // `wchan` names the kernel function in which the process sleeps.
        let pipe = match read_proc(pid, "wchan")?.as_str() {
            "do_wait" => None,
            "pipe_read" | "anon_pipe_read" => Some(pipe_being_read(pid)?),
            _ => return None,
        };

        let context_switches = field(&status, "voluntary_ctxt_switches:")?.parse().ok()?;
        Some(Self {
            pid,
            children: children_of(pid),
            pipe,
            context_switches,
        })
    }
}

/// Reads the file `/proc/PID/NAME`.
fn read_proc(pid: Pid, name: &str) -> Option<String> {
    fs::read_to_string(format!("/proc/{pid}/{name}")).ok()
}

/// Returns the value that follows `label` in the text of a `status` file.
fn field<'a>(status: &'a str, label: &str) -> Option<&'a str> {
    let value = status.lines().find_map(|line| line.strip_prefix(label));
    value.map(str::trim)
}

fn has_posix_timer(pid: Pid) -> bool {
    read_proc(pid, "timers").is_some_and(|timers| !timers.is_empty())
}

/// Returns the inode of the pipe in whose `read` the process is blocked, or `None` if that cannot be determined.
fn pipe_being_read(pid: Pid) -> Option<u64> {
    // The `syscall` file lists the number of the system call and then its arguments, the first of which is the
    // descriptor.
    let call = read_proc(pid, "syscall")?;
    let hexadecimal_fd = call.split(' ').nth(1)?.strip_prefix("0x")?;
    let fd = u32::from_str_radix(hexadecimal_fd, 16).ok()?;
    session::pipe_inode(pid, fd)
}

fn children_of(pid: Pid) -> HashSet<Pid> {
    let children = read_proc(pid, &format!("task/{pid}/children")).unwrap_or_default();
    children
        .split_whitespace()
        .filter_map(|child| Pid::from_raw(child.parse().ok()?))
        .collect()
}
