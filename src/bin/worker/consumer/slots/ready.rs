//! The ready queue, from which a slot takes its next task without waking the event loop.
//!
//! A wake-up costs a tenth of a short command. So the loop offers the next tasks and sleeps until half
//! of them are done, or for [`MAX_SLEEP`]. It then reclaims the rest and handles all events at once.

use super::lock;
use super::process::control::Control;
use crate::consumer::core::{CannotRun, DeliveredTask, Input, Moment};
use crate::consumer::inbox::{Incoming, Outbox};
use crate::consumer::run_output::RunOutput;
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The longest time for which the event loop sleeps on the ready queue. A longer sleep would save little, because
/// acknowledgements wake the loop every 20 ms.
const MAX_SLEEP: Duration = Duration::from_millis(10);

/// The maximum number of tasks in the queue.
const CAPACITY: usize = 128;

pub(super) struct ReadyQueue {
    state: Mutex<State>,
    /// Wakes the event loop.
    wake: Condvar,
    /// Wakes slots that wait for the next offer.
    offered: Condvar,
    outbox: Outbox,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<DeliveredTask>,
    /// The finished runs after which a slot took its next job from the queue, in order, each with the slot and the
    /// time.
    continued: Vec<(usize, Moment, RunOutput)>,
    /// The number of runs that finished since the loop last reclaimed the queue.
    finished: usize,
    should_wake: bool,
    /// The last offer was not empty, so slots expect the event loop to offer more jobs.
    expects_offer: bool,
    /// A slot has taken a job whose start the loop has not printed yet.
    has_unannounced: bool,
}

impl ReadyQueue {
    pub fn new(outbox: Outbox) -> Self {
        Self {
            state: Mutex::default(),
            wake: Condvar::new(),
            offered: Condvar::new(),
            outbox,
        }
    }

    /// Adds `jobs` to the queue. Returns whether the queue holds any jobs.
    pub fn offer<'a>(&self, jobs: impl Iterator<Item = &'a DeliveredTask>) -> bool {
        let mut state = lock(&self.state);
        state.jobs.extend(jobs.take(CAPACITY).cloned());
        let has_jobs = !state.jobs.is_empty();
        let was_expected = std::mem::replace(&mut state.expects_offer, has_jobs);
        drop(state);
        if was_expected {
            self.offered.notify_all();
        }
        has_jobs
    }

    /// Sleeps until the slots need the event loop, for at most `limit`. Returns whether they need it.
    pub fn wait(&self, limit: Duration) -> bool {
        let state = lock(&self.state);
        let limit = limit.min(MAX_SLEEP);
        let woken = self
            .wake
            .wait_timeout_while(state, limit, |state| !state.should_wake);
        woken.is_ok_and(|(state, _)| state.should_wake)
    }

    /// Removes all waiting jobs, and returns the finished runs after which a slot took its next job from the queue.
    pub fn reclaim(&self) -> Vec<(usize, Moment, RunOutput)> {
        let mut state = lock(&self.state);
        state.jobs.clear();
        state.finished = 0;
        state.should_wake = false;
        std::mem::take(&mut state.continued)
    }

    pub fn mark_announced(&self) {
        lock(&self.state).has_unannounced = false;
    }

    pub fn has_unannounced(&self) -> bool {
        lock(&self.state).has_unannounced
    }

    /// Waits briefly if the event loop is about to refill the queue. Otherwise a task of a few microseconds would
    /// always finish between two offers, and every task would go through the loop.
    fn await_offer<'a>(&self, state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
        let is_pending = |state: &mut State| state.expects_offer && state.jobs.is_empty();
        let woken = self
            .offered
            .wait_timeout_while(state, MAX_SLEEP, is_pending);
        woken.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Reports a slot's run to the loop, and returns the slot's next job if it may take one.
    pub fn complete(
        &self,
        slot: usize,
        control: &Control,
        run: Result<RunOutput, CannotRun>,
    ) -> Option<DeliveredTask> {
        let may_continue = run.as_ref().is_ok_and(|run| !run.outcome.may_stop_worker());
        // Temporary files must not pile up while the loop sleeps.
        let holds_file = run.as_ref().is_ok_and(|run| run.output.holds_file());
        let mut state = lock(&self.state);
        let next = if may_continue {
            state = self.await_offer(state);
            state.jobs.pop_front()
        } else {
            None
        };
        match (run, &next) {
            (Ok(run), Some(job)) => {
                // The loop may cancel the job as soon as the lock is released.
                control.assign(&job.task);
                state.continued.push((slot, Moment::now(), run));
                state.has_unannounced = true;
                if state.continued.len() == 1 {
                    // After `MAX_SLEEP` the loop waits on its inbox instead of this queue, so a message must wake it.
                    self.outbox.input(Input::Time);
                }
            }
            (run, _) => self.outbox.send(Incoming::Ended { slot, run }),
        }
        state.finished += 1;
        let is_half_done = state.finished > state.jobs.len();
        if !state.should_wake && (is_half_done || holds_file || !may_continue) {
            state.should_wake = true;
            drop(state);
            self.wake.notify_one();
        }
        next
    }
}
