//! Handles SIGINT, SIGTERM and SIGHUP, escalating with each repeated signal.

use crate::fault::{ExitCode, Fault, Kind};
use crate::threads::{InterruptHandle, WhenInterrupted, interrupt_handle, lock, no_thread};
use nix::sys::signal::SigSet;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::fs::File;
use std::io::{self, IsTerminal as _, Read as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

/// How a process reacts to repeated stop signals, such as Ctrl+C. Each field says at which signal, counted from 1, a
/// more drastic step is taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SignalEscalation {
    /// The number of stop signals after which all blocking calls are cancelled.
    cancel: u8,
    /// The number of stop signals after which the process exits unconditionally, in case something hangs.
    exit: u8,
}

impl SignalEscalation {
    /// The first signal cancels all blocking calls, and the second exits the process.
    pub const FIRST: Self = Self { cancel: 1, exit: 2 };
    /// The reaction to stop signals while many tasks are being sent: the first signal stops publishing, the second
    /// stops saving the unsent tasks to a file, and the third exits the process.
    pub const BULK: Self = Self { cancel: 1, exit: 3 };
    /// The reaction to stop signals for code that runs in the same process as a worker. The first signal cancels that
    /// code's blocking calls. A forced exit takes as many signals as in `WORKER`, so that the worker has time to stop
    /// its tasks.
    pub const BESIDE_WORKER: Self = Self {
        cancel: 1,
        ..Self::WORKER
    };
    /// For a worker: the first signal lets running tasks finish, the second terminates them, the third kills them, and
    /// the fourth exits the process.
    pub const WORKER: Self = Self { cancel: 2, exit: 4 };
}

/// Stop signals that arrive within this interval count as one signal, because some programs send duplicates: `timeout`
/// signals its child and then the whole process group. The interval is short enough that two presses of Ctrl+C still
/// count as two.
const DEBOUNCE_INTERVAL: Duration = Duration::from_millis(100);

/// The only signal handler of the process, which serves all callers of [`on_signal`].
static HANDLER: Mutex<Handler> = Mutex::new(Handler {
    subscribers: Vec::new(),
    count: 0,
    last_signal: None,
});

/// The number of the latest stop signal, or 0 if none has arrived.
static LATEST: LazyLock<Arc<AtomicUsize>> = LazyLock::new(Arc::default);

/// Returns the latest of the signals SIGHUP, SIGINT and SIGTERM that has arrived since the first call of [`on_signal`].
pub fn latest_signal() -> Option<i32> {
    let number = LATEST.load(Ordering::SeqCst);
    i32::try_from(number).ok().filter(|number| *number != 0)
}

/// Names the way in which this process is being stopped, for a message that says what a repetition does. A log does not
/// speak of Ctrl+C, because a scheduler or a CI system sends its signals without a keyboard.
pub fn stop_signal_name() -> &'static str {
    match latest_signal() {
        Some(SIGINT) | None if io::stderr().is_terminal() => "Ctrl+C",
        Some(SIGINT) => "SIGINT",
        Some(SIGHUP) => "SIGHUP",
        _ => "SIGTERM",
    }
}

/// Subscribes to the signals of this process, including those that it has received already. The first
/// call installs the handler.
///
/// `notify` runs for each signal and should only send on a channel. The returned receiver disconnects when the number
/// of signals reaches the point at which `escalation` cancels blocking calls. SIGHUP remains ignored if it was ignored
/// at startup, as under `nohup`.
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

    let mut handler = lock(&HANDLER);
    if handler.subscribers.is_empty() {
        install()?;
    }

    for count in 1..=handler.count {
        subscriber.handle_signal(count);
    }
    handler.subscribers.push(subscriber);

    Ok(when_interrupted)
}

/// Acts as if the process had received a stop signal, such as SIGINT. Does nothing if the process has already received
/// such a signal.
pub fn request_stop() {
    let mut handler = lock(&HANDLER);
    if handler.count == 0 {
        handler.handle_signal();
    }
}

/// Returns a flag that the next signal sets immediately, before the subscribers of [`on_signal`] are
/// notified. Call `on_signal` before this function.
pub fn signal_flag() -> Arc<AtomicBool> {
    let flag = Arc::default();
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        // Registering fails only for an invalid signal.
        let _ = signal_hook::flag::register(signal, Arc::clone(&flag));
    }
    flag
}

/// Keeps ignoring SIGHUP if it was ignored at startup, as under `nohup`. The `ctrlc` crate would handle SIGHUP
/// regardless, so this function blocks the signal in this thread and in the threads that it starts later. [`on_signal`]
/// does this too, so call this function directly only before starting a thread earlier than that.
pub fn keep_hangup_ignored() {
    if is_ignored(SIGHUP) {
        let _ = SigSet::from(nix::sys::signal::SIGHUP).thread_block();
    }
}

fn install() -> Result<(), Fault> {
    keep_hangup_ignored();

    let handle = || {
        await_signal_number();
        let mut handler = lock(&HANDLER);
        handler.handle_signal();
    };
    ctrlc::set_handler(handle).map_err(|error| {
        let text = match error {
            ctrlc::Error::System(cause) => no_thread(&cause).to_string(),
            other => format!("cannot install the signal handlers: {other}"),
        };
        Fault::new(Kind::Other, text)
    })?;

    // `ctrlc` does not say which signal has come.
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        let number = usize::try_from(signal).unwrap_or_default();
        // Registering fails only for an invalid signal.
        let _ = signal_hook::flag::register_usize(signal, Arc::clone(&LATEST), number);
    }
    Ok(())
}

/// Waits briefly for [`LATEST`], because the handler of a signal wakes `ctrlc`'s thread before it stores the number.
fn await_signal_number() {
    let deadline = Instant::now() + DEBOUNCE_INTERVAL;
    while latest_signal().is_none() && Instant::now() < deadline {
        std::thread::yield_now();
    }
}

/// Counts the stop signals, whatever their type, and passes each signal to the subscribers.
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
    /// Notifies the subscriber of a signal. After enough signals, also cancels its blocking calls or exits the process.
    /// `count` is the number of signals so far, including this signal.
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
    // Read `/proc/self/status` with a single `read` call, because each further call would cost as much as the first.
    let mut status = [0; 8192];
    let read = File::open("/proc/self/status").and_then(|mut file| file.read(&mut status));
    let status = String::from_utf8_lossy(&status[..read.unwrap_or_default()]);

    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (signal - 1)) != 0)
}
