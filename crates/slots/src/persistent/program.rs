//! One process of a persistent command, from its start to its exit.

use crate::ExitStatus;
use crate::process::activity::{Activity, IdleCalls, ProcessState};
use crate::process::child::{Child, PIPE_CAPACITY, SPAWN_TIME};
use crate::process::readiness::awaits_input;
use crate::slot::Slot;
use rustix::event::PollFlags;
use rustix::process::Signal;
use std::thread;
use std::time::{Duration, Instant};

/// The longest time that the worker waits, after a persistent command has replied, for the command to become idle (to
/// block on its input). After this time, the reply is accepted even though the command is still busy.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(1);

/// If a program stays blocked for this long in a system call that is not a known way to wait for input, it is assumed
/// to be waiting for input anyway.
const BLOCKED_TIMEOUT: Duration = Duration::from_millis(250);

/// After each reply of a persistent command, the worker waits for the command to become idle. If that wait times out
/// this many times in a row, the command is assumed to poll for input, and its later replies are accepted without
/// waiting.
const MAX_SETTLE_TIMEOUTS: u8 = 3;

/// How many times the slot's thread yields the CPU, before it resorts to sleeping, while it waits for a program to
/// become idle after a reply. Yielding helps because the reply often wakes the thread on the program's own CPU,
/// microseconds before the program would block.
const YIELDS: usize = 3;

/// The minimum sleep between two checks on whether a running program has become idle.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_micros(50);

/// A receiver of a program's output.
pub(super) trait Sink {
    fn stdout(&mut self, bytes: &[u8]);
    fn stderr(&mut self, bytes: &[u8]);
}

/// How a program ended after its stdin was closed.
pub(super) struct Exit {
    pub status: ExitStatus,
    /// Whether the program was killed because it was still running after `--kill-after`.
    pub was_killed: bool,
}

pub(super) struct Program {
    child: Child,
    activity: Activity,
    settle_timeouts: u8,
    /// Whether the program is known to have finished loading, because it was seen to wait for a task.
    pub is_loaded: bool,
    replies: u64,
    buffer: Vec<u8>,
}

impl Program {
    pub(super) fn new(child: Child, idle_calls: IdleCalls) -> Self {
        Self {
            child,
            activity: Activity::new(idle_calls),
            settle_timeouts: 0,
            is_loaded: false,
            replies: 0,
            buffer: vec![0; PIPE_CAPACITY],
        }
    }

    pub(super) fn child(&mut self) -> &mut Child {
        &mut self.child
    }

    /// Returns how many replies of this process were accepted.
    pub(super) fn replies(&self) -> u64 {
        self.replies
    }

    pub(super) fn count_reply(&mut self) {
        self.replies += 1;
    }

    pub(super) fn has_threads(&self) -> bool {
        self.activity.has_threads()
    }

    /// Waits until the program exits, one of its pipes is ready for `interest`, or the time `until`. Passes any output
    /// to `sink`.
    pub(super) fn poll(
        &mut self,
        interest: PollFlags,
        until: Option<Instant>,
        sink: &mut impl Sink,
    ) {
        let readable = self.child.poll(interest, until);
        if readable.stdout {
            self.child
                .read_stdout(&mut self.buffer, |bytes| sink.stdout(bytes));
        }
        if readable.stderr {
            self.child
                .read_stderr(&mut self.buffer, |bytes| sink.stderr(bytes));
        }
    }

    /// Collects output for `duration` or until the program exits. Reads at least once.
    pub(super) fn read_for(&mut self, duration: Duration, sink: &mut impl Sink) {
        let until = Instant::now() + duration;
        loop {
            self.poll(PollFlags::IN, Some(until), sink);
            if self.child.has_exited() || Instant::now() >= until {
                return;
            }
        }
    }

    /// After the program has written a line that looks like a reply, collects its output until it waits for its next
    /// task or exits.
    ///
    /// This shows whether the line was a real reply: after a crash message or a log line, a program exits or prints
    /// more before it waits.
    pub(super) fn settle(&mut self, sink: &mut impl Sink) {
        if self.settle_timeouts < MAX_SETTLE_TIMEOUTS {
            match self.wait_until_idle(sink) {
                ProcessState::Idle => self.settle_timeouts = 0,
                ProcessState::Running => self.settle_timeouts += 1,
                ProcessState::Blocked(call) => self.activity.learn_idle_call(call),
            }
        }
        self.read_for(Duration::ZERO, sink);
    }

