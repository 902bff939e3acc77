//! What the thread of a slot does: a run of the command for each task.

use super::child::{Child, Scratch};
use super::command::TaskCommand;
use super::group::{Deadline, Group};
use super::lines::Lines;
use super::output::{CommandOutput, Streams};
use super::pool::{Belt, Ended, Job, Shared};
use crate::base::{Fault, Kind};
use crate::worker::core::{CannotRun, Ending, Moment, Outcome};
use crate::worker::session::Incoming;
use crossbeam_channel::{Receiver, Sender};
use rustix::event::PollFlags;
use rustix::io::{Errno, ioctl_fionread};
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, Instant};
use std::{io, thread};

/// How much later than a command this worker may hear that both are told to stop.
const HEARS_OF_STOP: Duration = Duration::from_millis(200);

/// How often it is tried again to keep output that there is no room for.
const TRIES_AGAIN: Duration = Duration::from_secs(1);

/// What a run came to.
#[derive(Debug)]
pub struct Ran {
    pub outcome: Outcome,
    /// What was kept until the end, to be passed on.
    pub output: CommandOutput,
    /// It succeeded without having looked at the task.
    pub has_ignored_task: bool,
}

impl From<Ending> for Ran {
    fn from(ending: Ending) -> Self {
        Self {
            outcome: Outcome::from(ending),
            output: CommandOutput::default(),
            has_ignored_task: false,
        }
    }
}

/// The thread of a slot.
pub(super) struct SlotThread {
    pub(super) slot: usize,
    pub(super) jobs: Receiver<Job>,
    pub(super) group: Group,
    pub(super) shared: Arc<Shared>,
    pub(super) at_end: Sender<Fault>,
}

impl SlotThread {
    pub(super) fn run(self) {
        if let Some(end) = self.shared.command.line_end() {
            return Lines::new(&self, end).run();
        }
        let mut scratch = Scratch::default();
        while let Ok(job) = self.jobs.recv() {
            let mut next = Some(job);
            while let Some(mut job) = next {
                job.start.slot = self.slot;
                let ran = self.run_command(&job, &mut scratch);
                // Before the owner hears of it, so that the task is the owner's alone again.
                drop(job);
                next = self.tell(ran);
            }
        }
    }

    /// Runs the command for a task to its end.
    ///
    /// # Errors
    /// Where the command cannot be run, for now or at all, whatever the task.
    fn run_command(&self, job: &Job, scratch: &mut Scratch) -> Result<Ran, CannotRun> {
        self.group.begin(&job.start.task);
        let command = &self.shared.command;
        let whole = &job.start.task.body[..];
        let prepared = match command.prepare(&job.start) {
            Ok(prepared) => prepared,
            Err(why) => return Ok(Ending::Impossible(why).into()),
        };
        let body = if command.reads_body() { whole } else { &[] };
        let no_stdin = body.is_empty().then(|| command.empty_stdin());
        let mut streams = Streams::new(&self.shared.output, job);
        let mut child = match Child::start(&prepared, no_stdin, streams.own()) {
            Ok(child) => child,
            Err(error) if errno(&error) == Some(Errno::TOOBIG) => {
                let why = format!(
                    "the argument list is too long for the system: the body has {} bytes; read it from \
                     stdin instead of {{}}",
                    whole.len()
                );
                return Ok(Ending::Impossible(why).into());
            }
            Err(error) => return not_started(command, &error),
        };
        self.group.enter(child.pid);
        let timed_out = self.attend(&mut child, body, &mut streams, scratch);
        let ending = self.group.reap(child.pid);
        let left = child.unread.as_ref().map(ioctl_fionread);
        let has_read_nothing = left.is_some_and(|left| left == Ok(whole.len() as u64));
        child.leave();
        let mut ran = streams.end(timed_out.map_or(ending, Ending::TimedOut));
        ran.has_ignored_task =
            has_read_nothing && !command.has_body() && ran.outcome.ending == Ending::Exit(0);
        Ok(ran)
    }

