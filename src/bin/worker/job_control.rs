//! Handles Ctrl+Z in a process whose children the terminal does not reach.

use signal_hook::consts::{SIGSTOP, SIGTSTP};
use signal_hook::iterator::Signals;
use std::sync::{Mutex, PoisonError};
use work_queue::base::{Fault, Kind, spawn};

type Handler = Box<dyn Fn() + Send>;

/// A signal's handler cannot be removed, so one thread serves all calls of [`on_suspend`].
static HANDLER: Mutex<Option<Handler>> = Mutex::new(None);

/// Calls `handler` for each SIGTSTP, instead of any earlier one. It must lead to [`stop_process`].
pub fn on_suspend(handler: impl Fn() + Send + 'static) -> Result<(), Fault> {
    let current = || HANDLER.lock().unwrap_or_else(PoisonError::into_inner);
    if current().replace(Box::new(handler)).is_some() {
        return Ok(());
    }
    let mut signals = Signals::new([SIGTSTP]).map_err(|error| {
        let text = format!("cannot install the signal handlers: {error}");
        Fault::new(Kind::Other, text)
    })?;
    spawn("job control", move || {
        for _ in signals.forever() {
            if let Some(handler) = &*current() {
                handler();
            }
        }
    })
}

/// Stops this process, and returns when it is continued.
pub fn stop_process() {
    let _ = signal_hook::low_level::raise(SIGSTOP);
}
