//! Finds and signals all processes of a command, which form one Unix session.
//!
//! No system call signals a session, and programs such as `timeout` move their children into another process group. So
//! the members are looked up in `/proc`. Without `/proc`, only the process group of the session's leader is reached.

use procfs_core::process::StatFlags;
use rustix::process::{Pid, Signal, getpid, kill_process, kill_process_group};
use std::collections::HashSet;
use std::time::{Duration, Instant};
use std::{fs, thread};
use wq_base::system::process_stat;

/// The maximum number of scans for a command's process groups when sending KILL or STOP. Each further scan catches the
/// groups that were created during the previous scan.
const KILL_ROUNDS: usize = 8;

/// If a task's command has itself started a `worker run`, this is how long to wait for that nested run to suspend
/// itself after TSTP. A run that uses SSH hosts needs 750 ms. The wait must be limited, because a run that has not
/// started any commands yet never suspends itself.
const RUN_STOP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Sends `signal` once to every process group in the sessions of `leaders`.
pub(crate) fn signal(leaders: &HashSet<Pid>, signal: Signal) {
    if leaders.is_empty() {
        return;
    }
    if signal == Signal::STOP {
        suspend_runs(leaders);
    }

    // Repeat the scan only for KILL and STOP. A handler of TERM may start processes to clean up, which must not get
    // TERM in turn.
    let rounds = if [Signal::KILL, Signal::STOP].contains(&signal) {
        KILL_ROUNDS
    } else {
        1
    };
    let mut signalled = HashSet::new();
    for _ in 0..rounds {
        let mut groups = leaders.clone();
        groups.extend(members(leaders).filter_map(group_of));
        if groups.is_subset(&signalled) {
            return;
        }

        for group in groups.difference(&signalled) {
            // Ignore an error, because the group may have exited since the scan.
            let _ = kill_process_group(*group, signal);
        }
        signalled.extend(groups);
    }
}

/// Sends TSTP to each `worker run` in the Unix sessions of `leaders`, and waits for it to stop. Unlike STOP, TSTP lets
/// such a process first suspend its own commands, which are in other sessions.
fn suspend_runs(leaders: &HashSet<Pid>) {
    let runs: Vec<Pid> = members(leaders).filter(|pid| is_worker_run(*pid)).collect();
    for run in &runs {
        let _ = kill_process(*run, Signal::TSTP);
    }

    let deadline = Instant::now() + RUN_STOP_TIMEOUT;
    while runs.iter().copied().any(is_running) && Instant::now() < deadline {
        thread::sleep(POLL_INTERVAL);
    }
}

fn is_worker_run(pid: Pid) -> bool {
    let command_line = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
    let mut words = command_line.split(|byte| *byte == 0);
    let path = words.next().unwrap_or_default();
    let program = path.rsplit(|byte| *byte == b'/').next();

    program == Some(b"worker") && words.any(|word| word == b"run")
}

/// Whether the process exists, and has neither stopped nor exited.
fn is_running(pid: Pid) -> bool {
    process_stat(pid).is_some_and(|stat| !matches!(stat.state, 'T' | 'Z'))
}

/// Returns the processes in the sessions of `leaders`.
pub(crate) fn members(leaders: &HashSet<Pid>) -> impl Iterator<Item = Pid> {
    all_processes().filter(|pid| leader_of(*pid).is_some_and(|leader| leaders.contains(&leader)))
}

/// Returns the processes in the session of `leader` that have not exited.
pub(crate) fn live_members(leader: Pid) -> impl Iterator<Item = Pid> {
    all_processes().filter(move |pid| leader_of(*pid) == Some(leader) && is_alive(*pid))
}

pub(crate) fn is_alive(pid: Pid) -> bool {
    process_stat(pid).is_some_and(|stat| stat.state != 'Z')
}

/// Returns the commands that this worker is starting. Each has a copy of the worker's descriptors until it calls `exec`.
pub(crate) fn starting_commands() -> Vec<Pid> {
    all_processes().filter(|pid| is_starting(*pid)).collect()
}

pub(crate) fn is_starting(pid: Pid) -> bool {
    process_stat(pid).is_some_and(|stat| {
        let has_no_program = stat.flags & StatFlags::PF_FORKNOEXEC.bits() != 0;
        stat.ppid == getpid().as_raw_pid() && stat.state != 'Z' && has_no_program
    })
}

/// Finds a process whose stderr is the pipe with this `inode`, and returns the leader of its session.
pub(crate) fn find_by_stderr(inode: u64) -> Option<Pid> {
    all_processes()
        .find(|pid| pipe_inode(*pid, 2) == Some(inode))
        .and_then(leader_of)
}

/// Returns the inode of the anonymous pipe that process `pid` has open as descriptor `fd`.
pub(crate) fn pipe_inode(pid: Pid, fd: u32) -> Option<u64> {
    let target = fs::read_link(format!("/proc/{pid}/fd/{fd}")).ok()?;
    target
        .to_str()?
        .strip_prefix("pipe:[")?
        .strip_suffix(']')?
        .parse()
        .ok()
}

pub(super) fn all_processes() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

// This uses `nix`, because kernel threads have session and group 0, which `rustix` cannot represent.
fn leader_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(nix::unistd::getsid(Some(to_nix(pid))).ok()?.as_raw())
}

fn group_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(nix::unistd::getpgid(Some(to_nix(pid))).ok()?.as_raw())
}

fn to_nix(pid: Pid) -> nix::unistd::Pid {
    nix::unistd::Pid::from_raw(pid.as_raw_nonzero().get())
}
