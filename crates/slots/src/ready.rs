//! The ready queue: prefetched tasks from which a slot takes its next task without waking the event loop.
//!
//! Waking the event loop costs a tenth of the run time of a short command. So the loop puts the next tasks into this
//! queue, and sleeps until half of them are done, or for [`MAX_SLEEP`]. It then takes back the rest and handles all
//! events at once.

use crate::outbox::{Outbox, SlotMessage};
use crate::process::control::Control;
use crate::run_output::RunOutput;
use crate::{CannotRun, DeliveredTask, Moment};
use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use wq_base::lock;

/// The longest time for which the event loop sleeps while the slots work through prefetched tasks. A longer sleep would
/// save little, because the loop wakes every 20 ms anyway to send acknowledgements.
const MAX_SLEEP: Duration = Duration::from_millis(10);

/// The maximum number of tasks that the event loop offers to the slots at once.
const CAPACITY: usize = 128;

pub(super) struct ReadyQueue {
    state: Mutex<State>,
    /// Wakes the event loop.
    wake: Condvar,
    /// Wakes the slots that wait for the event loop to add more tasks.
    offered: Condvar,
    outbox: Outbox,
}

#[derive(Default)]
struct State {
    jobs: VecDeque<DeliveredTask>,
    /// The task results that the event loop has yet to collect, in order, each with its slot and finish time. A slot
    /// puts a result here, instead of sending it as a message, if it goes straight on to its next task.
    continued: Vec<(usize, Moment, RunOutput)>,
    /// The number of tasks that have finished since the event loop last called `reclaim`.
    finished: usize,
    should_wake: bool,
    /// Whether the event loop had any tasks to add the last time that it refilled this queue. If so, a slot that finds
    /// the queue empty waits briefly for the next refill.
    expects_offer: bool,
    /// Whether a slot has taken a task whose start line the event loop has not printed yet.
    has_unannounced: bool,
}

impl ReadyQueue {
    pub(crate) fn new(outbox: Outbox) -> Self {
        Self {
            state: Mutex::default(),
            wake: Condvar::new(),
            offered: Condvar::new(),
            outbox,
        }
    }

    /// Adds the tasks `jobs` to the queue, for the slots to take. Returns whether the queue holds any tasks.
    pub(crate) fn offer<'a>(&self, jobs: impl Iterator<Item = &'a DeliveredTask>) -> bool {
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

    /// Puts the event loop to sleep until the slots need it, for at most `limit`. Returns whether they need it.
    pub(crate) fn wait(&self, limit: Duration) -> bool {
        let state = lock(&self.state);
        let limit = limit.min(MAX_SLEEP);
        let woken = self
            .wake
            .wait_timeout_while(state, limit, |state| !state.should_wake);
        woken.is_ok_and(|(state, _)| state.should_wake)
    }

    /// Removes the tasks that no slot has taken from this queue. Returns the results that the event loop has not seen
    /// yet because their slots went straight on to a task from this queue.
    pub(crate) fn reclaim(&self) -> Vec<(usize, Moment, RunOutput)> {
        let mut state = lock(&self.state);
        state.jobs.clear();
        state.finished = 0;
        state.should_wake = false;
        std::mem::take(&mut state.continued)
    }

    pub(crate) fn mark_announced(&self) {
        lock(&self.state).has_unannounced = false;
    }

    pub(crate) fn has_unannounced(&self) -> bool {
        lock(&self.state).has_unannounced
    }

    /// Waits briefly if this queue of prefetched tasks is empty and the event loop is about to refill it. Without the
    /// wait, a slot whose tasks take microseconds would always find the queue empty, and would have to get each task
    /// from the event loop.
    fn await_offer<'a>(&self, state: MutexGuard<'a, State>) -> MutexGuard<'a, State> {
        let is_pending = |state: &mut State| state.expects_offer && state.jobs.is_empty();
        let woken = self
            .offered
            .wait_timeout_while(state, MAX_SLEEP, is_pending);
        woken.unwrap_or_else(PoisonError::into_inner).0
    }

    /// Reports the result of a slot's task to the event loop. Returns the slot's next task from this queue, unless the
    /// queue is empty or the result may stop the worker.
    pub(crate) fn complete(
        &self,
        slot: usize,
        control: &Control,
        run: Result<RunOutput, CannotRun>,
    ) -> Option<DeliveredTask> {
        match run {
            Ok(run) if !run.outcome.may_stop_worker() && run.extra_files_error.is_none() => {
                self.report_and_take_next(slot, control, run)
            }
            run => {
                let mut state = lock(&self.state);
                self.outbox.send(SlotMessage::Ended { slot, run });
                state.finished += 1;
                self.wake_event_loop(state);
                None
            }
        }
    }

    /// Does the work of [`Self::complete`] for a result that cannot stop the worker.
    fn report_and_take_next(
        &self,
        slot: usize,
        control: &Control,
        run: RunOutput,
    ) -> Option<DeliveredTask> {
        // Output in temporary files must not pile up while the event loop sleeps.
        let is_urgent = run.output.holds_file();

        let mut state = self.await_offer(lock(&self.state));
        let next = state.jobs.pop_front();
        if let Some(job) = &next {
            // Assign the task while the lock is held, because the event loop may cancel it as soon as the lock is
            // released.
            control.assign(&job.task);
            self.store_result(&mut state, slot, run);
        } else {
            self.outbox.send(SlotMessage::Ended { slot, run: Ok(run) });
        }

        state.finished += 1;
        // Wake the event loop once half of the offered tasks have finished, so that it refills this queue in time.
        let is_half_done = state.finished > state.jobs.len();
        if is_half_done || is_urgent {
            self.wake_event_loop(state);
        }
        next
    }

    /// Keeps the result of a slot that goes straight on to its next task, for the event loop to collect later.
    fn store_result(&self, state: &mut State, slot: usize, run: RunOutput) {
        let is_first = state.continued.is_empty();
        state.continued.push((slot, Moment::now(), run));
        state.has_unannounced = true;

        // The event loop watches this queue for at most `MAX_SLEEP`. After that, only a message makes it look again.
        if is_first {
            self.outbox.send(SlotMessage::Continued);
        }
    }

    /// Releases the lock, and ends the event loop's [`Self::wait`] unless another slot has already done so.
    fn wake_event_loop(&self, mut state: MutexGuard<'_, State>) {
        if !state.should_wake {
            state.should_wake = true;
            drop(state);
            self.wake.notify_one();
        }
    }
}