    /// Collects output until the program waits for input or exits, and then returns `ProcessState::Idle`. If a
    /// timeout expires first, returns the state that the program is in.
    pub(super) fn wait_until_idle(&mut self, sink: &mut impl Sink) -> ProcessState {
        self.wait_until(|state| state == ProcessState::Idle, sink)
    }

    /// Collects output until the program has finished starting, which is assumed once it blocks in a read. The read may
    /// be on any descriptor, because a program that reopens stdin under another number would otherwise be delayed at
    /// every start.
    pub(super) fn wait_until_loaded(&mut self, sink: &mut impl Sink) {
        if self.is_loaded {
            return;
        }

        let pid = self.child.pid();
        let stdin = self.child.stdin_inode();
        // Under a wrapper such as `timeout`, the first process never reads stdin, so check whether a descendant does.
        let is_wrapped = |state| {
            state != ProcessState::Running && stdin.is_some_and(|inode| awaits_input(pid, inode))
        };
        self.wait_until(
            |state| state == ProcessState::Idle || state.is_reading() || is_wrapped(state),
            sink,
        );
    }

    /// Samples the state of the process, and returns:
    ///
    /// - `Idle` once `is_ready` accepts the state, or the process exits;
    /// - `Blocked` if the process stays in one system call for [`BLOCKED_TIMEOUT`];
    /// - `Running` if neither happens within [`SETTLE_TIMEOUT`].
    fn wait_until(
        &mut self,
        is_ready: impl Fn(ProcessState) -> bool,
        sink: &mut impl Sink,
    ) -> ProcessState {
        // The process is usually ready almost at once, so first sample it without sleeping.
        for _ in 0..YIELDS {
            if is_ready(self.sample()) {
                return ProcessState::Idle;
            }
            thread::yield_now();
        }

        // The process is not ready yet, so sample it at growing intervals, and read its output in between.
        let started = Instant::now();
        let mut previous = ProcessState::Running;
        let mut changed_at = started;
        while started.elapsed() < SETTLE_TIMEOUT {
            let state = self.sample();
            if is_ready(state) || self.child.has_exited() {
                return ProcessState::Idle;
            }

            let is_blocked = matches!(state, ProcessState::Blocked(_));
            if state != previous {
                previous = state;
                changed_at = Instant::now();
            } else if is_blocked && changed_at.elapsed() >= BLOCKED_TIMEOUT {
                return state;
            }

            self.read_for(MIN_SAMPLE_INTERVAL.max(started.elapsed() / 8), sink);
        }
        ProcessState::Running
    }

    fn sample(&mut self) -> ProcessState {
        if self.replies == 0 {
            // Until the first reply, find the command's processes anew each time, because a wrapper may still start or
            // replace them.
            self.activity.attach(self.child.pid());
        }
        self.activity.sample()
    }

    /// Closes stdin, collects output until the program exits or `--kill-after` expires, and reaps it.
    pub(super) fn close(mut self, slot: &Slot, sink: &mut impl Sink) -> Exit {
        self.child.close_stdin();
        let was_killed = self.await_exit(slot, sink);
        let status = self.child.reap(slot.control());

        // Wait twice, for stdout and for stderr, because one wait may return as soon as either pipe is closed.
        for _ in 0..2 {
            if self.child.has_open_output() {
                self.child.await_late_output(SPAWN_TIME);
            }
        }
        self.child.close();

        Exit { status, was_killed }
    }

    /// Collects output until the program exits, and kills it if that takes longer than `--kill-after`. Returns whether
    /// it was killed.
    pub(super) fn await_exit(&mut self, slot: &Slot, sink: &mut impl Sink) -> bool {
        let kill_after = slot.command().kill_after();
        self.read_for(kill_after, sink);

        let was_killed = !self.child.has_exited();
        if was_killed {
            slot.control().signal(Signal::KILL);
        }
        while !self.child.has_exited() {
            self.poll(PollFlags::IN, None, sink);
        }
        was_killed
    }
}
