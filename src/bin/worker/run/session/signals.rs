//! The signals of a run. The worker subscribes to them too, and decides what becomes of running tasks.

use crossbeam_channel::{Receiver, unbounded};
use work_queue::base::{
    Fault, SignalEscalation, WhenInterrupted, interrupt_handle, on_signal, spawn,
};

pub struct Signals {
    /// Disconnects at the first signal.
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

    /// Disconnects at the next signal.
    pub fn next(&self) -> Result<WhenInterrupted, Fault> {
        let (all, (handle, interrupt)) = (self.all.clone(), interrupt_handle());
        all.try_iter().for_each(drop);
        spawn("next signal", move || {
            let _ = all.recv();
            drop(handle);
        })?;
        Ok(interrupt)
    }
}
