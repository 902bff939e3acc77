//! Sends one request to a persistent command and decides whether its output is a reply.

use super::Reply;
use super::codec::{Decoder, MAX_STDOUT_MIB};
use super::program::{Exit, Program, Sink};
use super::second_reply::SecondReplyDetector;
use super::stall::StallDetector;
use crate::ExitStatus;
use crate::forwarding::Capture;
use crate::process::deadline::Deadline;
use crate::slot::Slot;
use rustix::event::PollFlags;
use rustix::process::Signal;
use std::time::{Duration, Instant};

/// How often to check whether a persistent command has read its task from stdin. `--timeout` starts only once it has.
const READ_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// How long to wait after the first reply of a process, to see whether it wrongly writes further lines for the same
/// task.
const FIRST_REPLY_DELAY: Duration = Duration::from_millis(5);

/// How long to wait for a persistent command to exit after it has written an unexpected line. If the command exits with
/// a failure within this time, the line is taken for a crash message, and not for a protocol violation.
const CRASH_DELAY: Duration = Duration::from_millis(50);

/// How long to wait for a persistent command to exit after it has written an unexpected line, if it has not replied to
/// any task yet. The wait is long because mistaking a crash message for a protocol violation at this stage can stop the
/// whole worker.
const FIRST_CRASH_DELAY: Duration = Duration::from_millis(500);

const SKIPPED_REPLY: &str = "COMMAND waits for more input without having replied; it must reply to every \
    task, and programs that it runs must not read its stdin";
pub(super) const STOPPED_READING: &str = "COMMAND has not read its next task within --timeout plus --kill-after, and is \
    restarted; raise --kill-after if it needs longer between tasks";
const NO_REPLY: &str = "COMMAND ended before it had answered";
const CLOSED_PIPE: &str =
    "COMMAND closed its stdin or stdout without replying, and was killed (--kill-after)";

/// The result of sending one task to a persistent command.
pub(super) enum Conclusion {
    Replied(Reply),
    Failed(ExitStatus),
    /// The process exited without having read the request, which therefore goes to a new process.
    Resend(ExitStatus),
    /// The worker terminated the process because it did not read the request. The request goes to a new process.
    Restarted,
    Stray(Stray),
}

/// A line on the stdout of a `--lines` command that cannot be the reply to the current request.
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
    /// The process has replied to earlier requests, but has not read the current request in time.
    StoppedReading,
    /// The worker is stopping, and the process waits for more input without ever having replied. It may buffer its
    /// reply until its stdin is closed.
    Unflushed,
    Interrupted,
    Stray(Stray),
    Failed(ExitStatus),
}

/// The time limits of one request: first for reading it, and then for replying to it.
struct Deadlines {
    /// Whether `--timeout` has yet to start, because the command has not read the request.
    awaits_read: bool,
    read_by: Option<Instant>,
    reply: Deadline,
}

impl Deadlines {
    fn start(slot: &Slot, program: &Program) -> Self {
        let limits = slot.command().limits();
        let reply = Deadline::for_task(limits, slot.control());

        // The command must read the request within `--timeout` plus `--kill-after`. A process that has not replied yet
        // gets no such deadline, because it may take any time to load.
        let read_by = match reply.due() {
            Some(due) if program.replies() > 0 => due.checked_add(limits.kill_after),
            _ => None,
        };

        Self {
            awaits_read: limits.timeout.is_some(),
            read_by,
            reply,
        }
    }

    /// Returns when the deadlines must next be enforced.
    fn next_check(&self) -> Option<Instant> {
        if self.awaits_read {
            // No event says that the command has read the request, so that must be polled for.
            Some(Instant::now() + READ_POLL_INTERVAL)
        } else {
            self.reply.due()
        }
    }

    /// Postpones both deadlines by the time for which the command was suspended, and returns that time.
    fn skip_suspension(&mut self, slot: &Slot) -> Duration {
        let pause = self.reply.skip_suspension(slot.control());
        self.read_by = self.read_by.map(|at| at + pause);
        pause
    }
}

/// What is known about a process that was closed during a request.
struct Closed {
    exit: Exit,
    earlier_replies: u64,
    /// Whether the process had exited with a failure before the worker closed it.
    has_crashed: bool,
    has_read_request: bool,
    /// The number of bytes of the request that the process has not read.
    unread: u64,
}

pub(super) struct Exchange<'a, 'plan> {
    slot: &'a Slot,
    request_size: usize,
    unwritten: &'a [u8],
    decoder: Decoder,
    capture: &'a mut Capture<'plan>,
    second_replies: &'a SecondReplyDetector,
}

impl Sink for Exchange<'_, '_> {
    fn stdout(&mut self, bytes: &[u8]) {
        self.decoder.push(bytes, |log| {
            self.second_replies.scan(log);
            self.capture.stderr(log);
        });
    }

    fn stderr(&mut self, bytes: &[u8]) {
        self.capture.stderr(bytes);
    }
}

