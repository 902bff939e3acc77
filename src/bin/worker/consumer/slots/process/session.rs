//! Finds and signals the processes of a session.
//!
//! No system call signals a session, and programs such as `timeout` move their children into another
//! process group. So the members are looked up in `/proc`. Without it, only the leader's group is reached.

use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use std::collections::HashSet;
use std::time::{Duration, Instant};
use std::{fs, thread};

/// How often KILL or STOP is repeated for process groups that were created during the previous scan.
const KILL_ROUNDS: usize = 8;

/// How long to wait for a nested `worker run` to suspend itself. A run with hosts needs 750 ms, and a run that has no
/// commands yet does not suspend itself at all.
const RUN_STOP_TIMEOUT: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Sends `signal` once to every process group in the sessions of `leaders`.
pub fn signal(leaders: &HashSet<Pid>, signal: Signal) {
    if leaders.is_empty() {
        return;
    }
    if signal == Signal::STOP {
        suspend_runs(leaders);
    }
    // A handler of TERM may start processes to clean up, which must not get TERM in turn.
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
            // The group may have exited since the scan.
            let _ = kill_process_group(*group, signal);
        }
        signalled.extend(groups);
    }
}

/// Sends TSTP to each `worker run` in the sessions of `leaders`, and waits for it to stop. This lets the run suspend
/// its own commands, which are in other sessions.
fn suspend_runs(leaders: &HashSet<Pid>) {
    let is_run = |pid: &Pid| {
        let words = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        let mut words = words.split(|byte| *byte == 0);
        let program = words
            .next()
            .unwrap_or_default()
            .rsplit(|byte| *byte == b'/')
            .next();
        program == Some(b"worker") && words.any(|word| word == b"run")
    };
    let is_running = |pid: &Pid| {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat"));
        stat.is_ok_and(|stat| !stat.contains(") T ") && !stat.contains(") Z "))
    };
    let runs: Vec<Pid> = members(leaders).filter(is_run).collect();
    for run in &runs {
        let _ = kill_process(*run, Signal::TSTP);
    }
    let deadline = Instant::now() + RUN_STOP_TIMEOUT;
    while runs.iter().any(is_running) && Instant::now() < deadline {
        thread::sleep(POLL_INTERVAL);
    }
}

/// Returns the processes in the sessions of `leaders`.
pub fn members(leaders: &HashSet<Pid>) -> impl Iterator<Item = Pid> {
    all_processes().filter(|pid| leader_of(*pid).is_some_and(|leader| leaders.contains(&leader)))
}

/// Finds a process whose stderr is the pipe with this `inode`, and returns the leader of its session.
pub fn find_by_stderr(inode: u64) -> Option<Pid> {
    all_processes()
        .find(|pid| pipe_inode(*pid, 2) == Some(inode))
        .and_then(leader_of)
}

/// Returns the inode of the anonymous pipe that process `pid` has open as descriptor `fd`.
pub fn pipe_inode(pid: Pid, fd: u32) -> Option<u64> {
    let target = fs::read_link(format!("/proc/{pid}/fd/{fd}")).ok()?;
    target
        .to_str()?
        .strip_prefix("pipe:[")?
        .strip_suffix(']')?
        .parse()
        .ok()
}

fn all_processes() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Pid::from_raw(entry.file_name().to_str()?.parse().ok()?))
}

// Kernel threads have session and group 0, which `nix` can represent and `rustix` cannot.
fn leader_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(nix::unistd::getsid(Some(to_nix(pid))).ok()?.as_raw())
}

fn group_of(pid: Pid) -> Option<Pid> {
    Pid::from_raw(nix::unistd::getpgid(Some(to_nix(pid))).ok()?.as_raw())
}

fn to_nix(pid: Pid) -> nix::unistd::Pid {
    nix::unistd::Pid::from_raw(pid.as_raw_nonzero().get())
}
