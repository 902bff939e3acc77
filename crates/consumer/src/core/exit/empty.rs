//! Confirms that nothing is left for this worker (`--exit-when-empty`).
//!
//! When the broker reports an empty queue, a delivery may still be in transit. The worker therefore cancels its
//! consumer and counts the tasks a second time before it exits. It keeps counting while a count of zero cannot be
//! trusted: while a quorum queue elects its leader, or while the broker may still hold tasks for a lost connection.

use super::retries::Retries;
use super::{Decision, Situation};
use crate::core::consumer::Phase;
use crate::core::{Counts, StopReason};
use std::time::{Duration, Instant};
use wq_amqp::ELECTION_TIME;

/// How often an idle worker counts the tasks in the queue. Frequent counts are cheap: each costs the broker about 0.1
/// ms.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// How often the worker counts the tasks in the queue while it is paused, or waits for the broker to requeue the tasks
/// of a lost connection. The interval is longer than usual because both states may last minutes.
const SLOW_POLL_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Progress {
    #[default]
    NotStarted,
    /// The tasks in the queue are being counted for the first time, while the consumer is still active.
    FirstCount,
    /// The first count found the queue empty, and the consumer is being cancelled before the final count.
    Cancelling,
    /// The tasks in the queue are being counted again, after the consumer was cancelled.
    FinalCount,
}

#[derive(Debug, Default)]
pub(super) struct EmptyCheck {
    progress: Progress,
    next_poll: Option<Instant>,
    /// The earliest time for the count that confirms that the queue is empty; `None` if that count may follow as soon
    /// as the consumer is cancelled.
    final_count_at: Option<Instant>,
    has_explained_wait: bool,
}

impl EmptyCheck {
    pub(super) fn restart(&mut self) {
        self.progress = Progress::NotStarted;
    }

    pub(super) fn is_confirming(&self) -> bool {
        matches!(self.progress, Progress::Cancelling | Progress::FinalCount)
    }

    pub(super) fn is_counting(&self) -> bool {
        matches!(self.progress, Progress::FirstCount | Progress::FinalCount)
    }

    /// Returns the next step in checking that the queue is empty, if a step is due.
    pub(super) fn step(&mut self, retries: &Retries, situation: Situation) -> Option<Decision> {
        let is_poll_due = self
            .poll_due_at(situation)
            .is_some_and(|at| at <= situation.now);
        if is_poll_due {
            self.poll(retries, situation)
        } else if self.has_cancelled(situation) {
            self.confirm(retries, situation)
        } else {
            None
        }
    }

    /// Schedules the next poll, and starts a first count unless a retry is pending. If that count finds the queue
    /// empty, [`Self::on_counts`] cancels the consumer.
    fn poll(&mut self, retries: &Retries, situation: Situation) -> Option<Decision> {
        let interval = if situation.is_paused {
            SLOW_POLL_INTERVAL
        } else {
            POLL_INTERVAL
        };
        self.next_poll = Some(situation.now + interval);

        if retries.is_any_pending(situation.now) {
            return None;
        }
        Some(self.start_count(Progress::FirstCount, retries))
    }

    /// Starts the final count once it is due. The consumer has been cancelled.
    fn confirm(&mut self, retries: &Retries, situation: Situation) -> Option<Decision> {
        let now = situation.now;
        if retries.is_any_pending(now) {
            // A retry will return to the queue, so give up the check and consume again.
            return Some(Decision::Consume);
        }

        let is_due = situation.may_count && self.final_count_at.is_none_or(|at| at <= now);
        if !is_due {
            return None;
        }
        Some(self.start_count(Progress::FinalCount, retries))
    }

    /// Returns when [`Self::step`] must next be called.
    pub(super) fn deadline(&self, situation: Situation) -> Option<Instant> {
        let is_waiting = self.has_cancelled(situation) && situation.may_count;
        let final_count = self.final_count_at.filter(|_| is_waiting);
        self.poll_due_at(situation).or(final_count)
    }

    /// Handles the broker's `counts`, and decides whether the queue is confirmed to be empty. `may_hide_tasks` means
    /// that the broker may still hold tasks for a lost connection, which the counts do not include.
    pub(super) fn on_counts(
        &mut self,
        counts: Counts,
        may_hide_tasks: bool,
        situation: Situation,
    ) -> Option<Decision> {
        let is_empty =
            counts.ready == 0 && counts.delayed == 0 && situation.is_idle && situation.may_count;
        if !is_empty || !self.is_counting() {
            self.restart();
            return None;
        }

        if self.progress == Progress::FirstCount {
            return Some(self.cancel_before_final_count(counts, situation.now));
        }
        if may_hide_tasks {
            return self.await_redeliveries(situation.now);
        }
        Some(Decision::Stop(StopReason::Empty))
    }

    /// Cancels the consumer, after the first `counts` have found the queue empty.
    fn cancel_before_final_count(&mut self, counts: Counts, now: Instant) -> Decision {
        self.progress = Progress::Cancelling;

        // A quorum queue that is electing a leader reports zero tasks and zero consumers, so the final count waits
        // until an election would be over.
        let may_be_electing = counts.includes_cancelled && counts.consumers == 0;
        if may_be_electing {
            self.final_count_at = Some(now + ELECTION_TIME);
        }
        Decision::CancelConsumer
    }

    pub(super) fn on_counts_unknown(&mut self) {
        if self.progress != Progress::Cancelling {
            self.restart();
        }
    }

    fn start_count(&mut self, progress: Progress, retries: &Retries) -> Decision {
        self.progress = progress;
        self.final_count_at = None;
        Decision::Count(retries.queues())
    }

    /// Schedules another count of the empty queue, because the broker may still requeue the tasks of a lost connection.
    /// The worker does not consume meanwhile: other workers in this state would take its consumer for that of their own
    /// lost connection, and they would all wait for each other.
    fn await_redeliveries(&mut self, now: Instant) -> Option<Decision> {
        self.progress = Progress::Cancelling;
        self.final_count_at = Some(now + SLOW_POLL_INTERVAL);

        let text = "the queue is empty, but the broker may still hold tasks for the lost \
                    connection; waiting for them";
        if std::mem::replace(&mut self.has_explained_wait, true) {
            return None;
        }
        Some(Decision::LongWait(text.to_owned()))
    }

    fn has_cancelled(&self, situation: Situation) -> bool {
        self.progress == Progress::Cancelling && situation.phase == Phase::Stopped
    }

    /// Returns when the queue is to be polled next, or `None` if it may not be polled in this `situation`.
    fn poll_due_at(&self, situation: Situation) -> Option<Instant> {
        let may_poll =
            situation.follows_queue && situation.may_count && self.progress == Progress::NotStarted;
        if !may_poll {
            return None;
        }
        Some(self.next_poll.unwrap_or(situation.now))
    }
}