impl<'a, 'plan> Exchange<'a, 'plan> {
    pub(super) fn new(
        slot: &'a Slot,
        request: &'a [u8],
        decoder: Decoder,
        capture: &'a mut Capture<'plan>,
        second_replies: &'a SecondReplyDetector,
    ) -> Self {
        Self {
            slot,
            request_size: request.len(),
            unwritten: request,
            decoder,
            capture,
            second_replies,
        }
    }

    /// Sends the request to `program` and waits for the reply. Returns the result, and the program if it can take
    /// another task.
    pub(super) fn run(
        mut self,
        mut program: Program,
        stall: StallDetector,
    ) -> (Conclusion, Option<Program>) {
        let result = match self.request(&mut program, stall) {
            Ok(reply) => (Conclusion::Replied(reply), Some(program)),
            Err(problem) => (self.shut_down(program, problem), None),
        };

        self.decoder.log_rest(|rest| {
            if matches!(result.0, Conclusion::Replied(_)) {
                self.second_replies.scan(rest);
            }
            self.capture.stderr(rest);
        });
        result
    }

    /// Sends the request to `program`, and returns its reply. Replies are positional if they have no ID (`--lines`),
    /// which needs extra checks that a line really is the reply.
    fn request(&mut self, program: &mut Program, stall: StallDetector) -> Result<Reply, Problem> {
        if self.decoder.is_positional() && program.replies() == 0 {
            // Before the first request, check whether the program prints a line at startup. Once the request is
            // written, such a line could not be told from a reply with certainty.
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
            // Collect the stderr that was written just before the reply, since it belongs to this task.
            program.read_for(Duration::ZERO, self);
        }

        if !program.child().is_connected() || !self.unwritten.is_empty() {
            return Err(Problem::Disconnected);
        }
        // From here on, a cancellation of this task no longer kills the program.
        if !self.slot.control().try_finish_task() {
            return Err(Problem::Interrupted);
        }

        program.count_reply();
        self.decoder.take_reply().ok_or(Problem::Disconnected)
    }

    /// Writes the request and reads output until the reply has arrived. The timeout starts only once the command has
    /// read the request.
    fn await_reply(
        &mut self,
        program: &mut Program,
        mut stall: StallDetector,
    ) -> Result<(), Problem> {
        let mut deadlines = Deadlines::start(self.slot, program);
        loop {
            self.unwritten = program.child().write(self.unwritten);
            if !program.child().is_connected() {
                return Err(Problem::Disconnected);
            }

            let timers = [deadlines.next_check(), Some(stall.next_check())];
            let until = timers.into_iter().flatten().min();
            self.read_output(program, until);

            if self.decoder.has_reply() {
                return Ok(());
            }
            if let Err(reason) = self.check_output_size() {
                self.slot.control().signal(Signal::KILL);
                return Err(Problem::Failed(ExitStatus::Refused(reason)));
            }

            // Time in which the command was suspended counts towards no limit.
            let pause = deadlines.skip_suspension(self.slot);
            stall.postpone(pause);

            self.enforce(&mut deadlines, program)?;
            if self.slot.control().is_interrupted() {
                return Err(Problem::Interrupted);
            }

            self.check_for_stall(program, &mut stall)?;
        }
    }

    /// Signals the command and fails if it is too late in reading the request, or in replying to it.
    fn enforce(&self, deadlines: &mut Deadlines, program: &mut Program) -> Result<(), Problem> {
        let control = self.slot.control();
        if deadlines.awaits_read {
            // The timeout starts anew at each check, until the command has read the request.
            deadlines.reply = Deadline::for_task(self.slot.command().limits(), control);
            if !self.was_read(program) {
                return self.terminate_if_past(deadlines.read_by);
            }
            deadlines.awaits_read = false;
        }

        deadlines.reply.enforce(control);
        match deadlines.reply.timed_out() {
            Some(status) => Err(Problem::Failed(status)),
            None => Ok(()),
        }
    }

    /// Waits until `program` has output or accepts more of the request, or until `until`, and reads any output.
    fn read_output(&mut self, program: &mut Program, until: Option<Instant>) {
        let mut interest = PollFlags::IN;
        interest.set(PollFlags::OUT, !self.unwritten.is_empty());
        program.poll(interest, until, self);
    }

    /// Terminates the command and fails if `read_by`, its deadline for reading the request, has passed.
    fn terminate_if_past(&self, read_by: Option<Instant>) -> Result<(), Problem> {
        if read_by.is_some_and(|at| at <= Instant::now()) {
            self.slot.outbox().warn_always(STOPPED_READING.to_owned());
            self.slot.control().signal(Signal::TERM);
            return Err(Problem::StoppedReading);
        }
        Ok(())
    }

