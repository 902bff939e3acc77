//! Read-only views of the worker's state, for the event loop, monitoring and `worker status`.

use super::admission::Blocker;
use super::consumer::Phase;
use super::tasks::{Held, IN_SLOT, SETTLING, STARTABLE, STARTED, Stage, WAITING};
use super::{Ack, ConsumeOn, HoldCause, Worker};
use std::cmp::Reverse;
use std::time::Instant;
use wq_base::milliseconds;
use wq_observer::requests::{RunningTask, WorkerState, WorkerStatus};
use wq_queue::task::{Task, headers};

/// The maximum number of bytes of a running task's body that the worker's status includes.
const BODY_PREVIEW: usize = 256;

impl Worker {
    pub(crate) fn is_connected(&self) -> bool {
        self.phase() != Phase::Disconnected
    }

    /// Whether the worker has reported at least once that it is ready for tasks ([`super::Event::Consuming`]).
    pub fn has_consumed(&self) -> bool {
        self.tally.has_consumed
    }

    /// Whether the broker was unreachable recently. If it was restarted, it may still be keeping delayed tasks in their
    /// delay queues although they are due.
    pub fn has_seen_outage(&self) -> bool {
        self.exit.connections().has_outage(self.now)
    }

    pub fn slots(&self) -> usize {
        self.settings.slots
    }

    /// Whether no slot is free.
    pub(super) fn is_full(&self) -> bool {
        self.running() >= self.settings.slots
    }

    /// Whether no task is running, waiting for a slot, or waiting for a message to be published. Tasks that were set
    /// aside for later (possible duplicates, and tasks whose dead letter the broker refused) do not count.
    pub(super) fn is_idle(&self) -> bool {
        !(self.tasks.has(STARTED) || self.tasks.has(STARTABLE) || self.tasks.has(SETTLING))
    }

    /// Returns the number of dead letters when the job was found finished, if they could be counted.
    pub(crate) fn dead_letters_at_end(&self) -> Option<u64> {
        self.exit.dead_letters()
    }

    /// Returns this worker's ID in the election that chooses one worker to check whether the job is finished; `None`
    /// without `--until-done`. The ID does not change while this worker is the one that checks.
    pub fn watcher_id(&self) -> Option<u64> {
        self.exit.watcher_id()
    }

    /// Returns the number of tasks that occupy a slot.
    pub fn running(&self) -> usize {
        self.tasks.count(IN_SLOT)
    }

    /// Returns the number of delivered tasks that have not started.
    pub fn prefetched(&self) -> usize {
        self.tasks.count(WAITING)
    }

    /// Returns the worker's state, which says whether it takes tasks, or why it does not.
    pub fn state(&self) -> WorkerState {
        let has_channel = self.is_connected() && self.phase() != Phase::Starting(ConsumeOn::New);
        let wants_to_start = !self.is_full() && self.tasks.has(STARTABLE);
        match self.may_start() {
            _ if self.is_stopping() => WorkerState::Draining,
            _ if !self.has_consumed() => WorkerState::Starting,
            _ if !has_channel => WorkerState::Disconnected,
            Err(Blocker::Hold(HoldCause::Paused)) => WorkerState::Paused,
            Err(Blocker::Hold(HoldCause::HostBusy)) => WorkerState::HostBusy,
            _ if self.health.is_probing() => WorkerState::BackingOff,
            Err(Blocker::RateLimit) if wants_to_start => WorkerState::RateLimited,
            _ => WorkerState::Active,
        }
    }

    /// Returns the explanation of [`Self::state`], or an empty string if the state needs no explanation.
    pub(crate) fn state_reason(&self) -> &str {
        match self.may_start() {
            Err(Blocker::Hold(cause)) => self.admission.reason(cause),
            _ if self.health.is_probing() => self.health.last_error(),
            _ => "",
        }
    }

    /// Returns how many of this worker's consumers appear in the broker's consumer count. `includes_cancelled` is for
    /// quorum queues, which count a cancelled consumer as long as it has unacknowledged deliveries.
    pub fn own_consumers(&self, includes_cancelled: bool) -> usize {
        // Under `--ack auto`, no unacknowledged delivery keeps a cancelled consumer in the count.
        let has_acks = self.settings.ack != Ack::Auto;
        self.consumer
            .counted_by_broker(includes_cancelled && has_acks)
    }

    /// Whether the worker holds tasks but is invisible to others, because it does not appear in the broker's consumer
    /// count.
    pub fn is_uncounted(&self, includes_cancelled: bool) -> bool {
        self.phase() == Phase::Stopped
            && self.own_consumers(includes_cancelled) == 0
            && (!self.is_idle() || self.tasks.has(WAITING))
    }

    /// Builds the worker's status. Fields that this state machine does not know are left for the event loop to fill in.
    pub fn status(&self, now: Instant) -> WorkerStatus {
        let running = self.tasks.iter(IN_SLOT);
        let mut tasks: Vec<_> = running.map(|held| running_task(held, now)).collect();
        tasks.sort_by_key(|task| Reverse(task.age_ms));

        let fetching = self
            .tasks
            .iter(STARTABLE)
            .filter(|held| self.transfers.is_fetching(held));
        let settling =
            self.tasks.count(SETTLING) + self.tasks.count(&[Stage::Returning, Stage::AckPending]);
        let retrying = self
            .tasks
            .iter(SETTLING)
            .filter(|held| held.settlement.disposition.runs_again());
        let (done, failed) = self.health.attempts();

        WorkerStatus {
            id: self.settings.worker_id.clone(),
            host: self.settings.host.clone(),
            state: self.state(),
            reason: self.state_reason().to_owned(),
            simulated: self.settings.is_simulated,
            slots: self.slots() as u64,
            done,
            failed,
            start_interval: self.settings.start_interval,
            delays_held_ms: milliseconds(self.exit.connections().held_for(now)),
            connection: self.exit.connections().report(now),
            failures_in_a_row: self.health.failures_in_a_row() as u64,
            outage_left_ms: self
                .health
                .outage_ends_at()
                .map(|at| milliseconds(at.saturating_duration_since(now))),
            prefetched: self.prefetched() as u64,
            running: self.running() as u64,
            settling: settling as u64,
            retrying: retrying.count() as u64,
            fetching: fetching.count() as u64,
            returning: self.tasks.count(&[Stage::Returning]) as u64,
            tasks,
            ..WorkerStatus::default()
        }
    }
}

fn running_task(held: &Held, now: Instant) -> RunningTask {
    let task = &held.job.task;
    let started = held.unstarted_since.unwrap_or(held.since);
    RunningTask {
        id: task.id().to_owned(),
        body: body_preview(task),
        attempt: headers::attempt(task),
        age_ms: milliseconds(now.saturating_duration_since(started)),
        cancelled: held.is_terminated,
        slot: held.job.slot.unwrap_or_default(),
        log: None,
    }
}

pub(super) fn body_preview(task: &Task) -> String {
    String::from_utf8_lossy(&task.body[..task.body.len().min(BODY_PREVIEW)]).into_owned()
}
