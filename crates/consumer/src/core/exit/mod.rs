//! Decides when the worker exits by itself, and when it must count the queue or watch the job to find that out.
//!
//! [`ExitWatch`] receives what happens to the worker, with its current [`Situation`], and returns
//! [`Decision`]s. Only an idle worker exits. The rules apply in this order:
//!
//! 1. A worker of `worker run` stops when the run has an outcome for every input.
//! 2. `--idle-timeout` stops a consumer that has had no task for that time, unless it awaits
//!    `lost_deliveries`.
//! 3. `--exit-when-empty` stops the worker when the queue is confirmed to be `empty`, and none of its
//!    own `retries` is pending.
//! 4. `--until-done` stops it on the verdict of the watcher that an `election` has chosen.

mod election;
mod empty;
mod lost_deliveries;
mod retries;

use super::consumer::Phase;
use super::{Counts, ExitSettings, Occupation, StopReason};
pub(crate) use election::DISTANT;
use election::Election;
pub use election::watcher_id;
use empty::EmptyCheck;
use lost_deliveries::LostDeliveries;
use retries::Retries;
use std::collections::VecDeque;
use std::time::{Duration, Instant};
use wq_observer::completion::held_delays::ConnectionLog;
use wq_observer::observe::{HOLD_TIME, describe_hold};
use wq_queue::task::Task;

/// Something that the worker must do in order to exit, or to find out whether it should exit.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Decision {
    /// Count the tasks in the work queue and in these delay queues.
    Count(Vec<String>),
    CancelConsumer,
    /// Restart the consumer, which was cancelled in order to confirm that the queue is empty.
    Consume,
    Watch(Occupation),
    StopWatching,
    LongWait(String),
    Stop(StopReason),
}

/// The facts about the worker that decide whether it exits by itself.
#[derive(Clone, Copy, Debug)]
pub(super) struct Situation {
    pub now: Instant,
    pub phase: Phase,
    /// Whether no task is running, waiting for a slot, or waiting for its retry, dead letter or result to be published.
    pub is_idle: bool,
    pub has_consumed: bool,
    pub is_stopping: bool,
    pub is_paused: bool,
    /// Whether `--exit-when-empty` may check the queue now. True if the worker consumes, or has no consumer only
    /// because of `worker pause`, an open circuit breaker, or the wait to read the queue's cancellations.
    pub follows_queue: bool,
    /// Whether the worker may now ask the broker to count the queue's tasks and consumers. False while an earlier count
    /// is pending, and while the worker is disconnected or its consumer is starting or being cancelled.
    pub may_count: bool,
}

#[derive(Debug)]
pub(super) struct ExitWatch {
    is_complete: bool,
    idle_timeout: Option<Duration>,
    /// The start of the period that `--idle-timeout` measures.
    idle_since: Option<Instant>,
    /// The check that the queue is empty; `None` without `--exit-when-empty`.
    empty_check: Option<EmptyCheck>,
    /// The election of the worker that watches for the end of the job; `None` without `--until-done`.
    election: Option<Election>,
    retries: Retries,
    connections: ConnectionLog,
    hold_time: Duration,
    lost_deliveries: LostDeliveries,
    decisions: VecDeque<Decision>,
}

impl ExitWatch {
    pub(super) fn new(settings: &ExitSettings, now: Instant) -> Self {
        Self {
            is_complete: false,
            idle_timeout: settings.idle_timeout,
            idle_since: None,
            empty_check: settings.exit_when_empty.then(EmptyCheck::default),
            election: settings.until_done.map(Election::new),
            retries: Retries::default(),
            connections: ConnectionLog::new(now),
            hold_time: HOLD_TIME,
            lost_deliveries: LostDeliveries::default(),
            decisions: VecDeque::new(),
        }
    }

    /// Removes and returns the next decision that the worker must carry out.
    pub(super) fn poll(&mut self) -> Option<Decision> {
        self.decisions.pop_front()
    }

    /// Whether the consumer was cancelled in order to confirm that the queue is empty.
    pub(super) fn is_confirming_empty(&self) -> bool {
        self.empty_check
            .as_ref()
            .is_some_and(EmptyCheck::is_confirming)
    }

