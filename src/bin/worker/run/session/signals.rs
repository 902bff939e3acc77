//! The signals of a run. The worker subscribes to them too, and decides what becomes of running tasks.

use crossbeam_channel::{Receiver, unbounded};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use wq_base::{Fault, SignalEscalation, WhenInterrupted, interrupt_handle, on_signal, spawn};

pub struct Signals {
    /// A channel that disconnects at the first signal.
    pub first: WhenInterrupted,
    all: Receiver<()>,
    /// The signal number of the most recent SIGHUP, SIGINT or SIGTERM, or 0 if none has arrived.
    latest: Arc<AtomicUsize>,
}

impl Signals {
    pub fn install() -> Result<Self, Fault> {
        let (sender, all) = unbounded();
        let first = on_signal(SignalEscalation::BESIDE_WORKER, move || {
            let _ = sender.send(());
        })?;

        let latest = Arc::default();
        for signal in [SIGHUP, SIGINT, SIGTERM] {
            let number = usize::try_from(signal).unwrap_or_default();
            // Registering fails only for an invalid signal.
            let _ = signal_hook::flag::register_usize(signal, Arc::clone(&latest), number);
        }

        Ok(Self { first, all, latest })
    }

    /// Describes the latest signal as a reason why the job has stopped.
    pub fn reason(&self) -> Option<&'static str> {
        match i32::try_from(self.latest.load(Ordering::Relaxed)) {
            Ok(SIGHUP) => Some("its terminal was closed"),
            Ok(SIGINT) => Some("it was interrupted with Ctrl+C"),
            Ok(SIGTERM) => Some("it got the signal TERM"),
            _ => None,
        }
    }

    /// Returns a channel that disconnects at the next signal.
    pub fn next(&self) -> Result<WhenInterrupted, Fault> {
        let all = self.all.clone();
        all.try_iter().for_each(drop);

        let (handle, interrupt) = interrupt_handle();
        spawn("next signal", move || {
            let _ = all.recv();
            drop(handle);
        })?;
        Ok(interrupt)
    }
}
