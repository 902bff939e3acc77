//! Sends one request to a persistent command and decides whether its output is a reply.

use super::Reply;
use super::codec::{Decoder, MAX_STDOUT_MIB};
use super::program::{Program, Sink};
use super::stall::StallDetector;
use crate::worker::core::ExitStatus;
use crate::worker::slots::output::Capture;
use crate::worker::slots::process::deadline::Deadline;
use crate::worker::slots::slot::Slot;
use rustix::event::PollFlags;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// How often a new process is checked for having read its first task, which starts `--timeout`.
const STARTUP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long surplus output is awaited after the first reply of a process.
const FIRST_REPLY_DELAY: Duration = Duration::from_millis(5);

/// How long an exit is awaited after stray output, to distinguish a crash from a protocol violation.
const CRASH_DELAY: Duration = Duration::from_millis(50);

/// The crash delay before the first reply of a process, where a violation can stop the worker.
const FIRST_CRASH_DELAY: Duration = Duration::from_millis(500);

const SKIPPED_REPLY: &str = "COMMAND waits for more input without having replied; it must reply to every \
    task, and programs that it runs must not read its stdin";
const NO_REPLY: &str = "COMMAND ended before it had answered";
const CLOSED_PIPE: &str =
    "COMMAND closed its stdin or stdout without replying, and was killed (--kill-after)";

/// The result of an exchange.
pub(super) enum Conclusion {
    Replied(Reply),
    Failed(ExitStatus),
    /// The process exited between two tasks, so the request goes to a new one.
    Resend(ExitStatus),
    Stray(Stray),
}

/// Plain output that cannot be the reply to the request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stray {
    /// The command wrote a line before it had read the request.
    Early,
    /// The command wrote more than one line.
    Surplus,
}

/// The reason why a process cannot take another task.
enum Problem {
    /// The process has exited or closed a pipe.
    Disconnected,
    Interrupted,
    Stray(Stray),
    Failed(ExitStatus),
}

pub(super) struct Exchange<'a, 'plan> {
    slot: &'a Slot,
    unwritten: &'a [u8],
    decoder: Decoder,
    capture: &'a mut Capture<'plan>,
}

impl Sink for Exchange<'_, '_> {
    fn stdout(&mut self, bytes: &[u8]) {
        self.decoder.push(bytes, |log| self.capture.stderr(log));
    }

    fn stderr(&mut self, bytes: &[u8]) {
        self.capture.stderr(bytes);
    }
}

impl<'a, 'plan> Exchange<'a, 'plan> {
    pub fn new(
        slot: &'a Slot,
        request: &'a [u8],
        decoder: Decoder,
        capture: &'a mut Capture<'plan>,
    ) -> Self {
        Self {
            slot,
            unwritten: request,
            decoder,
            capture,
        }
    }

    /// Performs the exchange. Also returns the program if it can take another task.
    pub fn run(
        mut self,
        mut program: Program,
        stall: StallDetector,
    ) -> (Conclusion, Option<Program>) {
        let result = match self.request(&mut program, stall) {
            Ok(reply) => (Conclusion::Replied(reply), Some(program)),
            Err(problem) => (self.shut_down(program, problem), None),
        };
        self.decoder.log_rest(|rest| self.capture.stderr(rest));
        result
    }

    fn request(&mut self, program: &mut Program, stall: StallDetector) -> Result<Reply, Problem> {
        if self.decoder.is_positional() && program.replies() == 0 {
            // A banner is only certain to be recognised before the request is written.
            program.wait_until_loaded(self);
            program.read_for(Duration::ZERO, self);
            if self.decoder.has_reply() {
                return Err(Problem::Stray(Stray::Early));
            }
        }
        self.await_reply(program, stall)?;
        if self.decoder.is_positional() {
            self.verify_plain_reply(program)?;
        } else {
            // Stderr written just before the reply belongs to this task.
            program.read_for(Duration::ZERO, self);
        }
        if !program.child().is_connected() || !self.unwritten.is_empty() {
            return Err(Problem::Disconnected);
        }
        if !self.slot.control().try_release() {
            return Err(Problem::Interrupted);
        }
        program.count_reply();
        self.decoder.take_reply().ok_or(Problem::Disconnected)
    }

