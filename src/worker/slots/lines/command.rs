//! A running command that reads tasks as lines, and what it says to one of them.

use crate::base::{Fault, Kind};
use crate::worker::core::{ExitStatus, Job};
use crate::worker::slots::run::{Child, PIECE, read_all};
use crate::worker::slots::{RunOutput, Slot, group::Deadline, output::Streams};
use rustix::event::PollFlags;
use std::io::{self, BufRead as _, ErrorKind, Read as _, Write as _};
use std::time::Instant;

/// An answer that begins with this fails its task, and goes on with the reason: ASCII's "negative acknowledge".
const NAK: u8 = 0x15;

/// How much of the reason is kept, in bytes.
const REASON_MAX: usize = 2 * 1024;

pub(super) const SILENT: &str = "COMMAND has read its first task and does not answer. If it should have: programs keep \
    what they print, or read, until it is much. Let each answer leave at once: print(…, flush=True) or python3 -u, \
    fflush() in awk, stdbuf -oL COMMAND; mawk, which is Debian's awk, also needs -W interactive";

/// A running command.
pub(super) struct Command {
    pub(super) child: Child,
    /// What is to be written to it.
    pub(super) unwritten: Vec<u8>,
    pub(super) has_answered: bool,
}

impl Command {
    /// Starts it. `job` is its first task.
    pub(super) fn start(slot: &Slot, job: &Job) -> io::Result<Self> {
        let mut child = Child::start(slot, job, None)?;
        // It is to be noticed if the command closes its end.
        child.unread = None;
        Ok(Self {
            child,
            unwritten: Vec::new(),
            has_answered: false,
        })
    }

    pub(super) fn write(&mut self) {
        let left = self.child.write(&self.unwritten).len();
        self.unwritten.drain(..self.unwritten.len() - left);
    }

    /// Reads what is there of an answer. Whether that is all of it.
    pub(super) fn read(&mut self, end: u8, answer: &mut Answer<'_>) -> bool {
        let mut piece = Vec::new();
        // Bounded, so that an endless answer cannot keep a time-out from being noticed.
        for _ in 0..64 {
            let Some(stdout) = &mut self.child.stdout else {
                return false;
            };
            piece.clear();
            let read = stdout.take(PIECE as u64).read_until(end, &mut piece);
            let is_whole = piece.last() == Some(&end);
            if is_whole && end == b'\0' {
                piece.pop();
            }
            answer.push(&piece);
            match read {
                _ if is_whole => return true,
                Ok(1..) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return false,
                Ok(0) | Err(_) => self.child.stdout = None,
            }
        }
        false
    }

    /// Waits until it can be written to or read from, or has ended; false: none of that has come in time.
    pub(super) fn wait(&mut self, until: Option<Instant>) -> bool {
        let mut interest = PollFlags::IN;
        interest.set(PollFlags::OUT, !self.unwritten.is_empty());
        self.child.wait(interest, until)
    }

    /// Whether it has written what was not read yet.
    pub(super) fn says_more(&mut self) -> bool {
        let stdout = self.child.stdout.as_mut();
        match stdout.map(|stdout| stdout.fill_buf()) {
            Some(Ok([_, ..])) => return true,
            Some(Err(error)) if error.kind() == ErrorKind::WouldBlock => {}
            _ => self.child.stdout = None,
        }
        false
    }

    /// Whether it has read all that it was given, as far as is known.
    pub(super) fn has_read_all(&self) -> bool {
        let left = self.child.stdin.as_ref().map(rustix::io::ioctl_fionread);
        self.unwritten.is_empty() && left.is_none_or(|left| left.unwrap_or(0) == 0)
    }

    /// Whether it has not read its first task.
    pub(super) fn is_starting(&self) -> bool {
        !self.has_answered && !self.has_read_all()
    }

    /// No task will come: it finds the end of its stdin, and may finish.
    ///
    /// # Errors
    /// It has answered more than it was asked, or did not end well ([`Kind::Other`]).
    pub(super) fn finish(self, slot: &Slot) -> Result<(), Fault> {
        let mut child = self.child;
        let mut deadline = Deadline::new(slot.shared.command.limits);
        deadline.ends();
        child.stdin = None;
        let (mut piece, mut says_more) = (vec![0; PIECE], false);
        loop {
            read_all(&mut child.stderr, &mut piece, |bytes| {
                let _ = io::stderr().write_all(bytes);
            });
            read_all(&mut child.stdout, &mut piece, |_| says_more = true);
            if child.has_ended {
                break;
            }
            child.wait(PollFlags::IN, deadline.at);
            deadline.check(&mut slot.group());
        }
        let status = child.reap(slot);
        let is_stopped = slot.group().is_last || status.is_stop();
        let text = "COMMAND ended badly behind its last task: ".to_owned() + &status.describe();
        match status {
            _ if is_stopped => Ok(()),
            _ if says_more => Err(more_than_asked()),
            ExitStatus::Exit(0) => Ok(()),
            _ => Err(Fault::new(Kind::Other, text)),
        }
    }
}

pub(super) fn more_than_asked() -> Fault {
    let text = "COMMAND writes more than one line for a task, or one before it has read any, so that it is not known \
                what belongs to which; with --lines its stdout has one answer for each task, and nothing else (with \
                -0 answers end with NUL)";
    Fault::new(Kind::SetUp, text)
}

/// What a command says to a task.
pub(super) struct Answer<'a> {
    pub(super) streams: Streams<'a>,
    pub(super) has_begun: bool,
    /// Why the task has failed.
    refusal: Option<Vec<u8>>,
}

impl<'a> Answer<'a> {
    pub(super) fn new(streams: Streams<'a>) -> Self {
        Self {
            streams,
            has_begun: false,
            refusal: None,
        }
    }

    fn push(&mut self, mut bytes: &[u8]) {
        let is_first = !self.has_begun && !bytes.is_empty();
        self.has_begun |= is_first;
        if let (true, [NAK, rest @ ..]) = (is_first, bytes) {
            bytes = rest;
            self.refusal = Some(Vec::new());
        }
        match &mut self.refusal {
            Some(why) => why.extend(bytes.iter().take(REASON_MAX - why.len())),
            None if bytes.is_empty() => {}
            None => self.streams.stdout(bytes),
        }
    }

    /// The command has answered.
    pub(super) fn end(self) -> RunOutput {
        let refused = self.refusal.map(|why| {
            let why = String::from_utf8_lossy(why.trim_ascii());
            ExitStatus::Refused(format!("COMMAND refused it: {why}"))
        });
        self.streams.end(refused.unwrap_or(ExitStatus::Exit(0)))
    }
}
