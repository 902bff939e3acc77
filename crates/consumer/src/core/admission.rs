//! Decides whether a task may start. Every start goes through [`Worker::may_start`].

use super::consumer::Phase;
use super::tasks::{COPYING, IN_SLOT, STARTABLE, Stage};
use super::{Ack, Event, HoldCause, Worker, WorkerAction};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How long a delivered task may wait to start under `--rate` before the worker returns it to the queue.
/// By default the broker revokes a delivery after 30 minutes, and the task must also run in that time.
const MAX_WAIT: Duration = Duration::from_mins(10);

/// How long a task that may be killing its workers waits to start, after the worker has returned its other tasks to the
/// queue as copies. The wait lets the acknowledgements of the originals reach the broker. If the worker died before
/// that, the queue would hold each of those tasks twice.
const LONE_TASK_DELAY: Duration = Duration::from_secs(1);

/// Why no task may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Blocker {
    Draining,
    Hold(HoldCause),
    MaxTasks,
    CircuitBreaker,
    /// A task that may be killing its workers runs alone, or waits until it can run alone.
    LoneTask,
    /// `--min-memory` allows no additional running task until the next check of the available memory.
    Memory,
    /// Under `--transfer`, too many outputs wait for the link.
    Returns,
    RateLimit,
}

/// The state of the worker's request for permission to start one task under `--rate`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Permit {
    #[default]
    None,
    Requested,
    Granted,
}

/// The state that decides whether a task may start: pauses, the `--rate` permit, and tasks that must run alone.
#[derive(Debug, Default)]
pub(super) struct Admission {
    /// The external reasons, such as a pause, for which no task may start now, each with its explanation for the user.
    holds: BTreeMap<HoldCause, String>,
    /// When the current pause began.
    paused_at: Option<Instant>,
    permit: Permit,
    /// When the worker was left with only one task, having returned the others to the queue. It does that for a task
    /// that is suspected of killing its workers, and must therefore run alone.
    vacated_at: Option<Instant>,
    /// Whether the task that started last had to run alone, on suspicion of killing its workers. If so, the worker
    /// takes one task at a time. The next tasks were probably redelivered together with that task and must run alone
    /// too, so any prefetched tasks would only be returned to the queue.
    pub follows_lone_task: bool,
}

impl Admission {
    pub(super) fn reason(&self, cause: HoldCause) -> &str {
        self.holds.get(&cause).map_or("", String::as_str)
    }
}

impl Worker {
    /// Returns how many tasks may start as slots become free, or the reason why no task may start.
    pub(super) fn may_start(&self) -> Result<usize, Blocker> {
        if !self.stop.allows_starts() {
            return Err(Blocker::Draining);
        }
        if let Some(cause) = self.admission.holds.keys().next() {
            return Err(Blocker::Hold(*cause));
        }

        let remaining = self.budget.remaining();
        if remaining == 0 {
            return Err(Blocker::MaxTasks);
        }

        if self.health.blocks_starts() {
            return Err(Blocker::CircuitBreaker);
        }
        if self.has_lone_task() && !self.may_start_lone_task() {
            return Err(Blocker::LoneTask);
        }
        if !self.is_full() && !self.ramp.allows_more_than(self.running()) {
            return Err(Blocker::Memory);
        }
        if self.has_too_many_returns() {
            return Err(Blocker::Returns);
        }
        if self.lacks_permit() {
            return Err(Blocker::RateLimit);
        }

        let starts_one_at_a_time =
            self.settings.start_interval.is_some() || self.health.is_probing();
        if starts_one_at_a_time {
            return Ok(1);
        }
        Ok(remaining)
    }

    /// Whether a consumer may start now: the worker is not stopping, and nothing external, such as a pause, holds it
    /// up.
    pub fn may_consume(&self) -> bool {
        !self.is_stopping() && self.admission.holds.is_empty()
    }

    pub(super) fn is_held(&self, cause: HoldCause) -> bool {
        self.admission.holds.contains_key(&cause)
    }

    /// Whether an operator or the host's load has paused the worker.
    pub(super) fn is_paused(&self) -> bool {
        self.is_held(HoldCause::Paused) || self.is_held(HoldCause::HostBusy)
    }

    /// Whether the worker must stop consuming and leave its prefetched tasks to other workers. This is the case during
    /// a pause, and while an open circuit breaker allows no start.
    pub(super) fn is_suspended(&self) -> bool {
        self.is_paused() || (self.health.is_probing() && self.health.blocks_starts())
    }

    /// Whether the running task, or the task that starts next, is suspected of killing its workers and must run alone.
    /// Running it alone keeps other tasks from being redelivered, and suspected too, if it kills this worker.
    pub(super) fn has_lone_task(&self) -> bool {
        let firsts = [IN_SLOT, STARTABLE].map(|stages| self.tasks.first(stages));
        !self.tally.cannot_copy && firsts.into_iter().flatten().any(|held| held.runs_alone)
    }

