//! Combines AMQP frames that are queued in quick succession into one write. The first frame may still be sent alone.
//!
//! amiquip passes each frame to its I/O thread separately. On a busy machine that thread wakes for
//! every frame and sends it alone. In bulk publishing this cost half a context switch per message,
//! and the broker spends up to 0.2 ms of CPU time per packet.

use std::sync::{Condvar, Mutex, PoisonError};
use std::time::Duration;
use wq_base::lock;

/// The longest time that the I/O thread delays a write to the socket so that more AMQP frames can join the write. This
/// is long enough for the publishing thread to queue dozens of messages, unless that thread is descheduled.
const MAX_DELAY: Duration = Duration::from_millis(1);

/// Lets the publishing thread briefly pause amiquip's I/O thread, so that several frames go out in one write.
#[derive(Debug, Default)]
pub(crate) struct Gate {
    state: Mutex<State>,
    opened: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_closed: bool,
    /// The number of calls of `close` so far. A change tells a waiting thread that the gate was opened and closed
    /// again.
    generation: u64,
}

impl Gate {
    /// Holds back writes until [`Gate::open`], or for at most [`MAX_DELAY`].
    pub(crate) fn close(&self) {
        let mut state = lock(&self.state);
        state.is_closed = true;
        state.generation += 1;
    }

    /// Lets the I/O thread continue to write.
    pub(crate) fn open(&self) {
        lock(&self.state).is_closed = false;
        self.opened.notify_one();
    }

    /// Blocks until the gate is open. If that takes longer than `MAX_DELAY`, opens the gate, which then stays open
    /// until the next [`Gate::close`].
    pub(crate) fn wait(&self) {
        let state = lock(&self.state);
        if !state.is_closed {
            return;
        }

        let generation = state.generation;
        let is_still_closed = |state: &State| state.is_closed && state.generation == generation;

        let waited = self
            .opened
            .wait_timeout_while(state, MAX_DELAY, |state| is_still_closed(state));
        let (mut state, _) = waited.unwrap_or_else(PoisonError::into_inner);

        if is_still_closed(&state) {
            state.is_closed = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};
    use std::thread;
    use std::time::Instant;

    #[test]
    fn writer_waits_for_the_end_of_a_burst() {
        let gate = Gate::default();
        let is_queued = AtomicBool::new(false);
        let deadline = Instant::now() + Duration::from_secs(60);
        // Retry, because a loaded machine may deschedule a thread for longer than `MAX_DELAY`.
        while Instant::now() < deadline {
            is_queued.store(false, Ordering::SeqCst);
            gate.close();
            let started = Instant::now();
            let (waited, saw_queued) = thread::scope(|scope| {
                let sender = scope.spawn(|| {
                    gate.wait();
                    (started.elapsed(), is_queued.load(Ordering::SeqCst))
                });
                thread::sleep(MAX_DELAY / 4);
                is_queued.store(true, Ordering::SeqCst);
                gate.open();
                sender.join().unwrap()
            });
            if waited < MAX_DELAY {
                assert!(saw_queued);
                return;
            }
        }
        panic!("the gate never opened in time");
    }

    #[test]
    fn gate_opens_explicitly_or_on_timeout() {
        let gate = Gate::default();
        gate.close();
        gate.open();
        assert!(!lock(&gate.state).is_closed);
        gate.close();
        let started = Instant::now();
        gate.wait();
        assert!(started.elapsed() >= MAX_DELAY);
        assert!(!lock(&gate.state).is_closed);
    }

    #[test]
    fn gate_stays_open_after_a_timeout() {
        let gate = Gate::default();
        gate.close();
        let started = Instant::now();
        gate.wait();
        assert!(started.elapsed() >= MAX_DELAY);
        assert!(!lock(&gate.state).is_closed);
    }
}
