//! Notices a persistent command that does not read its task or does not reply.

use crate::process::child::Child;
use crate::process::input_wait::InputWait;
use crate::slot::Slot;
use std::time::{Duration, Instant};

/// The minimum interval between checks on a command that has not replied yet. The interval grows with the age of the
/// task once the command has replied to another task.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// How long a command that has never replied may take to read a task, or to reply, without a warning.
const WARN_AFTER: Duration = Duration::from_secs(8);

/// Once a command has replied to earlier tasks, a slow task causes a warning only if it takes this many times as long
/// as the slowest of them, and at least `WARN_AFTER`.
const SLOWNESS_FACTOR: u32 = 100;

const NOT_READING: &str = "COMMAND has not read its first task after 8s. Unless it is still loading, check \
    that it reads tasks from stdin; --timeout starts only when COMMAND has read the task";

const NOT_REPLYING: &str = "COMMAND has read its first task but has not replied. Unless it is still \
    working, it has skipped the reply or buffers it. Flush each reply: print(…, flush=True) or python3 -u, \
    fflush() in awk, jq -c --unbuffered, stdbuf -oL COMMAND; mawk, Debian's awk, also needs -W interactive. \
    With --json-lines, a reply needs a line of its own, `id`, and `output` or `error`";

const UNUSUALLY_SLOW: &str = "COMMAND takes far longer for this task than for any earlier task; if it has skipped the \
    reply, the worker waits for ever unless --timeout is given";

/// Detects a persistent command that does not read one request, or does not reply to it.
pub(super) struct StallDetector {
    /// When the request was sent, or was last seen unread.
    waiting_since: Instant,
    sent_at: Instant,
    next_check: Instant,
    slowest_reply: Duration,
    input_wait: Option<InputWait>,
}

impl StallDetector {
    pub(super) fn new(slowest_reply: Duration) -> Self {
        let now = Instant::now();
        Self {
            waiting_since: now,
            sent_at: now,
            next_check: now + MIN_CHECK_INTERVAL,
            slowest_reply,
            input_wait: None,
        }
    }

    /// Excludes `pause`, a time for which the command was suspended, from the age of the request.
    pub(super) fn postpone(&mut self, pause: Duration) {
        self.waiting_since += pause;
        self.sent_at += pause;
    }

    pub(super) fn next_check(&self) -> Instant {
        self.next_check
    }

    /// Whether the reply is overdue, judged by the duration of earlier tasks.
    pub(super) fn is_overdue(&self) -> bool {
        self.sent_at.elapsed() >= self.stall_timeout()
    }

    fn stall_timeout(&self) -> Duration {
        WARN_AFTER.max(self.slowest_reply * SLOWNESS_FACTOR)
    }

    /// Warns if the command is slow to read its task or to reply. Returns whether the command has skipped its reply: it
    /// has read the task, and now waits for more input.
    pub(super) fn warn_and_detect_skipped_reply(&mut self, slot: &Slot, child: &Child) -> bool {
        let now = Instant::now();
        if now < self.next_check {
            return false;
        }
        self.schedule_next_check(slot, now);

        if child.unread_input() > 0 {
            self.waiting_since = now;
            if now - self.sent_at >= WARN_AFTER && !slot.command_has_replied() {
                slot.warn_once(NOT_READING);
            }
            return false;
        }

        let waited = now - self.waiting_since;
        let has_never_replied = !slot.command_has_replied();
        if has_never_replied && waited >= WARN_AFTER {
            slot.warn_once(NOT_REPLYING);
        }

        // A command that has never replied may merely buffer its output. Failing its task would then fail every task in
        // the queue in turn, so that is done only once the worker is stopping.
        if has_never_replied && !slot.is_draining() {
            return false;
        }

        self.warn_if_unusually_slow(slot, waited);
        self.detect_wait_for_input(child)
    }

    /// Warns about a task that is far slower than the earlier ones, if no `--timeout` would ever end it.
    fn warn_if_unusually_slow(&self, slot: &Slot, waited: Duration) {
        let has_earlier_replies = !self.slowest_reply.is_zero();
        let is_unusually_slow = has_earlier_replies && waited >= self.stall_timeout();
        if is_unusually_slow && slot.command().limits().timeout.is_none() {
            slot.warn_once(UNUSUALLY_SLOW);
        }
    }

    fn schedule_next_check(&mut self, slot: &Slot, now: Instant) {
        self.next_check = now + MIN_CHECK_INTERVAL;

        // Checks become rarer with time only for a command that has replied before. Any other command may buffer its
        // replies, and would delay a stop unless it is checked often.
        if slot.command_has_replied() {
            self.next_check = self.next_check.max(now + (now - self.sent_at) / 16);
        }
    }

    /// Takes a snapshot of the command's processes. Returns whether this snapshot and the previous one both find the
    /// command blocked on stdin, with no activity in between.
    fn detect_wait_for_input(&mut self, child: &Child) -> bool {
        let previous = self.input_wait.take();
        self.input_wait = child
            .stdin_inode()
            .and_then(|inode| InputWait::observe(child.pid(), inode));
        previous.is_some() && previous == self.input_wait
    }
}
