//! One run of the command: started, fed and read by pipes, waited on without polling.

use super::group::{Deadline, read_on};
use super::output::{RunOutput, Streams, To};
use super::{Slot, SlotRequest};
use crate::worker::core::{CannotRun, ExitStatus, Job};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::fs::{OFlags, fcntl_setfl};
use rustix::io::ioctl_fionread;
use rustix::process::Pid;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Write as _};
use std::os::fd::{AsFd, OwnedFd};
use std::time::{Duration, Instant};

/// The largest piece that is read at once, in bytes: what a pipe of Linux holds.
pub(super) const PIECE: usize = 64 * 1024;

/// How often a system without process descriptors is asked whether the command has ended.
const ASK: Duration = Duration::from_millis(5);

/// How long a command's output may lie in the pipe before it is read. A look takes the CPU from the
/// command, some 40 µs of the 1 ms that `cat` takes, and a time limit that ends soon costs 20 µs more.
const WAITS: Duration = Duration::from_millis(10);

/// The same where the last command wrote much: one that fills its pipe waits until then.
const WAITS_AFTER_MUCH: Duration = Duration::from_millis(2);

/// A quarter of what a pipe of Linux holds, in bytes.
const MUCH: usize = PIECE / 4;

/// How often it is tried again to keep output that there is no room for.
const TRIES_AGAIN: Duration = Duration::from_secs(1);

/// Does all tasks that the slot is given, or finds on the belt.
pub(super) fn each(slot: &Slot) {
    let (mut piece, mut waits) = (vec![0; PIECE], WAITS);
    for SlotRequest::Start(job) | SlotRequest::WriteAhead(job) in &slot.orders {
        let mut next = Some(job);
        while let Some(job) = next {
            let ran = run(slot, &job, &mut piece, waits);
            let is_much = ran.as_ref().is_ok_and(|ran| ran.output.size >= MUCH);
            waits = if is_much { WAITS_AFTER_MUCH } else { WAITS };
            next = slot.tell(ran, 0);
        }
    }
}

/// Runs the command for a task to its end: feeds it, and reads what it writes once `waits` is over.
fn run(slot: &Slot, job: &Job, piece: &mut [u8], waits: Duration) -> Result<RunOutput, CannotRun> {
    slot.group().begin(&job.task);
    let (command, body) = (&slot.shared.command, &job.task.body[..]);
    let mut streams = Streams::new(&slot.shared.output, job);
    let mut child = match Child::start(slot, job, streams.own()) {
        Ok(child) => child,
        Err(error) => return command.not_started(job, &error).map(RunOutput::from),
    };
    let mut deadline = Deadline::new(command.limits);
    let mut reads_at = Some(Instant::now() + waits);
    let (mut unwritten, mut has_warned) = (body, false);
    while !child.has_ended {
        unwritten = child.write(unwritten);
        child.stdin.take_if(|_| unwritten.is_empty());
        let now = Instant::now();
        if reads_at.is_none_or(|at| at <= now) {
            reads_at = if slot.is_untold() {
                Some(now + WAITS_AFTER_MUCH)
            } else if let Some(why) = streams.lacks_room() {
                if !std::mem::replace(&mut has_warned, true) {
                    slot.shared.outbox.warn(why);
                }
                Some(now + TRIES_AGAIN)
            } else {
                child.read(piece, &mut streams);
                None
            };
        }
        deadline.check(&mut slot.group());
        let interest = reads_at.map_or(PollFlags::OUT | PollFlags::IN, |_| PollFlags::OUT);
        child.wait(interest, deadline.at.into_iter().chain(reads_at).min());
    }
    if slot.is_untold() {
        streams.is_kept = [true; 2];
    }
    // What it wrote before it ended is in the pipes. Its children may hold them open for long.
    child.read(piece, &mut streams);
    let unread = child.unread.as_ref().map(ioctl_fionread);
    let status = child.reap(slot);
    let mut ran = streams.end(deadline.timed_out.map_or(status, ExitStatus::TimedOut));
    let has_read_nothing = unread == Some(Ok(body.len() as u64)) && !command.has_body;
    ran.has_ignored_task = has_read_nothing && ran.outcome.status == ExitStatus::Exit(0);
    Ok(ran)
}

/// A running command, with our ends of the pipes to it.
pub(super) struct Child {
    pub(super) pid: Pid,
    /// Readable once it has ended, where the system has such a thing.
    pidfd: Option<OwnedFd>,
    /// It has ended, and is still to be waited for.
    pub(super) has_ended: bool,
    /// `None`: it reads no more.
    pub(super) stdin: Option<File>,
    /// The command's end of its stdin, which tells what was not read. While it is open nobody hears that the
    /// command has closed its own.
    pub(super) unread: Option<OwnedFd>,
    /// `None`: it writes no more there, or not to us.
    pub(super) stdout: Option<BufReader<File>>,
    pub(super) stderr: Option<File>,
}

impl Child {
    /// Starts the command of a slot. Its stdout is a pipe, unless it is the worker's `own`.
    pub(super) fn start(slot: &Slot, job: &Job, own: Option<To>) -> io::Result<Self> {
        let command = &slot.shared.command;
        let has_body = command.reads_body() && !job.task.body.is_empty();
        let is_fed = has_body || command.line_end().is_some();
        let (unread, feeds) = is_fed.then(close_on_exec_pipe).transpose()?.unzip();
        let (stdout, output) = own.is_none().then(close_on_exec_pipe).transpose()?.unzip();
        let (stderr, errors) = close_on_exec_pipe()?;
        for ours in feeds.iter().chain(&stdout).chain([&stderr]) {
            let _ = fcntl_setfl(ours, OFlags::NONBLOCK);
        }
        let own_stderr = io::stderr();
        let to_stderr = (own == Some(To::Stderr)).then(|| own_stderr.as_fd());
        let input = unread.as_ref().unwrap_or(&command.empty_stdin).as_fd();
        let output = output.as_ref().map(AsFd::as_fd).or(to_stderr);
        let pid = command.spawn(slot.index, job, [Some(input), output, Some(errors.as_fd())])?;
        slot.group().enter(pid);
        Ok(Self {
            pid,
            pidfd: pidfd(pid),
            has_ended: false,
            stdin: feeds.map(File::from),
            unread,
            stdout: stdout.map(|stdout| BufReader::new(stdout.into())),
            stderr: Some(stderr.into()),
        })
    }

