//! Handles SIGINT, SIGTERM and SIGHUP, escalating with each repeated signal.

use super::fault::{ExitCode, Fault, Kind};
use super::threads::{InterruptHandle, WhenInterrupted, interrupt_handle};
use nix::sys::signal::SigSet;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::fs::File;
use std::io::Read as _;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The signal counts, starting at 1, at which a shutdown escalates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignalEscalation {
    /// The count at which all blocking calls are cancelled.
    cancel: u8,
    /// The count at which the process exits unconditionally, in case something hangs.
    exit: u8,
}

impl SignalEscalation {
    /// The first signal cancels everything.
    pub const FIRST: Self = Self { cancel: 1, exit: 2 };
    /// The first signal stops publishing; the second stops saving the unsent tasks.
    pub const BULK: Self = Self { cancel: 1, exit: 3 };
    /// The first signal cancels, but a worker in the same process decides when to exit.
    pub const BESIDE_WORKER: Self = Self {
        cancel: 1,
        ..Self::WORKER
    };
    /// The first signal lets running tasks finish, the second terminates them, the third kills
    /// them.
    pub const WORKER: Self = Self { cancel: 2, exit: 4 };
}

/// Signals within this interval count as one. `timeout`, for example, signals its child and then
/// the whole process group. Two presses of Ctrl+C are further apart.
const DEBOUNCE_INTERVAL: Duration = Duration::from_millis(100);

/// The process has one handler, which serves all calls of [`on_signal`].
static HANDLER: Mutex<Handler> = Mutex::new(Handler {
    subscribers: Vec::new(),
    count: 0,
    last_signal: None,
});

/// Subscribes to the signals of this process, including those that it has received already. The first
/// call installs the handler.
///
/// `notify` runs for each signal and should only send on a channel. The returned receiver disconnects
/// at the signal that cancels blocking calls. SIGHUP remains ignored if it was ignored at startup, as
/// under `nohup`.
pub fn on_signal(
    escalation: SignalEscalation,
    notify: impl Fn() + Send + 'static,
) -> Result<WhenInterrupted, Fault> {
    let (interrupt_handle, when_interrupted) = interrupt_handle();
    let mut subscriber = Subscriber {
        escalation,
        notify: Box::new(notify),
        interrupt_handle: Some(interrupt_handle),
    };
    let mut handler = HANDLER.lock().unwrap_or_else(PoisonError::into_inner);
    if handler.subscribers.is_empty() {
        install()?;
    }
    (1..=handler.count).for_each(|count| subscriber.handle_signal(count));
    handler.subscribers.push(subscriber);
    Ok(when_interrupted)
}

/// Acts like the first signal, unless there has been one.
pub fn request_stop() {
    let mut handler = HANDLER.lock().unwrap_or_else(PoisonError::into_inner);
    if handler.count == 0 {
        handler.handle_signal();
    }
}

/// A flag that the next signal sets at once, before the subscribers of [`on_signal`] learn of it. Call
/// that function first.
pub fn signal_flag() -> Arc<AtomicBool> {
    let flag = Arc::default();
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        // Registering fails only for an invalid signal.
        let _ = signal_hook::flag::register(signal, Arc::clone(&flag));
    }
    flag
}

/// Blocks an ignored SIGHUP in this thread and in those that it starts, because `ctrlc` handles it in any
/// case. Call this before starting a thread that precedes [`on_signal`].
pub fn keep_hangup_ignored() {
    if is_ignored(SIGHUP) {
        let _ = SigSet::from(nix::sys::signal::SIGHUP).thread_block();
    }
}

fn install() -> Result<(), Fault> {
    keep_hangup_ignored();
    let handle = || {
        let mut handler = HANDLER.lock().unwrap_or_else(PoisonError::into_inner);
        handler.handle_signal();
    };
    ctrlc::set_handler(handle).map_err(|error| {
        let text = format!("cannot install the signal handlers: {error}");
        Fault::new(Kind::Other, text)
    })
}

/// Counts signals of any type.
struct Handler {
    subscribers: Vec<Subscriber>,
    count: u8,
    last_signal: Option<Instant>,
}

impl Handler {
    fn handle_signal(&mut self) {
        let now = Instant::now();
        let last_signal = self.last_signal.replace(now);
        if last_signal.is_some_and(|last_signal| now < last_signal + DEBOUNCE_INTERVAL) {
            return;
        }
        self.count = self.count.saturating_add(1);
        for subscriber in &mut self.subscribers {
            subscriber.handle_signal(self.count);
        }
    }
}

struct Subscriber {
    escalation: SignalEscalation,
    notify: Box<dyn Fn() + Send>,
    interrupt_handle: Option<InterruptHandle>,
}

impl Subscriber {
    /// Handles the signal with this number, counted from 1.
    fn handle_signal(&mut self, count: u8) {
        (self.notify)();
        if count >= self.escalation.cancel {
            drop(self.interrupt_handle.take());
        }
        if count >= self.escalation.exit {
            std::process::exit(i32::from(ExitCode::INTERRUPTED.0));
        }
    }
}

/// Whether the process was started with `signal` ignored. Always `false` without Linux's `/proc`.
pub fn is_ignored(signal: i32) -> bool {
    // Use a single read, because each read of this file is equally expensive.
    let mut status = [0; 8192];
    let read = File::open("/proc/self/status").and_then(|mut file| file.read(&mut status));
    let status = String::from_utf8_lossy(&status[..read.unwrap_or_default()]);
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal - 1)) != 0)
}