    /// Returns how many dead letters there were when `--until-done` found the job finished, if they could be counted.
    pub(super) fn dead_letters(&self) -> Option<u64> {
        self.election.as_ref()?.dead_letters()
    }

    /// Whether one of this worker's retries has yet to return to the work queue.
    pub(super) fn awaits_retry(&self, now: Instant) -> bool {
        self.retries.is_any_pending(now)
    }

    pub(super) fn watcher_id(&self) -> Option<u64> {
        self.election.as_ref().map(Election::id)
    }

    pub(super) fn connections(&self) -> &ConnectionLog {
        &self.connections
    }

    /// Restarts the timer of `--idle-timeout`. Called when the worker has had a task, or was unable to receive tasks.
    pub(super) fn reset_idle_timer(&mut self, now: Instant) {
        self.idle_since = Some(now);
    }

    /// Restarts the check for an empty queue (`--exit-when-empty`). Called when the worker's consumer changes, which
    /// invalidates the task counts that the check has collected.
    pub(super) fn restart_check(&mut self) {
        if let Some(check) = &mut self.empty_check {
            check.restart();
        }
    }

    pub(super) fn on_delivery(&mut self, task: &Task, redelivered: bool, now: Instant) {
        self.lost_deliveries.on_delivery(task, redelivered);
        self.retries.on_broker_activity(now);
        if !redelivered {
            self.retries.on_arrival(task, now);
        }
    }

    /// Records that a retry of `task` is stored in `delay_queue`, and returns to the work queue at `due`.
    pub(super) fn on_retry(&mut self, delay_queue: String, task: &Task, due: Instant) {
        self.retries.expect(delay_queue, task, due);
        self.on_delay_queue();
    }

    /// Records that the job has a delay queue.
    pub(super) fn on_delay_queue(&mut self) {
        if let Some(election) = &mut self.election {
            election.on_delay_queue();
        }
    }

    pub(super) fn set_hold_time(&mut self, time: Duration) {
        self.hold_time = time;
    }

    pub(super) fn on_round_trip(&mut self, round_trip: Duration) {
        if let Some(election) = &mut self.election {
            election.on_round_trip(round_trip);
        }
    }