    /// Writes to its stdin as much as goes, and returns the rest. A command that does not read it, or closes it
    /// early, is within its rights.
    pub(super) fn write<'b>(&mut self, mut bytes: &'b [u8]) -> &'b [u8] {
        while let (Some(stdin), false) = (&mut self.stdin, bytes.is_empty()) {
            match stdin.write(bytes) {
                Ok(count) => bytes = &bytes[count..],
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(_) => self.stdin = None,
            }
        }
        bytes
    }

    /// Waits until it has ended, can be written to (`OUT`) or has written (`IN`); false: none of that has come in
    /// time.
    pub(super) fn wait(&mut self, interest: PollFlags, until: Option<Instant>) -> bool {
        let mut limit = until.map(|at| at.saturating_duration_since(Instant::now()));
        if self.pidfd.is_none() {
            limit = Some(limit.map_or(ASK, |limit| limit.min(ASK)));
        }
        let exit = self.pidfd.as_ref().map(|fd| (fd.as_fd(), PollFlags::IN));
        let stdin = self.stdin.as_ref().map(|fd| (fd.as_fd(), PollFlags::OUT));
        let stdout = self.stdout.as_ref().map(|fd| fd.get_ref().as_fd());
        let stderr = self.stderr.as_ref().map(AsFd::as_fd);
        let outputs = [stdout, stderr].map(|fd| Some((fd?, PollFlags::IN)));
        let streams = [stdin].into_iter().chain(outputs).flatten();
        let streams = streams.filter(|(_, event)| interest.contains(*event));
        let mut fds = Vec::with_capacity(4);
        for (fd, event) in exit.into_iter().chain(streams) {
            fds.push(PollFd::from_borrowed_fd(fd, event));
        }
        let timeout = limit.and_then(|limit| Timespec::try_from(limit).ok());
        // An interruption is the same as nothing being ready yet.
        let _ = poll(&mut fds, timeout.as_ref());
        let is_ready = |fd: &PollFd<'_>| !fd.revents().is_empty();
        self.has_ended = match self.pidfd {
            Some(_) => is_ready(&fds[0]),
            None => has_exited(self.pid),
        };
        self.has_ended || fds.iter().any(is_ready)
    }

    /// Reads what it has written.
    pub(super) fn read(&mut self, piece: &mut [u8], streams: &mut Streams<'_>) {
        read_all(&mut self.stdout, piece, |bytes| streams.stdout(bytes));
        self.stdout.take_if(|_| streams.has_lost_reader());
        read_all(&mut self.stderr, piece, |bytes| streams.stderr(bytes));
    }

    /// It has ended: how. What the processes write that it leaves in the background is thrown away.
    pub(super) fn reap(&mut self, slot: &Slot) -> ExitStatus {
        let status = slot.group().reap(self.pid);
        let stdout = self.stdout.as_ref().map(BufReader::get_ref);
        stdout.into_iter().chain(&self.stderr).for_each(read_on);
        status
    }
}

#[cfg(target_os = "linux")]
fn pidfd(pid: Pid) -> Option<OwnedFd> {
    rustix::process::pidfd_open(pid, rustix::process::PidfdFlags::empty()).ok()
}

#[cfg(not(target_os = "linux"))]
fn pidfd(_: Pid) -> Option<OwnedFd> {
    None
}

/// Whether a child has ended; it stays to be waited for.
fn has_exited(pid: Pid) -> bool {
    use rustix::process::{WaitId, WaitIdOptions, waitid};
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOHANG | WaitIdOptions::NOWAIT;
    !matches!(waitid(WaitId::Pid(pid), options), Ok(None))
}

/// A pipe that commands do not inherit unasked: the reading and the writing end.
#[cfg(not(target_vendor = "apple"))]
pub(super) fn close_on_exec_pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    Ok(rustix::pipe::pipe_with(rustix::pipe::PipeFlags::CLOEXEC)?)
}

#[cfg(target_vendor = "apple")]
pub(super) fn close_on_exec_pipe() -> io::Result<(OwnedFd, OwnedFd)> {
    use rustix::io::{FdFlags, fcntl_setfd};
    let (reader, writer) = rustix::pipe::pipe()?;
    fcntl_setfd(&reader, FdFlags::CLOEXEC)?;
    fcntl_setfd(&writer, FdFlags::CLOEXEC)?;
    Ok((reader, writer))
}

/// Reads what is there, by way of `piece`; `None` from the stream's end on. A stream that fails is over.
pub(super) fn read_all(
    stream: &mut Option<impl Read>,
    piece: &mut [u8],
    mut to: impl FnMut(&[u8]),
) {
    // Bounded, so that an endless stream cannot keep a time-out from being noticed.
    for _ in 0..64 {
        match stream.as_mut().map(|open| open.read(piece)) {
            Some(Ok(count @ 1..)) if count < piece.len() => return to(&piece[..count]),
            Some(Ok(1..)) => to(piece),
            Some(Err(error)) if error.kind() == ErrorKind::Interrupted => {}
            Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => return,
            _ => return *stream = None,
        }
    }
}