    fn await_reply(
        &mut self,
        program: &mut Program,
        mut stall: StallDetector,
    ) -> Result<(), Problem> {
        let limits = self.slot.command().limits();
        let mut deadline = Deadline::for_task(limits);
        let mut is_loading = program.replies() == 0 && limits.timeout.is_some();
        loop {
            self.unwritten = program.child().write(self.unwritten);
            if !program.child().is_connected() {
                return Err(Problem::Disconnected);
            }
            let due = if is_loading {
                Some(Instant::now() + STARTUP_POLL_INTERVAL)
            } else {
                deadline.due()
            };
            let until = due.into_iter().chain([stall.next_check()]).min();
            let mut interest = PollFlags::IN;
            interest.set(PollFlags::OUT, !self.unwritten.is_empty());
            program.poll(interest, until, self);
            if self.decoder.has_reply() {
                return Ok(());
            }
            if let Err(reason) = self.check_output_size() {
                self.slot.control().signal(Signal::KILL);
                return Err(Problem::Failed(ExitStatus::Refused(reason)));
            }
            if is_loading {
                deadline = Deadline::for_task(limits);
                is_loading = !self.was_read(program);
            }
            deadline.enforce(self.slot.control());
            if let Some(status) = deadline.timed_out() {
                return Err(Problem::Failed(status));
            }
            if self.slot.control().is_interrupted() {
                return Err(Problem::Interrupted);
            }
            if stall.check(self.slot, program.child()) {
                return Err(Problem::Failed(ExitStatus::Refused(
                    SKIPPED_REPLY.to_owned(),
                )));
            }
        }
    }

    fn check_output_size(&mut self) -> Result<(), String> {
        if self.decoder.has_overflowed() {
            return Err(format!(
                "COMMAND wrote more than {MAX_STDOUT_MIB} MiB to stdout for one task; write large output to a file"
            ));
        }
        self.capture.make_room()
    }

    fn verify_plain_reply(&mut self, program: &mut Program) -> Result<(), Problem> {
        if !self.was_read(program) {
            return Err(Problem::Stray(Stray::Early));
        }
        if program.replies() == 0 {
            program.read_for(FIRST_REPLY_DELAY, self);
        }
        program.settle(self);
        if self.decoder.has_surplus() {
            return Err(Problem::Stray(Stray::Surplus));
        }
        Ok(())
    }

    /// Whether the program has read the whole request.
    fn was_read(&self, program: &mut Program) -> bool {
        self.unwritten.is_empty() && program.child().unread_input() == 0
    }

    /// Ends a program that cannot continue, and decides what that means for the task.
    fn shut_down(&mut self, mut program: Program, problem: Problem) -> Conclusion {
        let is_first_task = program.replies() == 0;
        if matches!(problem, Problem::Stray(_)) {
            // Stdin stays open for now, because a healthy program may fail at the end of its input.
            program.wait_until_idle(self);
            program.read_for(
                if is_first_task {
                    FIRST_CRASH_DELAY
                } else {
                    CRASH_DELAY
                },
                self,
            );
        }
        let exited_by_itself = program.child().has_exited();
        let was_read = self.was_read(&mut program);
        let exit = program.close(self.slot, self);
        let succeeded = exit.status == ExitStatus::Exit(0);
        let refused = |reason: &str| Conclusion::Failed(ExitStatus::Refused(reason.to_owned()));
        match problem {
            Problem::Failed(status) => return Conclusion::Failed(status),
            _ if self.slot.control().is_interrupted() => {
                return Conclusion::Failed(super::interrupted());
            }
            Problem::Stray(stray) if succeeded || !exited_by_itself => {
                return Conclusion::Stray(stray);
            }
            Problem::Stray(_) | Problem::Disconnected | Problem::Interrupted => {}
        }
        // A plain line before a failing exit is a crash message, unless it reports the failure itself.
        let is_credible = was_read && (succeeded || self.decoder.is_refusal());
        if is_credible || !self.decoder.is_positional() {
            if let Some(reply) = self.decoder.take_reply() {
                return Conclusion::Replied(reply);
            }
        }
        // A program that limits its number of tasks may read one more before it exits with status 0.
        let has_retired = succeeded && self.decoder.is_empty();
        if !is_first_task && (has_retired || !was_read) {
            Conclusion::Resend(exit.status)
        } else if exit.was_killed {
            refused(CLOSED_PIPE)
        } else if succeeded {
            refused(NO_REPLY)
        } else {
            Conclusion::Failed(exit.status)
        }
    }
}
