//! Suspends the commands of all slots. A worker that `worker -S` has started over ssh does so when it loses contact
//! with that `worker -S`.

use rustix::process::Signal;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use wq_base::lock;

pub struct Suspension {
    /// Signals the commands of all slots.
    signal: Box<dyn Fn(Signal) + Send + Sync>,
    state: Mutex<State>,
    resumed: Condvar,
}

#[derive(Default)]
struct State {
    since: Option<Instant>,
    /// The total time for which the commands were suspended, not counting a suspension that is still active.
    total: Duration,
    /// Whether `suspend` was called, and [`Suspension::resume`] has not been called since.
    is_requested: bool,
    /// Whether `hold` has extended the active suspension until [`Suspension::release`] is called.
    is_held: bool,
}

impl Suspension {
    pub(crate) fn new(signal: impl Fn(Signal) + Send + Sync + 'static) -> Self {
        Self {
            signal: Box::new(signal),
            state: Mutex::default(),
            resumed: Condvar::new(),
        }
    }

    /// Suspends the running commands, and any command that starts before [`Self::resume`] is called.
    pub fn suspend(&self) {
        let mut state = lock(&self.state);
        state.since.get_or_insert_with(Instant::now);
        state.is_requested = true;
        drop(state);

        (self.signal)(Signal::STOP);
    }

    pub fn resume(&self) {
        let mut state = lock(&self.state);
        state.is_requested = false;
        self.end_if_due(state);
    }

    /// If the commands are suspended, keeps them suspended until [`Self::release`] is called, even if `resume` comes
    /// first.
    pub fn hold(&self) {
        let mut state = lock(&self.state);
        state.is_held = state.since.is_some();
    }

    pub fn release(&self) {
        let mut state = lock(&self.state);
        state.is_held = false;
        self.end_if_due(state);
    }

    pub fn is_held(&self) -> bool {
        lock(&self.state).is_held
    }

    fn end_if_due(&self, mut state: MutexGuard<State>) {
        if state.is_requested || state.is_held {
            return;
        }
        let Some(since) = state.since.take() else {
            return;
        };
        state.total += since.elapsed();
        drop(state);

        (self.signal)(Signal::CONT);
        self.resumed.notify_all();
    }

    pub fn is_active(&self) -> bool {
        lock(&self.state).since.is_some()
    }

    /// Waits until no suspension is active, and returns the total length of all suspensions so far.
    pub(crate) fn wait_out(&self) -> Duration {
        let state = self
            .resumed
            .wait_while(lock(&self.state), |state| state.since.is_some());
        state.unwrap_or_else(PoisonError::into_inner).total
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_held_suspension_ends_only_when_resumed_and_released() {
        let suspension = Suspension::new(drop);
        suspension.hold();
        assert!(!suspension.is_held());
        let mut steps = [Suspension::resume, Suspension::release];
        for _ in 0..2 {
            suspension.suspend();
            suspension.hold();
            for step in steps {
                assert!(suspension.is_active());
                step(&suspension);
            }
            assert!(!suspension.is_active());
            steps.reverse();
        }
    }
}
