//! Starts, sizes and replaces the worker's consumer.
//!
//! `basic.qos` applies only to new consumers, and deliveries to an earlier consumer do not count
//! towards the prefetch of the next. So the worker replaces its consumer when:
//!
//! - a slot is free but the prefetch is used up by postponed or slowly settling tasks;
//! - the concurrency or the state of the circuit breaker changes, or tasks no longer run alone;
//! - `--prefetch auto` wants another count. For a lower count, the new consumer starts once the
//!   prefetched tasks have started or were released.

mod state;

pub(super) use state::{Consumer, Phase};

use super::long_tasks::LongTasks;
use super::prefetch::Estimator;
use super::tasks::{POSTPONED, STARTABLE, Stage, WAITING};
use super::{Ack, ConsumeOn, Event, PrefetchMode, QueueKind, Worker, WorkerAction};
use std::num::NonZeroU16;
use std::time::Duration;
use strum::VariantArray as _;
use wq_amqp::{AckToken, Prefetch};
use wq_base::Fault;
use wq_base::terms::TASK;

/// The maximum number of acknowledgements or results in one batch. Larger batches would save little.
const MAX_BATCH: usize = 1000;

impl Worker {
    /// Returns the prefetch count for the consumer that is being started.
    pub fn prefetch(&self) -> Prefetch {
        u16::try_from(self.consumer.limit).unwrap_or(0).into()
    }

    /// Returns how many unacknowledged tasks the worker may hold across all its consumers.
    fn capacity(&self) -> usize {
        match self.settings.prefetch {
            _ if self.takes_one_at_a_time() => 1,
            _ if self.estimator.is_enabled() => self.settings.slots + self.consumer.sized_for,
            Prefetch::AtMost(count) => count.get().into(),
            Prefetch::Unlimited => usize::MAX,
        }
    }

    fn takes_one_at_a_time(&self) -> bool {
        self.health.is_probing() || self.admission.follows_lone_task
    }

    /// Returns how many acknowledgements or results are collected before they are sent together. This is half the
    /// number of tasks that the worker may prefetch, so that new deliveries arrive before the prefetched tasks run out.
    pub(super) fn batch_size(&self) -> usize {
        (self.capacity().saturating_sub(self.settings.slots) / 2).clamp(1, MAX_BATCH)
    }

    pub(super) fn on_opened(
        &mut self,
        allows_prefetching: bool,
        requeue_is_free: bool,
        kind: QueueKind,
    ) {
        self.consumer.requeue_is_free = requeue_is_free;
        self.consumer.queue_kind = kind;
        self.exit
            .on_opened(self.settings.loss_detection_time, requeue_is_free, self.now);

        if !allows_prefetching && self.settings.prefetch_mode == PrefetchMode::AutoUnlessOrdered {
            self.estimator = Estimator::new(PrefetchMode::Fixed);
            self.long_tasks = LongTasks::default();
        }

        self.size_consumer();
    }

    /// Changes the number of slots. A fixed prefetch count changes too, so that it stays as far above the number of
    /// slots as before.
    pub(super) fn on_concurrency(&mut self, slots: NonZeroU16) {
        let previous = u16::try_from(self.settings.slots).unwrap_or(u16::MAX);
        if slots.get() == previous {
            return;
        }

        if let Prefetch::AtMost(count) = &mut self.settings.prefetch {
            *count = slots.saturating_add(count.get().saturating_sub(previous));
        }
        self.settings.slots = slots.get().into();
        self.prepared.forget_from(self.settings.slots);
        self.consumer.request_resize();

        self.report(Event::Concurrency {
            slots: self.settings.slots,
        });
    }

    pub(super) fn consume(&mut self, on: ConsumeOn) {
        // If no consumer may start now (as during a pause), a request for the existing channel is put off. A request
        // for a new channel goes ahead, because the worker needs the channel to count the queue and to acknowledge
        // tasks.
        if on == ConsumeOn::Same && !self.may_consume() {
            self.readiness.on_withheld(on, self.now);
            return;
        }

        self.exit.restart_check();
        if on == ConsumeOn::New || self.remaining_deliveries() > 0 {
            self.size_consumer();
            self.consumer.start(on);
            self.act(WorkerAction::Consume(on));
        }
    }