    /// Records that a connection was lost while `tasks` were unacknowledged. The broker may not have noticed the loss
    /// and requeued them yet.
    pub(super) fn on_deliveries_lost<'a>(
        &mut self,
        tasks: impl Iterator<Item = &'a Task>,
        now: Instant,
    ) {
        self.lost_deliveries.add(tasks, now);
    }

    /// Records a lost connection. `detection_time` is the longest time for which the loss may have gone unnoticed.
    pub(super) fn on_connection_lost(&mut self, detection_time: Duration, now: Instant) {
        if let Some(alive) = now.checked_sub(detection_time) {
            self.retries.on_broker_activity(alive);
        }
        self.connections.on_lost(now);
    }

    pub(super) fn on_index(&mut self, delays: Vec<u64>) {
        self.connections.on_index(delays);
    }

    /// Records that a worker has hit a broker limit, so that there is no room for optional connections.
    pub(super) fn on_limit(&mut self) {
        if let Some(election) = &mut self.election {
            election.on_limit();
        }
    }

    /// Records that no node of the broker has accepted a connection.
    pub(super) fn on_unreachable(&mut self) {
        self.connections.on_unreachable();
    }

    pub(super) fn on_connected(&mut self, now: Instant) {
        let retry_due = self.retries.last_due();
        if let Some(election) = &mut self.election {
            election.on_connected(now);
        }

        if !self.connections.on_connected(now, retry_due) {
            return self.retries.on_broker_activity(now);
        }

        if retry_due.is_some() && self.empty_check.is_some() {
            self.retries.on_outage(now + self.hold_time);
            let reason = describe_hold(self.hold_time);
            let text = format!("{reason}, so --exit-when-empty waits at least that long");
            self.decisions.push_back(Decision::LongWait(text));
        }
    }

    /// Records that a new channel is open. If an earlier connection was lost with unacknowledged tasks, this starts the
    /// wait for the broker to requeue them. `loss_detection_time` is how long the broker may take to notice such a
    /// loss.
    pub(super) fn on_opened(
        &mut self,
        loss_detection_time: Duration,
        requeue_is_free: bool,
        now: Instant,
    ) {
        self.lost_deliveries
            .start_timers(loss_detection_time, requeue_is_free, now);
    }

    /// Handles the broker's reply to a count of the queue's tasks and consumers. `others` is how many of the counted
    /// consumers belong to other workers.
    pub(super) fn on_counts(&mut self, counts: Counts, others: usize, situation: Situation) {
        self.retries.on_broker_activity(situation.now);
        self.lost_deliveries.expire(situation.now);

        if let Some(election) = &mut self.election {
            election.on_counts(others);
        }

        let Some(check) = &mut self.empty_check else {
            return;
        };
        if !check.is_counting() || situation.is_stopping {
            return;
        }

        if counts.delayed == 0 {
            self.retries.on_delay_queues_empty(situation.now);
        }

        let may_hide_tasks = others > 0 && self.lost_deliveries.are_possible();
        self.decisions
            .extend(check.on_counts(counts, may_hide_tasks, situation));
    }

    pub(super) fn on_counts_unknown(&mut self) {
        if let Some(check) = &mut self.empty_check {
            check.on_counts_unknown();
        }
    }

    /// Records an announcement by the worker with the ID `watcher` that it is checking whether the job is finished
    /// (`--until-done`). `workers` is the number of workers that it has seen.
    pub(super) fn on_watched(
        &mut self,
        watcher: u64,
        workers: u16,
        marker: Option<u64>,
        now: Instant,
    ) {
        self.connections.on_marker(marker);
        if let Some(election) = &mut self.election {
            self.decisions
                .extend(election.on_announcement(watcher, workers, now));
        }
    }

    pub(super) fn on_verdict(&mut self, watcher: u64, dead: Option<u64>, situation: Situation) {
        if let Some(election) = &mut self.election {
            self.decisions
                .extend(election.on_verdict(watcher, dead, situation));
        }
    }

    pub(super) fn on_complete(&mut self) {
        self.is_complete = true;
    }

    /// Decides whether an idle worker exits. It does if the `worker run` that started it has an outcome for every
    /// input, if `--idle-timeout` has expired, or if `--exit-when-empty` has found the queue empty.
    pub(super) fn check_idle(&mut self, situation: Situation) {
        let timeout = self.idle_timeout_at(situation);
        if self.is_complete && situation.phase != Phase::Disconnected {
            self.decisions.push_back(Decision::Stop(StopReason::Done));
        } else if timeout.is_some_and(|at| at <= situation.now) {
            self.decisions.push_back(Decision::Stop(StopReason::Idle));
        } else if let Some(check) = &mut self.empty_check {
            self.decisions.extend(check.step(&self.retries, situation));
        }
    }

    /// Returns when [`Self::check_idle`] must next be called.
    pub(super) fn idle_deadline(&self, situation: Situation) -> Option<Instant> {
        if !situation.is_idle {
            return None;
        }

        let check = self.empty_check.as_ref();
        let deadlines = [
            check.and_then(|check| check.deadline(situation)),
            self.idle_timeout_at(situation),
        ];
        deadlines.into_iter().flatten().min()
    }

    /// Under `--until-done`, decides whether this worker starts or stops watching for the end of the job.
    pub(super) fn check_election(&mut self, situation: Situation) {
        if let Some(election) = &mut self.election {
            self.decisions.extend(election.step(situation));
        }
    }

    /// Returns when [`Self::check_election`] must next be called.
    pub(super) fn election_deadline(&self) -> Option<Instant> {
        self.election.as_ref()?.deadline()
    }

    fn idle_timeout_at(&self, situation: Situation) -> Option<Instant> {
        if situation.phase != Phase::Consuming {
            return None;
        }

        let deadline = self.idle_since? + self.idle_timeout?;
        Some(deadline.max(self.lost_deliveries.held_until().unwrap_or(deadline)))
    }
}

#[cfg(test)]
mod tests;
