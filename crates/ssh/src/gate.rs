//! A counting semaphore that limits how many ssh sessions log in or upload at once.

use crate::protocol::PING_INTERVAL;
use crossbeam_channel::{Receiver, Sender, bounded};

#[derive(Clone)]
pub(super) struct Gate {
    enter: Sender<()>,
    leave: Receiver<()>,
}

/// A permit from a `Gate`. Dropping the permit frees its place for another session.
pub(super) struct Pass(Receiver<()>);

impl Gate {
    pub(crate) fn new(places: usize) -> Self {
        let (enter, leave) = bounded(places);
        Self { enter, leave }
    }

    /// Waits for a free place, and calls `on_wait` after each `PING_INTERVAL` of waiting.
    pub(crate) fn enter(&self, on_wait: impl Fn()) -> Pass {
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
