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
pub struct InputWait(Vec<BlockedProcess>);

impl InputWait {
    /// Takes a snapshot of the processes in the Unix session of `leader`. Returns `None` unless one process is reading
    /// the stdin pipe, and all others wait for a pipe or a child.
    pub fn observe(leader: Pid, stdin_inode: u64) -> Option<Self> {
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
        let read = |name: &str| fs::read_to_string(format!("/proc/{pid}/{name}")).ok();
        let status = read("status")?;
        let field = |name| {
            status
                .lines()
                .find_map(|line| line.strip_prefix(name))
                .map(str::trim)
        };

        let caught_signals = u64::from_str_radix(field("SigCgt:")?, 16).ok()?;
        let may_have_timer = caught_signals & ALARM_MASK != 0
            || read("timers").is_some_and(|timers| !timers.is_empty());
        if field("Threads:")? != "1" || may_have_timer {
            return None;
        }

        // `wchan` names the kernel function in which the process sleeps.
        let pipe = match read("wchan")?.as_str() {
            "do_wait" => None,
            "pipe_read" | "anon_pipe_read" => {
                // The `syscall` file lists the number of the system call and then its arguments, the first of which is
                // the descriptor.
                let call = read("syscall")?;
                let fd = call.split(' ').nth(1)?.strip_prefix("0x")?;
                Some(session::pipe_inode(pid, u32::from_str_radix(fd, 16).ok()?)?)
            }
            _ => return None,
        };

        let context_switches = field("voluntary_ctxt_switches:")?.parse().ok()?;
        let children = read(&format!("task/{pid}/children")).unwrap_or_default();
        let children = children
            .split_whitespace()
            .filter_map(|child| Pid::from_raw(child.parse().ok()?))
            .collect();

        Some(Self {
            pid,
            children,
            pipe,
            context_switches,
        })
    }
}
