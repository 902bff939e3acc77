//! The process of a command: started in a group of its own, signalled when its time is up, and waited for.

use crate::base::duration;
use crate::task::Task;
use crate::worker::core::ExitStatus;
use clap::Args;
use nix::spawn::{PosixSpawnAttr, PosixSpawnFileActions, PosixSpawnFlags, posix_spawn};
use nix::sys::signal::SigSet;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::Errno;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process_group, waitpid};
use std::ffi::CStr;
use std::fs::File;
use std::io;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// `POSIX_SPAWN_SETSID`, which `nix` does not name.
const SETSID: i32 = if cfg!(target_vendor = "apple") {
    0x400
} else {
    0x80
};

/// A command's stdin, stdout and stderr; `None`: the worker's own.
pub(super) type Stdio<'a> = [Option<BorrowedFd<'a>>; 3];

/// Starts the program at `path` with these arguments, from its name on.
/// Not by the standard library, which makes a map of the whole environment for each command.
///
/// It leads a session of its own, and so a process group: a terminal's Ctrl+C does not reach it, a time-out reaches
/// its children, and what would ask the terminal fails instead of being stopped.
///
/// # Errors
/// Those of `posix_spawn`.
pub(super) fn spawn(
    path: &CStr,
    arguments: &[&CStr],
    environment: &[&CStr],
    streams: Stdio<'_>,
) -> io::Result<Pid> {
    let mut actions = PosixSpawnFileActions::init()?;
    for (stream, number) in streams.into_iter().zip(0..) {
        if let Some(stream) = stream {
            actions.add_dup2(stream.as_raw_fd(), number)?;
        }
    }
    let mut attributes = PosixSpawnAttr::init()?;
    let session = PosixSpawnFlags::from_bits_retain(SETSID);
    let signals = PosixSpawnFlags::POSIX_SPAWN_SETSIGDEF | PosixSpawnFlags::POSIX_SPAWN_SETSIGMASK;
    attributes.set_flags(session | signals)?;
    // This worker's threads do not take HUP under `nohup`.
    attributes.set_sigmask(&SigSet::empty())?;
    // Rust's runtime ignores it, which commands would inherit.
    attributes.set_sigdefault(&SigSet::from(nix::sys::signal::Signal::SIGPIPE))?;
    let pid = posix_spawn(path, &actions, &attributes, arguments, environment)?;
    Pid::from_raw(pid.as_raw()).ok_or(Errno::SRCH.into())
}

/// How long another slot's command that is being started may hold a pipe of this one.
const STARTS: Timespec = Timespec {
    tv_sec: 0,
    tv_nsec: 20_000_000,
};

/// Has what they still write to `pipe` read and thrown away, if any of them has it open: nobody may write to
/// a pipe without a reader and live. `cat` does it, as they may outlive this worker.
pub(super) fn read_on(pipe: &File) {
    let mut fds = [PollFd::new(pipe, PollFlags::empty())];
    let is_over = poll(&mut fds, Some(&STARTS)).is_ok_and(|count| count > 0);
    if is_over || fcntl_setfl(pipe, OFlags::empty()).is_err() {
        return;
    }
    // The shell ends at once, so that the system waits for `cat`.
    let arguments = [c"sh", c"-c", c"cat <&1 >/dev/null 2>&1 &"];
    let streams = [None, Some(pipe.as_fd()), None];
    let _ = spawn(c"/bin/sh", &arguments, &[], streams).map(wait_for);
}

/// The process group of the command that runs in a slot, if one does.
///
/// A process id is reused once its process was waited for. So the id is here only while it
/// belongs to our child: it is taken out under the same lock under which the child is waited for.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// The task in hand.
    task: Weak<Task>,
    leader: Option<Pid>,
    /// The signal that is to end it, which may come while its leader is being started. What outlives the
    /// leader is ended, too.
    pub told: Option<Signal>,
    /// The worker ends all commands: no other is to follow.
    pub is_last: bool,
}

impl Group {
    /// Sends `signal`, which is to end them, to all processes of the group, and to those of the command
    /// that is being started in it.
    pub fn signal(&mut self, signal: Signal) {
        self.told = Some(signal);
        if let Some(leader) = self.leader {
            // It fails only if all of them have ended by now.
            let _ = kill_process_group(leader, signal);
        }
    }

    /// The same, but only while this task is in hand: no other one is to be hit.
    pub fn signal_for(&mut self, task: &Arc<Task>, signal: Signal) {
        if self.task.as_ptr() == Arc::as_ptr(task) {
            self.signal(signal);
        }
    }

    /// This task is in hand from now on. A signal for another one is void.
    pub fn begin(&mut self, task: &Arc<Task>) {
        if self.task.as_ptr() != Arc::as_ptr(task) {
            self.task = Arc::downgrade(task);
            self.told.take_if(|_| !self.is_last);
        }
    }

    /// The child leads the group from now on.
    pub fn enter(&mut self, leader: Pid) {
        self.leader = Some(leader);
        if let Some(signal) = self.told {
            self.signal(signal);
        }
    }

