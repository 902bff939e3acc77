//! Starts the process of an attempt, feeds it, and reads its output until it has ended.

use super::SHORT_READ_DELAY;
use super::leftovers::Leftovers;
use super::reading::{read_or_pause, read_output, read_pieces};
use crate::command::Paths;
use crate::forwarding::Capture;
use crate::process::child::{Child, Stdin};
use crate::process::deadline::Deadline;
use crate::process::stopped::StoppedProcesses;
use crate::slot::Slot;
use crate::{DeliveredTask, ExitStatus, remaining};
use rustix::event::PollFlags;
use rustix::process::Pid;
use std::io;
use std::time::{Duration, Instant};
use wq_template::Input;

/// The interval between attempts to buffer output while the disk is full.
const DISK_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What the process of an attempt needs.
pub(super) struct Process<'a, 'capture> {
    pub slot: &'a Slot,
    pub job: &'a DeliveredTask,
    pub paths: Paths<'a>,
    pub buffer: &'a mut [u8],
    pub capture: &'a mut Capture<'capture>,
    pub read_delay: Duration,
}

pub(super) struct ProcessEnd {
    pub pid: Pid,
    pub status: ExitStatus,
    pub stopped: Option<StoppedProcesses>,
    /// How many bytes were written to stdin, and how many of those the process has not read.
    pub written: u64,
    pub unread: u64,
}