    /// Chooses the prefetch count of a new consumer. The broker does not count the tasks from earlier consumers towards
    /// it, so the worker could get too many tasks. If tasks are long, the count is therefore reduced by the number of
    /// running tasks. If they are short, the surplus is harmless.
    fn size_consumer(&mut self) {
        self.estimator.on_consumer_requested(self.now);
        self.consumer.sized_for = self.estimator.target();
        self.consumer.needs_resize = false;

        let has_long_tasks = self.estimator.is_enabled()
            && (self.long_tasks.blocks_prefetch() || !self.estimator.tasks_are_short());
        let occupied = if has_long_tasks { self.running() } else { 0 };
        let wanted = self.capacity().saturating_sub(occupied);
        self.consumer.limit = match wanted.min(self.remaining_deliveries()) {
            usize::MAX => usize::MAX,
            limit => limit.clamp(1, u16::MAX.into()),
        };
    }

    pub(super) fn on_consuming(&mut self) {
        let Phase::Starting(on) = self.consumer.phase else {
            return;
        };

        self.consumer.phase = Phase::Consuming;
        self.estimator.on_consumer_started(self.now);

        if self.readiness.is_withheld() || on == ConsumeOn::New {
            // The worker remembers finished tasks for a limited time, to skip their redeliveries. That time starts only
            // here, because nothing can be redelivered before a consumer exists, and a pause may delay that for long.
            self.recently_finished.connected(self.now);
            // `--idle-timeout` starts again, because tasks may have been waiting while the worker had no consumer.
            self.exit.reset_idle_timer(self.now);
        }

        if self.readiness.on_consuming(on) {
            self.announce();
        }
    }

    pub(super) fn on_consumer_withheld(&mut self) {
        if let Phase::Starting(on) = self.consumer.phase {
            self.consumer.phase = Phase::Stopped;
            self.readiness.on_withheld(on, self.now);
        }
    }

    pub(super) fn report_consuming_if_due(&mut self) {
        if self.readiness.take_due(self.is_paused(), self.now) {
            self.announce();
        }
    }

    fn announce(&mut self) {
        self.exit.reset_idle_timer(self.now);
        self.tally.unacknowledged = 0;
        let is_first = !std::mem::replace(&mut self.tally.has_consumed, true);
        self.report(Event::Consuming { is_first });
    }

    pub(super) fn cancel_consumer(&mut self) {
        if self.consumer.phase == Phase::Consuming {
            self.consumer.phase = Phase::Cancelling;
            self.act(WorkerAction::CancelConsumer);
        }
    }

    /// Cancels a consumer with the wrong prefetch count, and starts a new consumer when the worker needs one.
    pub(super) fn adjust_consumer(&mut self) {
        match self.consumer.phase {
            Phase::Consuming if self.has_wrong_prefetch() => self.cancel_consumer(),
            Phase::Stopped if self.needs_consumer() => self.consume(ConsumeOn::Same),
            _ => {}
        }
    }

    fn has_wrong_prefetch(&self) -> bool {
        let consumer = &self.consumer;
        let stalled = self
            .tasks
            .count(&[Stage::PublishingSlowly, Stage::Withdrawing])
            + self.tasks.count(POSTPONED);
        let fills_all_slots = self.estimator.is_enabled() && !self.takes_one_at_a_time();
        let wanted = if fills_all_slots {
            self.settings.slots
        } else {
            0
        };

        let is_too_low = self.settings.ack == Ack::After
            && self.needs_task()
            && consumer.is_starved(stalled, wanted);
        let is_too_high = self.long_tasks.blocks_prefetch()
            && (self.tasks.has(STARTABLE) || (self.is_full() && consumer.credit() > 0));

        is_too_low
            || is_too_high
            || consumer.needs_resize
            || self.estimator.target() != consumer.sized_for
    }

    fn needs_consumer(&self) -> bool {
        let always_consumes = !self.estimator.is_enabled() && !self.exit.is_confirming_empty();
        always_consumes
            || self.readiness.is_withheld()
            || self.needs_task()
            || self.estimator.target() > self.consumer.sized_for
            || (self.settings.transfers
                && self.started() + self.prefetched()
                    < self.settings.slots + self.estimator.target())
    }

    /// Whether a slot is free and no task is waiting for it.
    fn needs_task(&self) -> bool {
        !self.is_full() && !self.tasks.has(STARTABLE)
    }

