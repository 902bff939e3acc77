//! Tells a stop signal that was sent to all processes from one that only the worker has got.
//!
//! A scheduler at its time limit, or a machine that shuts down, signals the commands too. Their handlers may exit
//! with 0 although their work is cut short. The watchdog has a session of its own, like each command, so it gets the
//! signal only in that case.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::os::fd::OwnedFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::thread;
use std::time::{Duration, Instant};
use work_queue::base::signal_flag;

/// How much later than another process the worker or its watchdog may receive a stop signal that was sent to all.
pub const STOP_SIGNAL_LAG: Duration = Duration::from_millis(200);

const POLL_INTERVAL: Duration = Duration::from_millis(5);

pub struct Witness {
    /// Becomes readable when the watchdog gets a stop signal, or dies of one while it starts.
    watchdog: OwnedFd,
    is_worker_signalled: Arc<AtomicBool>,
    /// When the first of the two processes was seen to be signalled.
    first_sign: OnceLock<Instant>,
}

impl Witness {
    /// `watchdog` is the read end of the watchdog's stderr.
    pub(super) fn new(watchdog: OwnedFd) -> Self {
        Self {
            watchdog,
            is_worker_signalled: signal_flag(),
            first_sign: OnceLock::new(),
        }
    }

    /// Whether both the worker and its watchdog have got a stop signal. Just after the signal has reached one of
    /// them, this waits a moment for it to reach the other.
    pub fn has_seen_signal_to_all(&self) -> bool {
        loop {
            let is_worker_signalled = self.is_worker_signalled.load(Ordering::SeqCst);
            if is_worker_signalled == self.is_watchdog_signalled() {
                return is_worker_signalled;
            }
            if self.first_sign.get_or_init(Instant::now).elapsed() >= STOP_SIGNAL_LAG {
                return false;
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn is_watchdog_signalled(&self) -> bool {
        let mut fds = [PollFd::new(&self.watchdog, PollFlags::IN)];
        poll(&mut fds, Some(&Timespec::default())) == Ok(1)
    }
}