impl Process<'_, '_> {
    /// Runs the command for `inputs`. If this system finds a group too long, runs its halves in turn until one fails, because
    /// the group's sender cannot know the limit and the environment here.
    pub(super) fn run_in_parts(&mut self, inputs: &[Input<'_>]) -> io::Result<ProcessEnd> {
        let may_split = inputs.len() > 1 && self.slot.command().may_split_groups();
        match self.run(inputs) {
            Err(error) if may_split && error.kind() == io::ErrorKind::ArgumentListTooLong => {}
            end => return end,
        }

        let (first, second) = inputs.split_at(inputs.len() / 2);
        let end = self.run_in_parts(first)?;
        if !self.is_success(&end.status) {
            return Ok(end);
        }
        self.run_in_parts(second)
    }

    fn is_success(&self, status: &ExitStatus) -> bool {
        *status == ExitStatus::Exit(0) || self.slot.command().is_ok_exit(status)
    }

    /// Starts the command for `inputs`, writes the task's body to its stdin, collects its output and reaps it.
    fn run(&mut self, inputs: &[Input<'_>]) -> io::Result<ProcessEnd> {
        let Self {
            slot,
            job,
            paths,
            read_delay,
            ..
        } = *self;
        let (buffer, capture) = (&mut *self.buffer, &mut *self.capture);
        let command = slot.command();
        let body = &job.task.body[..];

        // The worker retains the pipe's read end, so that it can count afterwards how much of the body was left unread.
        let stdin = if command.reads_body() && !body.is_empty() {
            Stdin::RetainedPipe
        } else {
            Stdin::File(command.dev_null())
        };
        let before_start = Instant::now();
        let mut child = slot.spawn(job, inputs, paths, stdin, capture.inherited_stdout())?;
        let started = Instant::now();

        let (written, mut deadline) =
            exchange_until_exit(slot, &mut child, body, buffer, capture, read_delay);
        let unread = child.unread_input();

        // A command that traps TERM may exit with 0 just before the same signal reaches the worker. A brief wait keeps such
        // an exit from counting as a success.
        slot.allow_stop_signal_to_arrive(&child, started.elapsed());
        let pid = child.pid();
        let timed_out = deadline.timed_out();
        if command.is_shell_line() {
            remaining::await_processes(slot, pid, || {
                read_or_pause(&mut child, buffer, capture);
                deadline.enforce(slot.control());
            });
        }

        let status = child.reap(slot.control());
        let mut status = timed_out.unwrap_or(status);

        let leftovers = Leftovers {
            slot,
            child,
            before_start,
            staged: paths.staged,
            buffer,
            capture,
        };
        let unfinished = leftovers.settle();
        if let Some(unfinished) = &unfinished
            && self.is_success(&status)
        {
            status = ExitStatus::Impossible(unfinished.reason.to_owned());
        }

        Ok(ProcessEnd {
            pid,
            status,
            stopped: unfinished.and_then(|unfinished| unfinished.processes),
            written,
            unread,
        })
    }
}

/// Decides when the output of a running command is read.
struct ReadSchedule {
    /// When to read next. `None` means as soon as there is output.
    postponed_until: Option<Instant>,
    has_warned_of_no_room: bool,
}

impl ReadSchedule {
    fn new(slot: &Slot, read_delay: Duration) -> Self {
        // With `--log-dir`, read without delay. A log file needs stdout and stderr in their original order, which only
        // immediate reads of both pipes preserve.
        let postponed_until = if slot.has_logs() {
            None
        } else {
            Some(Instant::now() + read_delay)
        };
        Self {
            postponed_until,
            has_warned_of_no_room: false,
        }
    }

    /// Reads the output of `child` if that is due. If it is due but not possible yet, postpones it.
    fn read_if_due(
        &mut self,
        slot: &Slot,
        child: &mut Child,
        buffer: &mut [u8],
        capture: &mut Capture<'_>,
        deadline: &mut Deadline,
    ) {
        let now = Instant::now();
        if self.postponed_until.is_some_and(|at| now < at) {
            return;
        }

        // The output must not overtake the line that announces the task's start.
        if slot.awaits_start_line() {
            self.postponed_until = Some(now + SHORT_READ_DELAY);
            return;
        }

        if let Err(reason) = capture.make_room() {
            if !self.has_warned_of_no_room {
                self.has_warned_of_no_room = true;
                slot.outbox()
                    .warn_always(reason + "; the command is blocked until there is room");
            }
            self.postponed_until = Some(now + DISK_RETRY_INTERVAL);
            return;
        }

        // Behind a slow reader, the command refills its pipe while each piece is written.
        let pid = child.pid();
        read_pieces(child, buffer, capture, || {
            deadline.enforce_if_running(pid, slot.control());
        });
        self.postponed_until = None;
    }
}

/// Writes `body` to the `child` and reads its output, until the child has exited. Returns how many bytes were written,
/// and the deadline that was enforced.
fn exchange_until_exit(
    slot: &Slot,
    child: &mut Child,
    body: &[u8],
    buffer: &mut [u8],
    capture: &mut Capture<'_>,
    read_delay: Duration,
) -> (u64, Deadline) {
    let mut deadline = Deadline::for_task(slot.command().limits(), slot.control());
    let mut reads = ReadSchedule::new(slot, read_delay);
    let mut unwritten = body;

    while !child.has_exited() {
        unwritten = child.write(unwritten);
        if unwritten.is_empty() {
            child.close_stdin();
        }

        reads.read_if_due(slot, child, buffer, capture, &mut deadline);
        deadline.enforce_if_running(child.pid(), slot.control());

        // Wait until the command exits or accepts input, or a timer is due. New output ends the wait too, unless
        // reading is postponed.
        let mut interest = PollFlags::OUT;
        interest.set(PollFlags::IN, reads.postponed_until.is_none());
        let next_timer = deadline
            .due()
            .into_iter()
            .chain(reads.postponed_until)
            .min();
        child.poll(interest, next_timer);
    }

    // If the line that announces the task's start is still not printed, the output must wait for it in the buffer.
    if slot.awaits_start_line() {
        capture.buffer_all();
    }
    // Under `--transfer`, the outcome may come only after the lines of the slot's next command.
    if slot.command().transfer().is_none() {
        capture.end_live_output();
    }

    // The command has exited, so all its own output is in the pipes. Read that without waiting for the end of the
    // pipes, which its background processes may keep open for long.
    read_output(child, buffer, capture);
    ((body.len() - unwritten.len()) as u64, deadline)
}
