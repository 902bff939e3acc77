//! Observes through `/proc` whether a persistent command is waiting for its next task. Without `/proc`, a command
//! always appears to be waiting.

use rustix::process::Pid;
use std::cell::RefCell;
use std::ffi::c_long;
use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::rc::Rc;

/// The maximum number of a command's processes whose state is checked. It suffices for a program under two wrappers,
/// such as `timeout` and a shell.
const MAX_PROCESSES: usize = 3;

/// The system calls that show that a program waits for its next task, provided that they read stdin. A program that
/// reads another descriptor is more likely waiting for a subprocess or the network.
const READ_CALLS: &[c_long] = &[
    #[cfg(target_os = "linux")]
    nix::libc::SYS_read,
];

/// The system calls in which a program with an event loop waits for input.
const POLL_CALLS: &[c_long] = &[
    #[cfg(target_os = "linux")]
    nix::libc::SYS_epoll_pwait,
];

/// The system calls in which a wrapper program, such as a shell, waits for its child.
const WRAPPER_CALLS: &[c_long] = &[
    #[cfg(target_os = "linux")]
    nix::libc::SYS_wait4,
];

/// The system calls, beyond the usual ones, in which a slot's command was seen to wait for its next task. They are
/// remembered across restarts of the command.
#[derive(Clone, Default)]
pub(crate) struct IdleCalls(Rc<RefCell<Vec<c_long>>>);

/// What the main threads of a command are doing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProcessState {
    Running,
    /// A thread is blocked in the system call with this number, which is not known as a way to wait for input.
    Blocked(c_long),
    Idle,
}

impl ProcessState {
    /// Whether the command is blocked in a read of another descriptor than stdin.
    pub(crate) fn is_reading(self) -> bool {
        matches!(self, Self::Blocked(call) if READ_CALLS.contains(&call))
    }
}

/// Samples the state of a command and its nearest descendants.
pub(crate) struct Activity {
    /// The `/proc` state file of each observed process, with children before their parents. A child that exits wakes
    /// its parent, so reading in this order cannot miss both and take a busy command for idle.
    probes: Vec<Probe>,
    pids: Vec<String>,
    idle_calls: IdleCalls,
}

impl Activity {
    pub(crate) fn new(idle_calls: IdleCalls) -> Self {
        Self {
            probes: Vec::new(),
            pids: Vec::new(),
            idle_calls,
        }
    }

    /// Makes `sample` check the process `leader` and its current descendants.
    pub(crate) fn attach(&mut self, leader: Pid) {
        self.probes.clear();

        let mut pids = vec![leader.to_string()];
        for index in 0..MAX_PROCESSES {
            let Some(pid) = pids.get(index) else { break };
            let thread = format!("/proc/{pid}/task/{pid}");
            let children = fs::read_to_string(format!("{thread}/children")).unwrap_or_default();
            let is_wrapper = !children.is_empty();
            self.probes
                .extend(open_state(&thread).map(|file| Probe { file, is_wrapper }));
            pids.extend(children.split_whitespace().map(String::from));
        }

        self.probes.reverse();
        self.pids = pids;
    }

    /// Whether any of the command's observed processes has threads besides its main thread. `sample` cannot see whether
    /// such threads are working.
    pub(crate) fn has_threads(&self) -> bool {
        self.pids.iter().any(|pid| {
            fs::read_dir(format!("/proc/{pid}/task")).is_ok_and(|threads| threads.count() > 1)
        })
    }

    /// From now on, treats a command that is blocked in the system call `call` as waiting for its next task.
    pub(crate) fn learn_idle_call(&self, call: c_long) {
        self.idle_calls.0.borrow_mut().push(call);
    }

    /// Returns the state of the first process that is not idle, or `Idle` if all processes are idle.
    pub(crate) fn sample(&self) -> ProcessState {
        let is_busy = |state: &ProcessState| match state {
            ProcessState::Running => true,
            ProcessState::Blocked(call) => !self.idle_calls.0.borrow().contains(call),
            ProcessState::Idle => false,
        };
        self.probes
            .iter()
            .filter_map(Probe::sample)
            .find(is_busy)
            .unwrap_or(ProcessState::Idle)
    }
}

/// Opens a thread's `syscall` file or, if a security policy forbids reading it, the less precise `stat`.
fn open_state(thread: &str) -> Option<File> {
    let files = ["syscall", "stat"]
        .into_iter()
        .map(|name| File::open(format!("{thread}/{name}")));
    files
        .flatten()
        .find(|file| file.read_at(&mut [0], 0).is_ok())
}

/// The open file in `/proc` that shows what one process is doing.
struct Probe {
    file: File,
    is_wrapper: bool,
}

impl Probe {
    /// Returns the state of the process, or `None` if the process no longer exists.
    fn sample(&self) -> Option<ProcessState> {
        let mut start = [0; 32];
        self.file.read_at(&mut start, 0).ok()?;

        // The file is either `stat`, which begins with `PID (NAME) STATE`, or `syscall`, which has no parenthesis.
        if let Some(name_end) = memchr::memrchr(b')', &start) {
            return Some(match start.get(name_end + 2) {
                Some(b'R' | b'D') => ProcessState::Running,
                _ => ProcessState::Idle,
            });
        }

        let text = std::str::from_utf8(&start).ok()?;
        Some(self.parse_syscall(text))
    }

    /// Interprets the `text` of a `syscall` file: either `running`, or the number of a system call and its arguments.
    fn parse_syscall(&self, text: &str) -> ProcessState {
        let mut words = text.split(' ');
        let Ok(call) = words.next().unwrap_or_default().parse() else {
            return ProcessState::Running;
        };
        let first_argument = words.next();

        let reads_stdin = READ_CALLS.contains(&call) && first_argument == Some("0x0");
        let waits_for_child = self.is_wrapper && WRAPPER_CALLS.contains(&call);
        if reads_stdin || waits_for_child || POLL_CALLS.contains(&call) {
            ProcessState::Idle
        } else {
            ProcessState::Blocked(call)
        }
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use nix::libc::SYS_read;
    use std::io::Write as _;

    #[test]
    fn only_a_read_of_stdin_is_idle() {
        for (fd, expected) in [
            (0, ProcessState::Idle),
            (3, ProcessState::Blocked(SYS_read)),
        ] {
            let mut file = tempfile::tempfile().unwrap();
            writeln!(file, "{SYS_read} {fd:#x} 0x7ffd5c1f0a10 0x80 0x0 0x0 0x0").unwrap();
            let probe = Probe {
                file,
                is_wrapper: false,
            };
            assert!(probe.sample() == Some(expected), "descriptor {fd}");
        }
    }
}
