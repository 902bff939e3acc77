//! A running command and the worker's non-blocking ends of its pipes.

use super::control::Control;
use super::spawn::{Stdio, pipe, spawn, wait_for};
use super::watchdog::WatchdogEntry;
use super::witness::TermHandlerWatch;
use crate::ExitStatus;
use crate::run_output::OutputStream;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::ioctl_fionread;
use rustix::process::{Pid, WaitId, WaitIdOptions, waitid};
use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Write as _};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::fs::MetadataExt as _;
use std::time::{Duration, Instant};

/// The capacity of a pipe on Linux in bytes, and so the size of a read buffer.
pub(crate) const PIPE_CAPACITY: usize = 64 * 1024;

/// The maximum number of consecutive reads from a command's pipe, so that endless output cannot keep the slot from
/// enforcing a timeout.
const MAX_READS: usize = 64;

/// How often to check whether the command has exited, on a system that has no pidfd to wait on.
const EXIT_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// How long a command's pipe may still be open after the command has exited, even without background processes. A
/// process that another slot is spawning holds a copy of the pipe until it calls `exec`.
pub(crate) const SPAWN_TIME: Duration = Duration::from_millis(20);

/// The source of a command's stdin.
#[derive(Clone, Copy)]
pub(crate) enum Stdin<'a> {
    File(BorrowedFd<'a>),
    /// A pipe on which a write fails once the command has closed it.
    Pipe,
    /// A pipe whose read end the worker keeps, to count unread bytes after closing the write end.
    RetainedPipe,
}

impl Stdin<'_> {
    /// Creates the pipe to the command. Returns `None` if the command reads a file.
    fn create_pipe(self) -> io::Result<Option<Pipe>> {
        match self {
            Self::Pipe | Self::RetainedPipe => Pipe::for_input().map(Some),
            Self::File(_) => Ok(None),
        }
    }

    /// Returns the pipe's `read_end` if the worker must keep it, and otherwise closes it.
    fn retain(self, read_end: OwnedFd) -> Option<File> {
        match self {
            Self::RetainedPipe => Some(File::from(read_end)),
            Self::Pipe | Self::File(_) => None,
        }
    }
}

/// Which of a command's output pipes have data or have reached their end.
#[derive(Clone, Copy)]
pub(crate) struct Readable {
    pub stdout: bool,
    pub stderr: bool,
}

/// A pipe between the worker and a command. The worker's end is non-blocking.
struct Pipe {
    worker_end: File,
    command_end: OwnedFd,
}

impl Pipe {
    fn for_input() -> io::Result<Self> {
        let (command_end, worker_end) = pipe()?;
        Self::new(worker_end, command_end)
    }

    fn for_output() -> io::Result<Self> {
        let (worker_end, command_end) = pipe()?;
        Self::new(worker_end, command_end)
    }

    fn new(worker_end: OwnedFd, command_end: OwnedFd) -> io::Result<Self> {
        fcntl_setfl(&worker_end, OFlags::NONBLOCK)?;
        Ok(Self {
            worker_end: File::from(worker_end),
            command_end,
        })
    }

    fn command_fd(&self) -> BorrowedFd<'_> {
        self.command_end.as_fd()
    }
}

/// A command's process, and the worker's ends of its pipes. Each pipe is `None` if it is closed, or if that stream is
/// not piped.
pub(crate) struct Child {
    pid: Pid,
    /// A descriptor that becomes readable when the process exits. Only Linux has such descriptors.
    pidfd: Option<OwnedFd>,
    has_exited: bool,
    term_handler: Option<TermHandlerWatch>,
    stdin: Option<File>,
    retained_stdin: Option<File>,
    stdout: Option<File>,
    stderr: Option<File>,
}