    /// Whether the worker has exactly one task, which waits for a slot: no task runs, no copy of a task is being
    /// published, and the consumer has stopped.
    fn holds_one_task(&self) -> bool {
        self.phase() == Phase::Stopped
            && self.running() == 0
            && self.tasks.count(STARTABLE) == 1
            && !self.tasks.has(COPYING)
    }

    fn may_start_lone_task(&self) -> bool {
        let vacated_at = self.admission.vacated_at;
        let has_waited = vacated_at.is_some_and(|at| at + LONE_TASK_DELAY <= self.now);
        self.holds_one_task() && (has_waited || self.admission.follows_lone_task)
    }

    /// Returns when a task that must run alone (it may be killing its workers) may start, if that time is in the
    /// future.
    pub(super) fn lone_task_deadline(&self) -> Option<Instant> {
        let deadline = self.admission.vacated_at? + LONE_TASK_DELAY;
        if self.now < deadline {
            Some(deadline)
        } else {
            None
        }
    }

    /// If a task must run alone because it may be killing its workers, stops consuming and returns all other waiting
    /// tasks to the queue.
    pub(super) fn vacate_for_lone_task(&mut self) {
        let vacated_at = self.admission.vacated_at.take();
        if !self.has_lone_task() {
            return;
        }

        self.cancel_consumer();
        self.send_acks();

        let lone = match self.tasks.first(IN_SLOT) {
            Some(held) if held.runs_alone => None,
            _ => self.tasks.take_first(STARTABLE),
        };
        self.release_prefetched();
        if let Some(held) = lone {
            self.tasks.put_back(held);
        }

        if self.holds_one_task() {
            self.admission.vacated_at = vacated_at.or(Some(self.now));
        }
    }

    pub(super) fn on_hold(&mut self, cause: HoldCause, reason: String) {
        let previous = self.admission.holds.insert(cause, reason.clone());
        if cause == HoldCause::HostBusy {
            self.prepared.forget_from(0);
        }

        let is_pause = matches!(cause, HoldCause::Paused | HoldCause::HostBusy);
        if previous.is_none() && is_pause && !self.is_stopping() {
            self.admission.paused_at.get_or_insert(self.now);
            self.report_consuming_if_due();
            self.exit.restart_check();
            self.report(Event::Paused { reason });
        }
    }

    pub(super) fn on_end_hold(&mut self, cause: HoldCause) {
        let was_paused = self.is_paused();
        self.admission.holds.remove(&cause);

        if was_paused && !self.is_paused() && !self.is_stopping() {
            // `--idle-timeout` starts again, because tasks may have been waiting in the queue during the pause.
            self.exit.reset_idle_timer(self.now);
            if let Some(paused_at) = self.admission.paused_at.take() {
                self.health.on_resume(paused_at, self.now);
            }
            self.report(Event::Resumed);
        }
    }

    pub(super) fn request_permit(&mut self) {
        if self.admission.permit == Permit::None && !self.is_stopping() {
            self.admission.permit = Permit::Requested;
            self.act(WorkerAction::RequestPermit);
        }
    }

    /// Uses a permit from the rate limiter (`--rate`) to start one task, unless the permit has expired. An unused
    /// permit is discarded, because saving it would allow a burst of starts later.
    pub(super) fn on_permit(&mut self, expires: Instant) {
        self.admission.permit = Permit::Granted;
        if self.now <= expires && !self.is_stopping() {
            // A task whose command has failed to start gets the `--rate` permit before the tasks that wait for a slot.
            if let Some(held) = self.tasks.take_first(&[Stage::Unstarted]) {
                self.retry_start(held);
            }
            self.start_tasks();
        }

        self.spend_permit();
    }

    /// Whether a task could start in a free slot, and waits only because of `--rate`.
    pub(super) fn awaits_turn(&self) -> bool {
        self.settings.start_interval.is_some() && !self.is_full() && self.tasks.has(STARTABLE)
    }

    pub(super) fn lacks_permit(&self) -> bool {
        self.settings.start_interval.is_some() && self.admission.permit != Permit::Granted
    }

    pub(super) fn spend_permit(&mut self) {
        if self.admission.permit == Permit::Granted {
            self.admission.permit = Permit::None;
        }
    }

    /// Returns when the first waiting task must go back to the queue, because it has waited too long to start under
    /// `--rate`. Under `--transfer` the task stays, because its files would travel again.
    pub(super) fn wait_deadline(&self) -> Option<Instant> {
        let may_release =
            self.settings.ack == Ack::After && !self.tally.cannot_copy && !self.settings.transfers;
        let waits_for_rate = self.admission.permit == Permit::Requested;
        if !waits_for_rate || !may_release || self.is_suspended() || self.has_lone_task() {
            return None;
        }

        Some(self.tasks.first(STARTABLE)?.delivered_at + MAX_WAIT)
    }

    pub(super) fn release_overdue(&mut self) {
        while self.wait_deadline().is_some_and(|at| at <= self.now) {
            if let Some(held) = self.tasks.take_first(STARTABLE) {
                self.release(held);
            }
        }
    }
}