    /// Warns about a slow reply. Fails if the command has read the task, and waits for more input without replying.
    fn check_for_stall(
        &mut self,
        program: &mut Program,
        stall: &mut StallDetector,
    ) -> Result<(), Problem> {
        if stall.is_overdue() {
            // Print the buffered stderr at once, because it may explain why the reply is overdue. With several slots,
            // it would otherwise stay in the buffer until the task ends.
            self.capture.flush_stderr();
        }

        let has_skipped_reply = stall.warn_and_detect_skipped_reply(self.slot, program.child());
        if !has_skipped_reply {
            return Ok(());
        }

        // A process that has never replied may only be buffering its reply until its stdin is closed.
        if self.slot.is_draining() && program.replies() == 0 {
            return Err(Problem::Unflushed);
        }
        Err(Problem::Failed(ExitStatus::Refused(
            SKIPPED_REPLY.to_owned(),
        )))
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

    /// Gives a program that cannot continue the time to show what `problem` means, while its stdin is still open.
    fn observe_before_closing(&mut self, program: &mut Program, problem: &Problem) {
        let is_first_task = program.replies() == 0;

        if matches!(problem, Problem::Stray(_)) {
            // See whether the program crashes after its unexpected line. Keep its stdin open meanwhile, because even a
            // healthy program may fail at the end of its input.
            let delay = if is_first_task {
                FIRST_CRASH_DELAY
            } else {
                CRASH_DELAY
            };
            program.wait_until_idle(self);
            program.read_for(delay, self);
        }

        let may_resend = matches!(problem, Problem::Disconnected | Problem::StoppedReading);
        if may_resend && !is_first_task && !self.was_read(program) {
            // Wait for the program to exit before closing its stdin. It might still read the request, and the worker
            // can check whether it has done so only while the pipe is open.
            program.await_exit(self.slot, self);
        }
    }

    /// Ends a program that cannot continue, and decides what that means for the task.
    fn shut_down(&mut self, mut program: Program, problem: Problem) -> Conclusion {
        self.observe_before_closing(&mut program, &problem);
        let closed = self.close(program);

        match problem {
            Problem::Failed(status) => Conclusion::Failed(status),
            _ if self.slot.control().is_interrupted() => Conclusion::Failed(super::interrupted()),
            Problem::StoppedReading if !closed.has_read_request => Conclusion::Restarted,
            Problem::StoppedReading => refused(NO_REPLY),
            // An unexpected line violates the protocol, unless the program has crashed right after it.
            Problem::Stray(stray) if !closed.has_crashed => Conclusion::Stray(stray),
            Problem::Stray(_)
            | Problem::Disconnected
            | Problem::Unflushed
            | Problem::Interrupted => match self.take_last_reply(&closed) {
                Some(reply) => Conclusion::Replied(reply),
                None => self.conclude_without_reply(closed, &problem),
            },
        }
    }

    fn close(&mut self, mut program: Program) -> Closed {
        let earlier_replies = program.replies();
        let has_exited_by_itself = program.child().has_exited();
        let has_read_request = self.was_read(&mut program);
        let unread = self.unwritten.len() as u64 + program.child().unread_input();

        let exit = program.close(self.slot, self);
        Closed {
            has_crashed: has_exited_by_itself && exit.status != ExitStatus::Exit(0),
            exit,
            earlier_replies,
            has_read_request,
            unread,
        }
    }

    /// Returns the reply that the program wrote before it ended, if there is one and it can be trusted.
    fn take_last_reply(&mut self, closed: &Closed) -> Option<Reply> {
        let has_reply_ids = !self.decoder.is_positional();
        if has_reply_ids {
            return self.decoder.take_reply();
        }

        // Under `--lines`, the last line of a program that has failed is taken for a crash message, unless it starts
        // with the NAK byte, which marks a deliberate failure reply.
        let is_crash_message =
            closed.exit.status != ExitStatus::Exit(0) && !self.decoder.is_refusal();
        if is_crash_message || !closed.has_read_request {
            return None;
        }
        self.decoder.take_reply()
    }

    /// Decides what becomes of a task whose program has ended without replying.
    fn conclude_without_reply(&mut self, closed: Closed, problem: &Problem) -> Conclusion {
        let Exit { status, was_killed } = closed.exit;

        // A command that has never replied, and exits without reading anything, may be unable to run on this host.
        let has_read_nothing = closed.unread == self.request_size as u64;
        if has_read_nothing && !was_killed && !self.slot.command_has_replied() {
            self.capture.mark_unread();
        }

        // Resend only a task that the program has not read. A task that was read may have had effects, even if the
        // program then exited with status 0.
        if closed.earlier_replies > 0 && !closed.has_read_request {
            Conclusion::Resend(status)
        } else if matches!(problem, Problem::Unflushed) {
            refused(SKIPPED_REPLY)
        } else if was_killed {
            refused(CLOSED_PIPE)
        } else if status == ExitStatus::Exit(0) {
            refused(NO_REPLY)
        } else {
            Conclusion::Failed(status)
        }
    }
}

fn refused(reason: &str) -> Conclusion {
    Conclusion::Failed(ExitStatus::Refused(reason.to_owned()))
}
