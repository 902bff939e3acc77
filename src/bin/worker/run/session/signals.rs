//! The signals of a run. The worker subscribes to them too, and decides what becomes of running tasks.

use crossbeam_channel::{Receiver, unbounded};
use signal_hook::consts::{SIGHUP, SIGINT};
use std::io::{self, IsTerminal as _};
use wq_base::{
    Fault, SignalEscalation, WhenInterrupted, interrupt_handle, latest_signal, on_signal, spawn,
};

pub struct Signals {
    /// A channel that disconnects at the first signal.
    pub first: WhenInterrupted,
    all: Receiver<()>,
}

impl Signals {
    pub fn install() -> Result<Self, Fault> {
        let (sender, all) = unbounded();
        let first = on_signal(SignalEscalation::BESIDE_WORKER, move || {
            let _ = sender.send(());
        })?;

        Ok(Self { first, all })
    }

    /// Describes the latest signal as a reason why the job has stopped.
    pub fn reason() -> Option<&'static str> {
        Some(match latest_signal()? {
            SIGHUP => "its terminal was closed",
            SIGINT if io::stderr().is_terminal() => "it was interrupted with Ctrl+C",
            SIGINT => "it got the signal INT",
            _ => "it got the signal TERM",
        })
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
