//! Handles Ctrl+Z in a process whose children do not receive the terminal's signals, and must be suspended explicitly.
//!
//! Ctrl+Z suspends the process only if it would also suspend a process without a signal handler. So the process keeps
//! running if SIGTSTP is ignored, if no shell could continue it, or if SIGCONT has arrived in the meantime.

use crate::output::progress::{JobBar, is_in_background};
use crate::{Fault, Kind, is_ignored, lock, spawn};
use rustix::process::{Pid, WaitOptions, waitpid};
use signal_hook::consts::{SIGCONT, SIGSTOP, SIGTSTP};
use signal_hook::flag::register_usize;
use signal_hook::iterator::Signals;
use std::fs::File;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::{env, io};

/// A function that suspends the child processes, calls its argument to stop this process, and then continues the
/// children.
type Handler = Box<dyn Fn(&dyn Fn()) + Send>;

/// The function to call on Ctrl+Z. It is global because a signal handler cannot be removed: the first call of
/// [`on_suspend`] starts a thread, and later calls only replace this function.
static HANDLER: Mutex<Option<Handler>> = Mutex::new(None);

/// The values of a flag that records which signal arrived last: `STOPPING` for SIGTSTP, and `CONTINUED` for SIGCONT.
const STOPPING: usize = 1;
const CONTINUED: usize = 0;

/// Calls `handler` for each Ctrl+Z, and replaces any earlier handler.
///
/// The handler receives a function that hides `bar`, stops this process, and returns when the process is continued.
pub fn on_suspend(bar: &JobBar, handler: impl Fn(&dyn Fn()) + Send + 'static) -> Result<(), Fault> {
    let earlier_handler = lock(&HANDLER).replace(Box::new(handler));
    // Only the first call installs the signal handlers and starts the thread.
    if earlier_handler.is_some() || is_ignored(SIGTSTP) {
        return Ok(());
    }

    let latest_signal = Arc::new(AtomicUsize::new(CONTINUED));
    let bar = bar.clone();
    let install = || -> io::Result<_> {
        register_usize(SIGTSTP, Arc::clone(&latest_signal), STOPPING)?;
        register_usize(SIGCONT, Arc::clone(&latest_signal), CONTINUED)?;
        Signals::new([SIGTSTP])
    };
    let mut signals = install().map_err(|error| {
        let text = format!("cannot install the signal handlers: {error}");
        Fault::new(Kind::Other, text)
    })?;

    spawn("job control", move || {
        for _ in signals.forever() {
            handle_suspend(&latest_signal, &bar);
        }
    })
}

/// Calls the current handler for one SIGTSTP, unless the stop has been cancelled or nothing could continue this
/// process.
fn handle_suspend(latest_signal: &AtomicUsize, bar: &JobBar) {
    // A SIGCONT that arrives after the SIGTSTP cancels the stop, even while the handler is running.
    let is_stop_pending = || latest_signal.load(Ordering::SeqCst) == STOPPING;
    let stop_this_process = || {
        bar.hide(|| {
            if is_stop_pending() {
                let _ = signal_hook::low_level::raise(SIGSTOP);
            }
        });
    };

    if let Some(handler) = lock(&HANDLER).as_ref()
        && is_stop_pending()
        && may_stop()
    {
        handler(&stop_this_process);
    }
}

/// Returns the line with which this process says on stdout that it waits for tasks.
pub fn waiting_line() -> &'static str {
    // Ctrl+C does not reach a background job. Files and pipes always get the whole line, which scripts wait for.
    if is_in_background(io::stdout()) {
        " [*] Waiting for messages."
    } else {
        " [*] Waiting for messages. To exit press CTRL+C"
    }
}

/// Whether this process may suspend itself, which requires that another process can continue it.
///
/// If a worker runs this process as a task, without a terminal, the worker will continue it. In any other case, a child
/// process sends SIGTSTP to itself as a test. The kernel discards that signal if no shell could continue the process
/// group, so the answer is whether the child stops.
fn may_stop() -> bool {
    if env::var_os("WORKER_SLOT").is_some() && File::open("/dev/tty").is_err() {
        return true;
    }

    let Ok(mut probe) = Command::new("/bin/sh")
        .args(["-c", "kill -TSTP $$"])
        .spawn()
    else {
        return false;
    };

    let status = waitpid(Some(Pid::from_child(&probe)), WaitOptions::UNTRACED);
    let has_stopped = matches!(status, Ok(Some((_, status))) if status.stopped());
    if has_stopped {
        let _ = probe.kill().and_then(|()| probe.wait());
    }
    has_stopped
}
