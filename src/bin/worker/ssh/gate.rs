//! Limits how many sessions do something at once.

use super::protocol::PING_INTERVAL;
use crossbeam_channel::{Receiver, Sender, bounded};

#[derive(Clone)]
pub(super) struct Gate {
    enter: Sender<()>,
    leave: Receiver<()>,
}

/// A place behind a gate, until it is dropped.
pub(super) struct Pass(Receiver<()>);

impl Gate {
    pub fn new(places: usize) -> Self {
        let (enter, leave) = bounded(places);
        Self { enter, leave }
    }

    /// Waits for a place, and meanwhile calls `on_wait` as often as a host pings.
    pub fn enter(&self, on_wait: impl Fn()) -> Pass {
        while self.enter.send_timeout((), PING_INTERVAL).is_err() {
            on_wait();
        }
        Pass(self.leave.clone())
    }
}

impl Drop for Pass {
    fn drop(&mut self) {
        let _ = self.0.try_recv();
    }
}