    /// Feeds and reads the command until it has ended. `Some`: it was ended, as it took longer than this.
    fn attend(
        &self,
        child: &mut Child,
        mut body: &[u8],
        streams: &mut Streams<'_>,
        scratch: &mut Scratch,
    ) -> Option<Duration> {
        let mut deadline = Deadline::new(self.shared.limits);
        // Until then its output is left in the pipes.
        let mut looks_at = Some(Instant::now() + scratch.begin());
        let mut has_lacked_room = false;
        while !child.has_ended {
            if child.stdin.is_some() {
                body = child.write(body);
                if body.is_empty() {
                    child.stdin = None;
                }
            }
            let now = Instant::now();
            if looks_at.take_if(|at| *at <= now).is_some() {
                self.wake_owner(self.shared.belt(), |belt| !belt.ended.is_empty());
            }
            if looks_at.is_none() {
                if let Some(error) = streams.lacks_room() {
                    looks_at = Some(now + TRIES_AGAIN);
                    if !std::mem::replace(&mut has_lacked_room, true) {
                        let directory = std::env::temp_dir();
                        self.warn(format!(
                            "the output of a command cannot be kept in {}: {error}; the command waits \
                             until it can",
                            directory.display()
                        ));
                    }
                } else {
                    child.read(scratch, streams);
                }
            }
            deadline.check(&self.group);
            let interest = match looks_at {
                Some(_) => PollFlags::OUT,
                None => PollFlags::OUT | PollFlags::IN,
            };
            child.wait(interest, deadline.at.into_iter().chain(looks_at).min());
        }
        // What it wrote before it ended is in the pipes. Its children may hold them open for long.
        streams.keep_rest();
        child.read(scratch, streams);
        deadline.timed_out
    }

    /// Tells what a task came to, and returns the next one. If the command could not be run, that
    /// task stays in this slot.
    fn tell(&self, ran: Result<Ran, CannotRun>) -> Option<Job> {
        let slot = self.slot;
        let ending = ran.as_ref().map(|ran| &ran.outcome.ending);
        if let Ok(ending) = ending {
            self.hears_of_stop(ending);
        }
        let goes_on = ending.is_ok_and(|ending| !ending.leaves_open());
        let mut belt = self.shared.belt();
        let next = if goes_on { belt.next.pop_front() } else { None };
        match (next, ran) {
            (Some(job), Ok(ran)) => {
                let is_long = ran.output.is_in_file();
                // Under the lock, so that it is later than the offer.
                let at = Moment::now();
                let next = Arc::clone(&job.start.task);
                belt.ended.push((Ended { slot, ran, at }, next));
                self.wake_owner(belt, |belt| {
                    let waited = at.instant - belt.ended[0].0.at.instant;
                    let is_due =
                        belt.ended.len() >= belt.enough || waited >= Duration::from_millis(20);
                    is_due || is_long || belt.next.is_empty()
                });
                Some(job)
            }
            (_, ran) => {
                drop(belt);
                let _ = self.shared.messages.send(Incoming::Ran { slot, ran });
                None
            }
        }
    }

    /// Wakes the owner if it is not awake and has `reason`.
    fn wake_owner(&self, mut belt: MutexGuard<'_, Belt>, reason: impl Fn(&Belt) -> bool) {
        if !belt.is_owner_awake && reason(&belt) {
            belt.is_owner_awake = true;
            drop(belt);
            let _ = self.shared.messages.send(Incoming::TookNext);
        }
    }

    /// Where a command was told to stop, this worker may be told the same a moment later, and is to know it first.
    pub(super) fn hears_of_stop(&self, ending: &Ending) {
        if ending.is_stop() && !self.group.is_last() {
            thread::sleep(HEARS_OF_STOP);
        }
    }

    pub(super) fn warn(&self, text: String) {
        let _ = self.shared.messages.send(Incoming::Warning(text));
    }
}

/// The system does not start the command.
pub(super) fn not_started(command: &TaskCommand, error: &io::Error) -> Result<Ran, CannotRun> {
    let why = match errno(error) {
        // Want of descriptors, processes or memory is not the task's fault, and passes.
        Some(Errno::MFILE | Errno::NFILE | Errno::AGAIN | Errno::NOMEM) => {
            return Err(CannotRun::ForNow(error.to_string()));
        }
        Some(Errno::NOEXEC) => "; a script needs a first line such as #!/bin/sh",
        Some(Errno::NOENT) if command.is_there() => {
            "; the interpreter in its first line is missing"
        }
        Some(Errno::TXTBSY) => "",
        Some(Errno::NOENT | Errno::ACCESS) => "; it was there when the worker started",
        _ => return Ok(Ending::NotStarted(error.to_string()).into()),
    };
    let text = format!("cannot run `{}`: {error}{why}", command.name());
    Err(CannotRun::Missing(Fault::new(Kind::SetUp, text)))
}

fn errno(error: &io::Error) -> Option<Errno> {
    error.raw_os_error().map(Errno::from_raw_os_error)
}
