//! Distinguishes a stop signal that was sent to all processes from a stop signal that only the worker received.
//!
//! A machine that shuts down signals the commands too, and so does Slurm if it has `SignalChildrenProcesses=yes`. The
//! commands' handlers may exit with 0 although their work is cut short. The watchdog (the worker's helper process) has
//! a Unix session of its own, like each command, so it receives a stop signal only if the signal was sent to all
//! processes.

use nix::sys::signal::SigSet;
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use rustix::process::{Pid, Signal};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use wq_base::signal_flag;
use wq_base::system::process_stat;

/// The maximum delay that is assumed between two processes receiving a stop signal that was sent to all processes.
pub(crate) const STOP_SIGNAL_LAG: Duration = Duration::from_millis(200);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// After a command with a TERM handler has exited, the worker waits briefly for a stop signal, because a batch
/// scheduler may signal the command a moment before the worker. The length of the wait is the command's run time
/// divided by this number. A wait shorter than [`MIN_WAIT`] is skipped.
const WAIT_DIVISOR: u32 = 20;
const MIN_WAIT: Duration = Duration::from_millis(2);
const MAX_WAIT: Duration = Duration::from_millis(100);

/// The minimum and the maximum interval between two checks on whether a running command has a handler for TERM. The
/// interval grows with the command's run time.
const MIN_CHECK_INTERVAL: Duration = Duration::from_millis(20);
const MAX_CHECK_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Witness {
    /// A pipe from the watchdog, the worker's helper process. It becomes readable when the watchdog gets a stop signal,
    /// or dies of such a signal while starting.
    watchdog: OwnedFd,
    is_worker_signalled: Arc<AtomicBool>,
    /// When it was first noticed that a stop signal had reached either the worker or its watchdog process, but not
    /// both.
    first_sign: OnceLock<Instant>,
}

impl Witness {
    /// Creates the detector of stop signals. `watchdog` is the read end of the watchdog process's stderr.
    pub(super) fn new(watchdog: OwnedFd) -> Self {
        Self {
            watchdog,
            is_worker_signalled: signal_flag(),
            first_sign: OnceLock::new(),
        }
    }

    /// Whether a stop signal was sent to all processes, and not just to the worker. That is assumed if both the worker
    /// and its helper process (the watchdog) have received one. If only one of the two has just been signalled, this
    /// function waits a moment for the other.
    pub(crate) fn has_seen_signal_to_all(&self) -> bool {
        loop {
            let is_watchdog_signalled = self.catch_up();
            let is_worker_signalled = self.is_worker_signalled.load(Ordering::SeqCst);
            if is_worker_signalled == is_watchdog_signalled {
                return is_worker_signalled;
            }

            if self.first_sign.get_or_init(Instant::now).elapsed() >= STOP_SIGNAL_LAG {
                return false;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Waits briefly for a stop signal to reach the worker's helper process (the watchdog), which would show that
    /// `command` has exited because all processes were signalled. The command has run for `elapsed`, and must not be
    /// reaped yet. If the command never had a handler for TERM, there is no wait, because its exit status would show
    /// the signal.
    pub(crate) fn await_signal_after(&self, command: &TermHandlerWatch, elapsed: Duration) {
        let wait = (elapsed / WAIT_DIVISOR).min(MAX_WAIT);
        if wait >= MIN_WAIT && command.has_had_handler() {
            self.is_watchdog_signalled(wait);
        }
    }

    /// Makes this thread run the handlers of any pending signals, and returns whether the watchdog has received a stop
    /// signal. On a busy machine, the thread that the kernel has chosen for a signal may still be waiting for a CPU
    /// when the same signal has already made a command exit.
    ///
    /// A thread that unblocks a pending signal receives it at once. `ppoll` blocks the signals, polls and unblocks them
    /// in one system call, which matters because a persistent command may need only microseconds per task.
    #[cfg(target_os = "linux")]
    fn catch_up(&self) -> bool {
        use nix::poll::{PollFd, PollFlags, ppoll};
        use std::os::fd::AsFd as _;

        let mut fds = [PollFd::new(self.watchdog.as_fd(), PollFlags::POLLIN)];
        ppoll(&mut fds, Some(Duration::ZERO.into()), Some(SigSet::all())) == Ok(1)
    }

    #[cfg(not(target_os = "linux"))]
    fn catch_up(&self) -> bool {
        if let Ok(mask) = SigSet::all().thread_swap_mask(nix::sys::signal::SigmaskHow::SIG_BLOCK) {
            let _ = mask.thread_set_mask();
        }
        self.is_watchdog_signalled(Duration::ZERO)
    }

    /// Whether the watchdog has received a stop signal. Waits for up to `limit` for that to happen.
    fn is_watchdog_signalled(&self, limit: Duration) -> bool {
        let deadline = Instant::now() + limit;
        let mut fds = [PollFd::new(&self.watchdog, PollFlags::IN)];
        loop {
            let rest = deadline.saturating_duration_since(Instant::now());
            match poll(
                &mut fds,
                Some(&Timespec::try_from(rest).unwrap_or_default()),
            ) {
                Err(Errno::INTR) => {}
                polled => return polled == Ok(1),
            }
        }
    }
}

/// Remembers whether a running command has had a handler for TERM. A check after its exit is not enough, because Python
/// and Perl remove their handlers while they exit.
pub(crate) struct TermHandlerWatch {
    command: Pid,
    started: Instant,
    next_check: Instant,
    has_seen_handler: bool,
}

impl TermHandlerWatch {
    pub(crate) fn new(command: Pid) -> Self {
        let started = Instant::now();
        Self {
            command,
            started,
            next_check: started + MIN_CHECK_INTERVAL,
            has_seen_handler: false,
        }
    }

    /// Looks for a handler if a check is due. Returns when to call again, or `None` once a handler has been seen.
    pub(crate) fn check(&mut self) -> Option<Instant> {
        let now = Instant::now();
        if !self.has_seen_handler && now >= self.next_check {
            self.has_seen_handler = handles_term(self.command);
            let interval = (now - self.started) / 4;
            self.next_check = now + interval.clamp(MIN_CHECK_INTERVAL, MAX_CHECK_INTERVAL);
        }

        if self.has_seen_handler {
            None
        } else {
            Some(self.next_check)
        }
    }

    /// Whether the command has a handler now, or had a handler at an earlier check. The command must not be reaped yet.
    fn has_had_handler(&self) -> bool {
        self.has_seen_handler || handles_term(self.command)
    }
}

/// Whether `process` has a handler for TERM. Always false on systems other than Linux, which do not show that.
fn handles_term(process: Pid) -> bool {
    let term = 1 << (Signal::TERM.as_raw() - 1);
    process_stat(process).is_some_and(|stat| stat.sigcatch & term != 0)
}