    /// Waits for the leader, which has ended: how.
    pub fn reap(&mut self, leader: Pid) -> ExitStatus {
        if self.told.take().is_some() {
            let _ = kill_process_group(leader, Signal::KILL);
        }
        self.leader = None;
        match wait_for(leader) {
            Ok(status) => match status.exit_status() {
                Some(code) => ExitStatus::Exit(code),
                None => ExitStatus::Signal(status.terminating_signal().unwrap_or_default()),
            },
            Err(error) => ExitStatus::NotStarted(format!("it could not be waited for: {error}")),
        }
    }
}

/// Waits for the end of a child.
///
/// # Errors
/// Those of the system: somebody else has waited for it.
pub(super) fn wait_for(child: Pid) -> io::Result<WaitStatus> {
    loop {
        match waitpid(Some(child), WaitOptions::empty()) {
            Ok(Some((_, status))) => return Ok(status),
            Ok(None) | Err(Errno::INTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
}

/// How long a running command may take.
#[derive(Args, Clone, Copy, Debug)]
pub struct TimeLimits {
    /// After DUR, send TERM to the process group of COMMAND; the task has failed
    #[arg(value_parser = duration, long, value_name = "DUR", requires = "command")]
    pub timeout: Option<Duration>,

    /// Send KILL if COMMAND still runs DUR after TERM
    #[arg(value_parser = duration, long, value_name = "DUR", default_value = "5s")]
    pub kill_after: Duration,
}

/// The time that a command has for its task, and then for its own end.
pub(super) struct Deadline {
    limits: TimeLimits,
    /// When it is told to end; or killed, if it is ending.
    pub(super) at: Option<Instant>,
    pub(super) is_ending: bool,
    /// The time for the task was up.
    pub(super) timed_out: Option<Duration>,
}

impl Deadline {
    /// That of a task that begins now.
    pub(super) fn new(limits: TimeLimits) -> Self {
        Self {
            limits,
            at: limits.timeout.map(|time| Instant::now() + time),
            is_ending: false,
            timed_out: None,
        }
    }

    /// The command is to end by itself, and is killed if that takes long.
    pub(super) fn ends(&mut self) {
        self.is_ending = true;
        self.at = Some(Instant::now() + self.limits.kill_after);
    }

    /// Tells the command what is due.
    pub(super) fn check(&mut self, group: &mut Group) {
        if self.at.take_if(|at| *at <= Instant::now()).is_none() {
            return;
        }
        if self.is_ending {
            group.signal(Signal::KILL);
        } else {
            self.timed_out = self.limits.timeout;
            group.signal(Signal::TERM);
            self.ends();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::worker::core::testing::task;
    use rustix::process::getpid;
    use std::io::Read as _;

    #[test]
    fn a_signal_reaches_a_command_that_is_being_started_and_not_the_next_one() {
        let mut group = Group::default();
        group.signal(Signal::TERM);
        let mut run = |seconds: &CStr| {
            let leader = spawn(c"/bin/sleep", &[c"sleep", seconds], &[], [None; 3]).unwrap();
            group.enter(leader);
            group.reap(leader)
        };
        assert!(matches!(run(c"5"), ExitStatus::Signal(_)));
        assert_eq!(run(c"0"), ExitStatus::Exit(0));
    }

    #[test]
    fn a_task_may_be_told_to_end_before_its_thread_has_taken_it() {
        let mut group = Group::default();
        let [task, next] = ["x", "y"].map(|body| Arc::new(task(body)));
        group.begin(&task);
        group.signal_for(&task, Signal::TERM);
        group.begin(&task);
        assert!(group.told.is_some());
        group.begin(&next);
        assert!(group.told.is_none());
    }

    fn shell(script: &CStr, streams: Stdio<'_>) -> io::Result<Pid> {
        spawn(c"/bin/sh", &[c"name", c"-c", script], &[c"A=1"], streams)
    }

    #[test]
    fn it_has_the_streams_arguments_environment_and_signals_that_it_should() {
        let (reader, writer) = super::super::run::close_on_exec_pipe().unwrap();
        let script = c"echo $0 $A $HOME; ps -o sid= -p $$ >&2; echo $$; kill -PIPE $$; echo no";
        let streams = [None, Some(writer.as_fd()), Some(writer.as_fd())];
        let pid = shell(script, streams).unwrap();
        let status = wait_for(pid).unwrap();
        drop(writer);
        let mut said = String::new();
        File::from(reader).read_to_string(&mut said).unwrap();
        let lines: Vec<&str> = said.lines().map(str::trim).collect();
        let id = pid.as_raw_nonzero().to_string();
        assert_eq!(lines, ["name 1", &id, &id]);
        assert_eq!(status.terminating_signal(), Some(13));
        assert_ne!(pid, getpid());
    }

    #[test]
    fn what_cannot_be_started_is_told() {
        let error = spawn(c"/no/such", &[c"x"], &[], [None; 3]).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::NotFound);
    }
    /// Under `nohup` the worker's threads do not take HUP.
    #[test]
    fn commands_take_signals_that_this_thread_does_not() {
        let hang_up = SigSet::from(nix::sys::signal::SIGHUP);
        hang_up.thread_block().unwrap();
        let arguments = [c"sh", c"-c", c"kill -HUP $$; sleep 9"];
        let child = spawn(c"/bin/sh", &arguments, &[], [None; 3]).unwrap();
        assert_eq!(wait_for(child).unwrap().terminating_signal(), Some(1));
    }
}
