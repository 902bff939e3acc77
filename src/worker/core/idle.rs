//! Decides when an idle worker exits (`--exit-when-empty`, `--idle-timeout`).
//!
//! When the broker reports an empty queue, a delivery may still be in transit. The worker therefore
//! cancels its consumer and counts a second time before it exits. That count is repeated while it
//! may hide tasks: during an election, or while a lost connection may still hold deliveries.

use super::consumer::Phase;
use super::tasks::{IN_SLOT, SETTLING, STARTABLE};
use super::{Action, ConsumeOn, Counts, Event, HoldCause, StopReason, Worker};
use crate::amqp::ELECTION_TIME;
use crate::control::held_delays::{HOLD_REASON, HOLD_TIME};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// How often an idle worker counts the queue. One request costs the broker about 0.1 ms.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often it counts during a pause or a wait for the broker, which may take minutes.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A generous bound on the time that a task needs from its delay queue to the work queue.
const TRANSIT_TIME: Duration = Duration::from_millis(200);

/// This long after this worker's last retry was due, tasks in its delay queue belong to others.
const RETRY_OVERDUE: Duration = Duration::from_secs(5);

/// The progress in confirming that the queue is empty.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum EmptyCheck {
    #[default]
    NotStarted,
    /// Counting while the consumer is active.
    FirstCount,
    /// The first count was zero, and the consumer is being cancelled.
    Cancelling,
    /// Counting without a consumer.
    FinalCount,
}

#[derive(Debug, Default)]
pub(super) struct Idle {
    /// The start of the period that `--idle-timeout` measures.
    since: Option<Instant>,
    /// For each delay queue that this worker used, when its last retry is due.
    retries_due: BTreeMap<String, Instant>,
    check: EmptyCheck,
    /// An [`Action::Count`] has no reply yet.
    is_counting: bool,
    next_poll: Option<Instant>,
    /// The earliest time for the final count, if it cannot follow the cancel at once.
    final_count_at: Option<Instant>,
    has_explained_wait: bool,
}

impl Idle {
    /// Forgets the pending count, whose reply was lost with the channel.
    pub fn disconnected(&mut self) {
        self.check = EmptyCheck::NotStarted;
        self.is_counting = false;
    }

    pub fn reset_timer(&mut self, now: Instant) {
        self.since = Some(now);
    }

    pub fn restart_check(&mut self) {
        self.check = EmptyCheck::NotStarted;
    }

    pub fn expect_retry(&mut self, delay_queue: String, due: Instant) {
        let last = self.retries_due.entry(delay_queue).or_insert(due);
        *last = due.max(*last);
    }

    /// Forgets overdue retries. Time alone does not suffice, because an outage may be noticed late.
    pub fn on_broker_activity(&mut self, now: Instant) {
        self.forget_retries_older_than(RETRY_OVERDUE, now);
    }

    /// Whether the consumer was cancelled in order to confirm that the queue is empty.
    pub fn is_confirming_empty(&self) -> bool {
        matches!(self.check, EmptyCheck::Cancelling | EmptyCheck::FinalCount)
    }

    fn forget_retries_older_than(&mut self, age: Duration, now: Instant) {
        self.retries_due.retain(|_, due| now < *due + age);
    }

    /// Whether one of this worker's retries has certainly not reached the work queue yet.
    fn has_pending_retry(&self, now: Instant) -> bool {
        self.retries_due
            .values()
            .any(|due| now < *due + TRANSIT_TIME)
    }
}

impl Worker {
    /// Whether no task is running, startable or being settled. Postponed tasks do not count.
    pub(super) fn is_idle(&self) -> bool {
        !(self.tasks.has(IN_SLOT) || self.tasks.has(STARTABLE) || self.tasks.has(SETTLING))
    }

    /// After an outage, expects this worker's retries as late as a restarted broker may move them.
    pub(super) fn review_retries_after_connect(&mut self) {
        if !self.held_delays.on_connected(self.now) {
            return self.idle.on_broker_activity(self.now);
        }
        for due in self.idle.retries_due.values_mut() {
            *due = (self.now + HOLD_TIME).max(*due);
        }
        if self.settings.exit.exit_when_empty && !self.idle.retries_due.is_empty() {
            let text = format!("{HOLD_REASON}, so --exit-when-empty stays at least that long");
            self.report(Event::Note(text));
        }
    }

    /// Stops an idle worker after `--idle-timeout`, or advances the check for an empty queue.
    pub(super) fn check_for_exit(&mut self) {
        let is_due = |at: Option<Instant>| at.is_some_and(|at| at <= self.now);
        let has_pending_retry = self.idle.has_pending_retry(self.now);
        if is_due(self.idle_timeout_at()) {
            self.stop(StopReason::Idle);
        } else if is_due(self.next_poll()) {
            let interval = if self.is_paused() {
                SLOW_POLL_INTERVAL
            } else {
                POLL_INTERVAL
            };
            self.idle.next_poll = Some(self.now + interval);
            if !has_pending_retry {
                self.count_for(EmptyCheck::FirstCount);
            }
        } else if self.phase() == Phase::Stopped && self.idle.check == EmptyCheck::Cancelling {
            if has_pending_retry {
                self.consume(ConsumeOn::Same);
            } else if self.may_count_queues()
                && self.idle.final_count_at.is_none_or(|at| at <= self.now)
            {
                self.count_for(EmptyCheck::FinalCount);
            }
        }
    }

