//! A command that stays (`--lines`): started once in each slot, it reads tasks as lines and answers each with one.
//!
//! Where tasks are short, lines are written ahead of the answers, which come in their order. When the command ends,
//! the first task without an answer has failed, and that one alone: the others are written to the next command.

mod command;

use super::group::Deadline;
use super::output::{RunOutput, Streams};
use super::run::{Child, PIECE, read_all};
use super::{Slot, SlotRequest};
use crate::base::Backoff;
use crate::worker::core::{CannotRun, ExitStatus, Job};
use crate::worker::inbox::Incoming;
use command::{Answer, Command, SILENT, more_than_asked};
use memchr::memchr;
use rustix::process::Signal;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, iter, thread};

/// How long it is waited behind the first answer for a line too many.
const SAYS_MORE: Duration = Duration::from_millis(5);

/// The pauses before the next command where one has ended without any answer.
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// How often it is looked whether a command has read its first task, where its time is limited.
const STARTING: Duration = Duration::from_millis(50);

/// When a command that has read all, and has never said anything, may keep its answers in a buffer.
const SILENT_AFTER: Duration = Duration::from_secs(8);

/// The tasks of a slot, and the command that reads them.
struct Lines<'a> {
    slot: &'a Slot,
    /// What ends a line, both ways.
    end: u8,
    /// The tasks behind the one that is answered next.
    behind: VecDeque<Job>,
    /// How many of all these tasks the command was given.
    given: usize,
    command: Option<Command>,
    pauses: Backoff,
    pause: Duration,
    /// When the command last did anything; `None`: one has answered, or the user knows that none does.
    silent: Option<Instant>,
    /// Room to read stderr into.
    piece: Vec<u8>,
}

/// Does all tasks that the slot is given. `end` ends a line.
pub(super) fn run(slot: &Slot, end: u8) {
    let mut lines = Lines {
        slot,
        end,
        behind: VecDeque::new(),
        given: 0,
        command: None,
        pauses: Backoff::new(FIRST_PAUSE, LONGEST_PAUSE),
        pause: Duration::ZERO,
        silent: Some(Instant::now()),
        piece: vec![0; PIECE],
    };
    let mut put_off = None;
    while let Some(job) = lines.next(put_off.as_ref()) {
        let ran = lines.answer(&job);
        lines.given = lines.given.saturating_sub(1);
        put_off = ran.is_err().then_some(job);
        slot.tell(ran, lines.behind.len());
    }
    let finished = lines.command.map_or(Ok(()), |command| command.finish(slot));
    slot.shared.outbox.send(Incoming::Finished(finished));
}