impl Child {
    /// Creates the pipes, calls `spawn` with the command's ends, and attaches the process to `control`. If
    /// `inherited` is given, the command's stdout is that stream of the worker instead of a pipe.
    pub(crate) fn start(
        control: &Control,
        source: Stdin<'_>,
        inherited: Option<OutputStream>,
        spawn: impl FnOnce(Stdio<'_>) -> io::Result<Pid>,
    ) -> io::Result<Self> {
        let stdin_pipe = source.create_pipe()?;
        let stdout_pipe = match inherited {
            None => Some(Pipe::for_output()?),
            Some(_) => None,
        };
        let stderr_pipe = Pipe::for_output()?;

        let command_stdin = match source {
            Stdin::File(file) => Some(file),
            Stdin::Pipe | Stdin::RetainedPipe => stdin_pipe.as_ref().map(Pipe::command_fd),
        };
        let worker_stderr = io::stderr();
        let command_stdout = match inherited {
            // A stream that is `None` for `spawn` is inherited from the worker.
            Some(OutputStream::Stdout) => None,
            Some(OutputStream::Stderr) => Some(worker_stderr.as_fd()),
            None => stdout_pipe.as_ref().map(Pipe::command_fd),
        };
        let streams = [
            command_stdin,
            command_stdout,
            Some(stderr_pipe.command_fd()),
        ];
        let pid = spawn_attached(control, &stderr_pipe.worker_end, || spawn(streams))?;

        let (stdin, retained_stdin) = match stdin_pipe {
            Some(pipe) => (Some(pipe.worker_end), source.retain(pipe.command_end)),
            None => (None, None),
        };
        Ok(Self {
            pid,
            pidfd: pidfd(pid),
            has_exited: false,
            term_handler: None,
            stdin,
            retained_stdin,
            stdout: stdout_pipe.map(|pipe| pipe.worker_end),
            stderr: Some(stderr_pipe.worker_end),
        })
    }

    pub(crate) fn pid(&self) -> Pid {
        self.pid
    }

    /// Makes [`Self::poll`] check now and then whether the process has a handler for TERM.
    pub(crate) fn watch_term_handler(&mut self) {
        self.term_handler = Some(TermHandlerWatch::new(self.pid));
    }

    pub(crate) fn term_handler(&self) -> Option<&TermHandlerWatch> {
        self.term_handler.as_ref()
    }

    /// Whether the last [`Self::poll`] found that the process has exited.
    pub(crate) fn has_exited(&self) -> bool {
        self.has_exited
    }

    /// Whether the process is alive with stdin and stdout open, as far as is known.
    pub(crate) fn is_connected(&self) -> bool {
        !self.has_exited && self.stdin.is_some() && self.stdout.is_some()
    }

    pub(crate) fn close_stdin(&mut self) {
        self.stdin = None;
    }

    pub(crate) fn close_stdout(&mut self) {
        self.stdout = None;
    }

    pub(crate) fn stdin_inode(&self) -> Option<u64> {
        Some(self.stdin.as_ref()?.metadata().ok()?.ino())
    }

    pub(crate) fn stdout_inode(&self) -> Option<u64> {
        Some(self.stdout.as_ref()?.metadata().ok()?.ino())
    }

    /// Returns how many bytes wait in the stdin pipe, or 0 if that is unknown.
    pub(crate) fn unread_input(&self) -> u64 {
        let pipe = self.retained_stdin.as_ref().or(self.stdin.as_ref());
        pipe.and_then(|pipe| ioctl_fionread(pipe).ok()).unwrap_or(0)
    }

    /// Writes `bytes` to stdin without blocking, and returns the part that is still unwritten. It is not an error if
    /// the command ignores or closes its stdin.
    pub(crate) fn write<'b>(&mut self, mut bytes: &'b [u8]) -> &'b [u8] {
        while !bytes.is_empty() {
            let Some(stdin) = &mut self.stdin else { break };
            match stdin.write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) => self.close_stdin(),
            }
        }
        bytes
    }

    /// Waits until the process exits, accepts input (`OUT`) or has output (`IN`), or until `until`. May return
    /// earlier.
    pub(crate) fn poll(&mut self, interest: PollFlags, until: Option<Instant>) -> Readable {
        let timeout = self.poll_timeout(until);

        let mut fds = Vec::with_capacity(4);
        // The descriptor that signals the process's exit (the pidfd) comes first, so that `poll` checks it before the
        // pipes. A `poll` that reports the exit then also reports all output that was written before the exit.
        let exit = add_poll_fd(&mut fds, self.pidfd.as_ref(), PollFlags::IN);
        add_poll_fd(&mut fds, self.stdin.as_ref(), interest & PollFlags::OUT);
        let stdout = add_poll_fd(&mut fds, self.stdout.as_ref(), interest & PollFlags::IN);
        let stderr = add_poll_fd(&mut fds, self.stderr.as_ref(), interest & PollFlags::IN);

        // Ignore an error such as `EINTR`: no descriptor is then marked as ready, and the caller polls again.
        let _ = poll(&mut fds, timeout.as_ref());

        let is_ready = |index: Option<usize>| index.is_some_and(|at| !fds[at].revents().is_empty());
        self.has_exited |= is_ready(exit);
        Readable {
            stdout: is_ready(stdout),
            stderr: is_ready(stderr),
        }
    }

    /// Runs the periodic checks of the process. Returns the time to the next check or to `until`, whichever is sooner.
    fn poll_timeout(&mut self, until: Option<Instant>) -> Option<Timespec> {
        let next_handler_check = self.term_handler.as_mut().and_then(TermHandlerWatch::check);
        let next_timer = until.into_iter().chain(next_handler_check).min();
        let time_to_timer = next_timer.map(|at| at.saturating_duration_since(Instant::now()));
        let time_to_exit_check = self.check_exit_without_pidfd();

        let shortest = time_to_timer.into_iter().chain(time_to_exit_check).min()?;
        Timespec::try_from(shortest).ok()
    }

    /// Checks whether the process has exited, and returns how long [`Self::poll`] may wait before the next check. Does
    /// nothing if there is a pidfd, because the exit then ends the wait by itself.
    fn check_exit_without_pidfd(&mut self) -> Option<Duration> {
        if self.pidfd.is_some() {
            return None;
        }

        self.has_exited = is_zombie(self.pid);
        if self.has_exited {
            Some(Duration::ZERO)
        } else {
            Some(EXIT_POLL_INTERVAL)
        }
    }

    /// Passes the available stdout to `sink`, using `buffer` as scratch space.
    pub(crate) fn read_stdout(&mut self, buffer: &mut [u8], sink: impl FnMut(&[u8])) {
        read_available(&mut self.stdout, buffer, sink);
    }

    /// Passes the available stderr to `sink`, using `buffer` as scratch space.
    pub(crate) fn read_stderr(&mut self, buffer: &mut [u8], sink: impl FnMut(&[u8])) {
        read_available(&mut self.stderr, buffer, sink);
    }

    /// Reaps the exited process. [`Self::close`] must follow.
    pub(crate) fn reap(&self, control: &Control) -> ExitStatus {
        control.reap(self.pid)
    }

    /// Waits for up to `limit` for output from the background processes of a command that has exited, and returns
    /// whether there is some. Closes the pipes that have ended.
    pub(crate) fn await_late_output(&mut self, limit: Duration) -> bool {
        let mut fds = Vec::with_capacity(2);
        let indexes = [&self.stdout, &self.stderr]
            .map(|pipe| add_poll_fd(&mut fds, pipe.as_ref(), PollFlags::IN));
        let timeout = Timespec::try_from(limit).unwrap_or_default();
        let _ = poll(&mut fds, Some(&timeout));

        let events = indexes.map(|at| at.map_or(PollFlags::empty(), |at| fds[at].revents()));
        for (stream, events) in [&mut self.stdout, &mut self.stderr].into_iter().zip(events) {
            let has_ended = !events.is_empty() && !events.contains(PollFlags::IN);
            if has_ended {
                *stream = None;
            }
        }
        events.iter().any(|flags| flags.contains(PollFlags::IN))
    }

    pub(crate) fn has_open_stdout(&self) -> bool {
        self.stdout.is_some()
    }

    pub(crate) fn has_open_output(&self) -> bool {
        self.stdout.is_some() || self.stderr.is_some()
    }

    /// Discards any further output of the command's background processes.
    pub(crate) fn close(self) {
        for pipe in self.stdout.iter().chain(&self.stderr) {
            discard_in_background(pipe);
        }
    }
}