    fn count_for(&mut self, check: EmptyCheck) {
        self.idle.check = check;
        self.idle.final_count_at = None;
        self.count_queues(self.idle.retries_due.keys().cloned().collect());
    }

    pub(super) fn count_queues(&mut self, delay_queues: Vec<String>) {
        self.idle.is_counting = true;
        self.act(Action::Count(delay_queues));
    }

    pub(super) fn on_counts(&mut self, counts: Counts) {
        let own = self.own_consumers(counts.includes_cancelled);
        // A quorum queue without a leader reports only zeros, even to one of its consumers.
        if own > 0 && counts.consumers == 0 && counts.ready == 0 {
            return self.on_counts_unknown();
        }
        let others = (counts.consumers as usize).saturating_sub(own);
        self.long_tasks.record_other_consumers(others, self.now);
        self.idle.is_counting = false;
        self.idle.on_broker_activity(self.now);
        self.lost_deliveries.expire(self.now);
        let check = self.idle.check;
        if self.is_stopping() || matches!(check, EmptyCheck::NotStarted | EmptyCheck::Cancelling) {
            return;
        }
        if counts.delayed == 0 {
            self.idle.forget_retries_older_than(TRANSIT_TIME, self.now);
        }
        let is_empty =
            counts.ready == 0 && counts.delayed == 0 && self.is_idle() && self.may_count_queues();
        match check {
            EmptyCheck::FirstCount if is_empty => {
                self.idle.check = EmptyCheck::Cancelling;
                // Any consumer in the count would have proved that the queue has a leader.
                if counts.includes_cancelled && counts.consumers == 0 {
                    self.idle.final_count_at = Some(self.now + ELECTION_TIME);
                }
                self.cancel_consumer();
            }
            EmptyCheck::FinalCount
                if is_empty && others > 0 && self.lost_deliveries.are_possible() =>
            {
                self.await_redeliveries();
            }
            EmptyCheck::FinalCount if is_empty => self.stop(StopReason::Empty),
            _ => self.idle.restart_check(),
        }
    }

    pub(super) fn on_counts_unknown(&mut self) {
        self.idle.is_counting = false;
        self.long_tasks.repeat_count_later(self.now);
        if self.idle.check != EmptyCheck::Cancelling {
            self.idle.restart_check();
        }
    }

    /// Repeats the final count. The worker stays without a consumer, so that several workers that
    /// have lost a connection do not wait for each other.
    fn await_redeliveries(&mut self) {
        self.idle.check = EmptyCheck::Cancelling;
        self.idle.final_count_at = Some(self.now + SLOW_POLL_INTERVAL);
        if !std::mem::replace(&mut self.idle.has_explained_wait, true) {
            let text = "the queue is empty, but the broker may still hold tasks for the lost \
                        connection; waiting for them";
            self.report(Event::Note(text.to_owned()));
        }
    }

    /// Whether no count is pending, and it is clear whether one would include this consumer.
    pub(super) fn may_count_queues(&self) -> bool {
        matches!(self.phase(), Phase::Consuming | Phase::Stopped) && !self.idle.is_counting
    }

    /// When [`Self::check_for_exit`] has something to do.
    pub(super) fn idle_deadline(&self) -> Option<Instant> {
        let is_waiting = self.idle.check == EmptyCheck::Cancelling
            && self.phase() == Phase::Stopped
            && !self.idle.is_counting;
        let final_count = self.idle.final_count_at.filter(|_| is_waiting);
        let deadlines = [self.next_poll(), self.idle_timeout_at(), final_count];
        deadlines
            .into_iter()
            .flatten()
            .min()
            .filter(|_| self.is_idle())
    }

    fn next_poll(&self) -> Option<Instant> {
        // A worker that is paused, backing off or cannot read the stream has no consumer, but must
        // notice the end of the job.
        let is_watching = if self.is_paused() {
            self.is_held(HoldCause::Paused)
        } else {
            self.phase() == Phase::Consuming
                || self.breaker.is_open()
                || self.deferral.is_announced()
        };
        let may_poll = self.settings.exit.exit_when_empty
            && is_watching
            && self.idle.check == EmptyCheck::NotStarted
            && self.may_count_queues();
        may_poll.then(|| self.idle.next_poll.unwrap_or(self.now))
    }

    fn idle_timeout_at(&self) -> Option<Instant> {
        let deadline = self.idle.since? + self.settings.exit.idle_timeout?;
        let deadline = deadline.max(self.lost_deliveries.held_until().unwrap_or(deadline));
        (self.phase() == Phase::Consuming).then_some(deadline)
    }
}