    /// Returns how many more deliveries the worker may accept under `--max-tasks`. This is the number of further tasks
    /// that may start, plus one for each task in progress whose connection was lost, since it will be redelivered.
    fn remaining_deliveries(&mut self) -> usize {
        if !self.budget.is_limited() {
            return usize::MAX;
        }
        let remaining = self.budget.remaining().saturating_sub(self.prefetched());
        let redeliveries = self.tasks.in_progress().filter(|held| held.token.is_none());
        remaining.saturating_add(redeliveries.count())
    }

    /// Records that the deliveries with these `tokens` are about to be acknowledged. Cancels the consumer first if the
    /// broker could then deliver more tasks than `--max-tasks` allows.
    pub(super) fn before_acknowledging(&mut self, tokens: &[AckToken]) {
        for token in tokens {
            self.consumer.settled(*token);
        }
        if self.consumer.credit() > self.remaining_deliveries() {
            self.cancel_consumer();
        }
    }

    /// Handles the broker's cancellation of the consumer: requeues the waiting tasks, and starts a new consumer.
    /// Running tasks continue and are acknowledged as usual. If the broker has revoked their deliveries, it ignores
    /// that.
    pub(super) fn on_consumer_cancelled(&mut self, reason: String) {
        self.consumer.phase = Phase::Stopped;
        self.consumer.is_counting = false;
        self.exit.restart_check();
        self.long_tasks.forget_other_consumers();

        if self.settings.ack != Ack::Auto {
            for held in self.tasks.take_all(WAITING) {
                self.nack(held.token);
            }
        }

        if !self.is_stopping() {
            self.send_acks();
            self.warn(reason);
            self.consume(ConsumeOn::New);
        }
    }

    /// Forgets the deliveries of a lost connection: discards the waiting tasks, and clears the acknowledgement
    /// tokens of all other tasks.
    fn invalidate_deliveries(&mut self) {
        self.keep_files_for_redelivery();
        self.tasks.take_all(WAITING);

        for mut held in self.tasks.take_all(&[Stage::AckPending]) {
            held.token = None;
            self.queue_ack(held);
        }

        for held in self.tasks.in_progress() {
            held.token = None;
            // The broker will redeliver this task, so an unsent copy of it (such as a retry) would be a duplicate. The
            // copy is withdrawn if the task has no unique ID, because the worker could then not detect the duplicate.
            let has_pending_copy = held.settlement.number > 0 && held.settlement.reply.is_none();
            if has_pending_copy && !held.job.task.has_generated_id() {
                self.actions
                    .push_back(WorkerAction::Withdraw(held.settlement.number));
            }
        }
    }

    /// Resets the state that belonged to the lost connection. Then reconnects, unless the worker is stopping or `fault`
    /// is permanent.
    pub(super) fn on_connection_lost(&mut self, fault: Fault) {
        // A broker that closes a connection itself sends a reply, and requeues the unacknowledged tasks. After a silent
        // break it may keep them out of the queue for a while, which the worker must remember before it exits.
        let broke_silently = fault.reply().is_none();
        if broke_silently && self.settings.ack == Ack::After && self.has_consumed() {
            let all_tasks = self.tasks.iter(Stage::VARIANTS);
            let delivered = all_tasks.filter(|held| held.token.is_some());
            self.exit
                .on_deliveries_lost(delivered.map(|held| &*held.job.task), self.now);
        }

        let detection_time = if broke_silently {
            self.settings.loss_detection_time
        } else {
            Duration::ZERO
        };
        self.exit.on_connection_lost(detection_time, self.now);

        self.consumer = Consumer::default();
        self.readiness.reset();
        self.exit.restart_check();
        self.long_tasks.forget_other_consumers();
        self.recently_finished.disconnected(self.now);

        // With `--ack auto` the broker redelivers nothing, so the worker keeps its tasks.
        if self.settings.ack != Ack::Auto {
            self.invalidate_deliveries();
        }

        if self.is_stopping() {
            self.stop.record_connection_loss(fault);
        } else if fault.is_transient() {
            self.report(Event::Disconnected {
                reason: fault.to_string(),
            });
            self.warn(match self.running() {
                0 => format!("{fault}; reconnecting"),
                1 => format!("{fault}; reconnecting; 1 running {TASK} continues"),
                count => format!("{fault}; reconnecting; {count} running {TASK}s continue"),
            });
            self.act(WorkerAction::Connect);
        } else {
            self.fail(fault);
        }
    }
}

#[cfg(test)]
mod tests;