/// Calls `spawn`, and attaches the new process to `control`. `stderr` is the worker's end of the process's stderr pipe.
fn spawn_attached(
    control: &Control,
    stderr: &File,
    spawn: impl FnOnce() -> io::Result<Pid>,
) -> io::Result<Pid> {
    // The process has no ID yet. If the worker dies during the spawn, the watchdog finds it by its stderr pipe.
    let stderr_inode = stderr.metadata()?.ino();
    control.register(WatchdogEntry::Starting { stderr_inode });

    match spawn() {
        Ok(pid) => {
            control.attach(pid);
            Ok(pid)
        }
        Err(error) => {
            control.register(WatchdogEntry::Empty);
            Err(error)
        }
    }
}

/// Adds `fd` to `fds` and returns its index, unless `fd` is `None` or `events` is empty.
fn add_poll_fd<'a>(
    fds: &mut Vec<PollFd<'a>>,
    fd: Option<&'a impl AsFd>,
    events: PollFlags,
) -> Option<usize> {
    let fd = fd.filter(|_| !events.is_empty())?;
    fds.push(PollFd::new(fd, events));
    Some(fds.len() - 1)
}

#[cfg(target_os = "linux")]
fn pidfd(pid: Pid) -> Option<OwnedFd> {
    rustix::process::pidfd_open(pid, rustix::process::PidfdFlags::empty()).ok()
}

#[cfg(not(target_os = "linux"))]
fn pidfd(_: Pid) -> Option<OwnedFd> {
    None
}

/// Whether the child process `pid` has exited. This does not reap it.
pub(super) fn is_zombie(pid: Pid) -> bool {
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(WaitId::Pid(pid), options), Ok(None))
}

/// Passes the data that is available in `stream` to `sink`, without blocking. Closes `stream` at its end or after an
/// error.
fn read_available(stream: &mut Option<File>, buffer: &mut [u8], mut sink: impl FnMut(&[u8])) {
    for _ in 0..MAX_READS {
        let Some(file) = stream else { return };
        match file.read(buffer) {
            Ok(count @ 1..) if count < buffer.len() => return sink(&buffer[..count]),
            Ok(1..) => sink(buffer),
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => return,
            Ok(0) | Err(_) => *stream = None,
        }
    }
}

/// Keeps reading `pipe` if a background process still has it open, because that process would otherwise die of
/// SIGPIPE. A separate `cat` does the reading, since the background process may outlive the worker.
fn discard_in_background(pipe: &File) {
    let mut fds = [PollFd::new(pipe, PollFlags::empty())];
    let is_closed = poll(&mut fds, Some(&Timespec::default())).is_ok_and(|count| count > 0);
    if is_closed || fcntl_setfl(pipe, OFlags::empty()).is_err() {
        return;
    }

    // The shell exits at once, which leaves it to init to reap `cat`.
    let arguments = [c"sh", c"-c", c"cat <&1 >/dev/null 2>&1 &"];
    let stdio = [None, Some(pipe.as_fd()), None];
    let _ = spawn(c"/bin/sh", &arguments, &[], stdio).map(wait_for);
}