impl Lines<'_> {
    /// The next task. Where no command could be started for `put_off`, the slot is told when to try again, or with which
    /// task to go on.
    fn next(&mut self, put_off: Option<&Job>) -> Option<Job> {
        while put_off.is_some() || self.behind.is_empty() {
            match self.slot.orders.recv().ok()? {
                SlotRequest::WriteAhead(job) => self.behind.push_back(job),
                SlotRequest::Start(job) => {
                    if put_off.is_some_and(|before| !Arc::ptr_eq(&before.task, &job.task)) {
                        // That one was given back, with all behind it.
                        self.behind.clear();
                    }
                    return Some(job);
                }
            }
        }
        self.behind.pop_front()
    }

    /// Has a task answered.
    fn answer(&mut self, job: &Job) -> Result<RunOutput, CannotRun> {
        if memchr(self.end, &job.task.body).is_some() {
            let why = match self.end {
                b'\n' => {
                    "the body has several lines, and --lines gives COMMAND one for each task; add -0"
                }
                _ => "the body contains a NUL byte, which ends a task with -0",
            };
            return Ok(ExitStatus::Impossible(why.to_owned()).into());
        }
        self.look_at_idle()?;
        self.slot.group().begin(&job.task);
        let shared = &self.slot.shared;
        let mut answer = Answer::new(Streams::new(&shared.output, job));
        loop {
            let mut command = match self.command.take() {
                Some(command) => command,
                None if self.slot.group().is_last => {
                    return Ok(ExitStatus::Signal(Signal::TERM.as_raw()).into());
                }
                None => match self.start(job) {
                    Ok(command) => command,
                    Err(error) => {
                        return shared.command.not_started(job, &error).map(RunOutput::from);
                    }
                },
            };
            let Some(status) = self.attend(&mut command, job, &mut answer) else {
                let mut says_more = command.is_starting();
                if !std::mem::replace(&mut command.has_answered, true) {
                    // If it says more, that comes at once.
                    thread::sleep(SAYS_MORE);
                }
                self.silent = None;
                says_more |= self.given == 1 && command.says_more();
                self.command = Some(command);
                let whole = (!says_more).then(|| answer.end());
                return whole.ok_or_else(|| CannotRun::Ever(more_than_asked()));
            };
            self.given = 0;
            if command.has_answered {
                self.pauses.reset();
            } else {
                self.pause = self.pauses.step();
            }
            if status != ExitStatus::Exit(0) {
                return Ok(answer.streams.end(status));
            }
            // Behind another answer it may end in good order.
            if !command.has_answered || answer.has_begun {
                let why = "COMMAND ended before it had answered".to_owned();
                return Ok(answer.streams.end(ExitStatus::Refused(why)));
            }
        }
    }

    /// A command that has ended since it had answered all is no fault of the next task.
    fn look_at_idle(&mut self) -> Result<(), CannotRun> {
        let Some(command) = self.command.as_mut().filter(|_| self.given == 0) else {
            return Ok(());
        };
        command.wait(Some(Instant::now()));
        if command.says_more() {
            return Err(CannotRun::Ever(more_than_asked()));
        }
        if command.child.has_ended || command.child.stdout.is_none() {
            let command = self.command.take();
            let _ = command.map(|command| command.finish(self.slot));
        }
        Ok(())
    }

    fn start(&mut self, job: &Job) -> io::Result<Command> {
        let until = Instant::now() + std::mem::take(&mut self.pause);
        while Instant::now() < until && !self.slot.group().is_last {
            thread::sleep(FIRST_PAUSE / 4);
        }
        self.given = 0;
        self.silent = self.silent.map(|_| Instant::now());
        Command::start(self.slot, job)
    }

    /// Feeds the command until it has answered this task; or until it has ended: how.
    fn attend(
        &mut self,
        command: &mut Command,
        job: &Job,
        answer: &mut Answer,
    ) -> Option<ExitStatus> {
        let limits = self.slot.shared.command.limits;
        let mut deadline = Deadline::new(limits);
        loop {
            self.give(command, job);
            let is_whole = command.read(self.end, answer);
            let Child { stderr, .. } = &mut command.child;
            read_all(stderr, &mut self.piece, |read| answer.streams.stderr(read));
            // One that was told to end is heard no more.
            if is_whole && deadline.timed_out.is_none() {
                return None;
            }
            if command.child.has_ended {
                let is_told = self.slot.group().told.is_some();
                let status = match command.child.reap(self.slot) {
                    ExitStatus::Exit(0) if is_told => ExitStatus::Signal(Signal::TERM.as_raw()),
                    status => status,
                };
                return Some(deadline.timed_out.map_or(status, ExitStatus::TimedOut));
            }
            let Child { stdin, stdout, .. } = &command.child;
            if !deadline.is_ending && (stdin.is_none() || stdout.is_none()) {
                // It will never answer.
                deadline.ends();
            } else if !deadline.is_ending && command.is_starting() {
                // A program may load for long before it reads its first task.
                deadline = Deadline::new(limits);
            }
            deadline.check(&mut self.slot.group());
            self.wait(command, &deadline);
        }
    }

    /// Writes this task to the command, and those behind it that are here: at first one alone, to see that it has
    /// one answer.
    fn give(&mut self, command: &mut Command, job: &Job) {
        for SlotRequest::Start(job) | SlotRequest::WriteAhead(job) in self.slot.orders.try_iter() {
            self.behind.push_back(job);
        }
        let most = if command.has_answered { usize::MAX } else { 1 };
        let jobs = iter::once(job).chain(&self.behind).take(most);
        for job in jobs.skip(self.given) {
            if command.unwritten.len() >= PIECE {
                break;
            }
            let body = &job.task.body;
            // What is no line is refused in its turn.
            if memchr(self.end, body).is_none() {
                command.unwritten.extend_from_slice(body);
                command.unwritten.push(self.end);
            }
            self.given += 1;
        }
        command.write();
    }

    /// Waits until there is something to do.
    fn wait(&mut self, command: &mut Command, deadline: &Deadline) {
        let looks = deadline.at.filter(|_| command.is_starting());
        let looks = looks.map(|_| Instant::now() + STARTING);
        let silent = self.silent.map(|since| since + SILENT_AFTER);
        let until = [deadline.at, looks, silent];
        let is_ready = command.wait(until.into_iter().flatten().min());
        if let Some(since) = &mut self.silent {
            if is_ready || !command.has_read_all() {
                *since = Instant::now();
            } else if since.elapsed() >= SILENT_AFTER {
                self.silent = None;
                self.slot.shared.outbox.warn(SILENT.to_owned());
            }
        }
    }
}
