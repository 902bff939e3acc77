//! Decides what happens to each delivery. A new task waits for a slot. A redelivered task may instead be merged with
//! the same task that still runs here, be skipped as done, have its redelivery counted, or be dead-lettered.

use super::recently_finished::is_same_task;
use super::settlement::AttemptReport;
use super::tasks::{Held, STARTED, Stage};
use super::{Ack, Disposition, Event, QueueKind, TaskEvent, Worker};
use std::sync::Arc;
use std::time::Duration;
use wq_amqp::AckToken;
use wq_base::{Fault, Kind, counted};
use wq_queue::task::headers;
use wq_slots::DeliveredTask;

/// The delivery count at which the worker dead-letters a task from a quorum queue. It is below 20, at which such a
/// queue silently discards a task by default (since RabbitMQ 4.0). The margin of 5 deliveries allows for workers that
/// die before the broker has confirmed the dead letter.
const MAX_DELIVERY_COUNT: u64 = 15;

/// How long the worker keeps a failed task that the broker refuses to accept as a dead letter, before it requeues the
/// task. This is less than the 30 minutes after which the broker revokes a delivery by default.
const MAX_STUCK_AGE: Duration = Duration::from_mins(20);

impl Worker {
    pub(super) fn on_delivery(&mut self, job: DeliveredTask, token: AckToken) {
        self.estimator.record_delivery(&job.task);
        self.consumer.delivered(token);
        self.exit.on_delivery(&job.task, job.redelivered, self.now);

        // A task can be a repeat without having the redelivered flag: a killed broker may forget a delivery, and
        // RabbitMQ 4.3 counts no redelivery after it has cancelled the consumer itself.
        let may_be_repeat = job.redelivered
            || self.recently_finished.expects_any(self.now)
            || self.tasks.iter(STARTED).any(|held| held.token.is_none());
        let needs_check = redeliveries(&job) > 0 || (may_be_repeat && job.task.has_generated_id());
        let held = Held::new(job, token, self.now);

        if self.settings.is_simulated && held.job.task.properties.header(headers::RUN).is_some() {
            self.leave_input_of_run(held);
        } else if self.finished_inputs.has(&held.job.task) {
            self.skip_finished(held);
        } else if self.settings.ack == Ack::Never && self.needs_renewal(&held) {
            self.settle(held, Disposition::CountRedelivery, AttemptReport::default());
        } else if self.settings.ack != Ack::After || !needs_check {
            self.put(Stage::Ready, held);
        } else if self.needs_renewal(&held) && self.may_still_run(&held) {
            self.renew(held);
        } else if !self.merge_duplicate(&held) {
            self.classify_redelivery(held);
        }
    }

    /// Stops the worker with an error, because it has no command but has received an input of a `worker run`. Its
    /// simulated work would otherwise count as a success of that input.
    fn leave_input_of_run(&mut self, held: Held) {
        self.put(Stage::Ready, held);

        let queue = &self.settings.queue;
        let text = format!(
            "queue `{queue}` has the inputs of a `worker run`, and this worker has no COMMAND; to \
             join the job, here or with -S HOSTS, run this where the job was started:"
        );
        let join = format!("worker {}", queue.as_option("--job"));
        self.fail(Fault::new(Kind::Config, text).with_commands(vec![join]));
        self.stop.forbid_starts();
    }

    /// Whether `held` is near the delivery limit of its quorum queue, and a copy can take its place.
    fn needs_renewal(&self, held: &Held) -> bool {
        // A worker that only looks at tasks, or simulates them, must not rewrite an application's messages.
        let does_real_work = self.settings.ack == Ack::After && !self.settings.is_simulated;
        let may_copy = does_real_work || self.consumer.queue_kind() == QueueKind::Tutorial;

        may_copy
            && !self.tally.cannot_copy
            && headers::is_near_delivery_limit(&held.job.task.properties)
    }

    /// Replaces the task with a copy, whose deliveries the queue counts from zero. The copy drops the queue's count,
    /// because a task that still runs has not killed its worker.
    fn renew(&mut self, mut held: Held) {
        let task = &held.job.task;
        let properties = task
            .properties
            .clone()
            .without_header(headers::DELIVERY_COUNT);
        held.job.task = Arc::new(task.with(properties));

        self.settle(held, Disposition::CountRedelivery, AttemptReport::default());
    }

    /// Whether `held` looks like a task that runs here, and whose delivery was lost with its connection.
    fn may_still_run(&self, held: &Held) -> bool {
        self.tasks.iter(STARTED).any(|started| {
            started.token.is_none() && is_same_task(&started.job.task, &held.job.task)
        })
    }

    /// Returns whether the delivery `new` duplicates a task that this worker already has in progress. If so, that task
    /// continues with the acknowledgement token of `new`. Its old delivery is acknowledged, since that was either
    /// revoked by the broker or is a surplus copy.
    pub(super) fn merge_duplicate(&mut self, new: &Held) -> bool {
        // Without a unique ID, two different tasks may look the same, so they are never merged.
        if !new.job.task.has_generated_id() {
            return false;
        }

        let is_original = |held: &Held| {
            // A task for which the worker is publishing a replacement copy is not matched. The new delivery may be that
            // very copy, which must stay a separate task.
            let is_replaced = !held.settlement.disposition.ends_attempt() && held.token.is_some();
            !is_replaced && is_same_task(&held.job.task, &new.job.task)
        };
        let Some(original) = self.tasks.in_progress().find(|held| is_original(held)) else {
            return false;
        };

        let old = std::mem::replace(&mut original.token, new.token);
        self.acknowledge(old.into_iter().collect());
        true
    }

    /// Decides what happens to a task that may have been delivered before: it waits, is skipped as already done, is
    /// replaced by a copy that counts the redelivery, or is dead-lettered.
    pub(super) fn classify_redelivery(&mut self, mut held: Held) {
        let count = redeliveries(&held.job);
        held.runs_alone = self.must_run_alone(count);

        // A stopping worker that starts no more tasks only holds the task until it is requeued.
        if !self.stop.allows_starts() {
            return self.put(Stage::Ready, held);
        }

        if self.may_still_run(&held) {
            return self.put(Stage::Duplicate, held);
        }

        let task = &held.job.task;
        let has_finished_here = self.recently_finished.remove_if_finished(self.now, task);
        if has_finished_here {
            return self.skip_already_done(held);
        }

        if let Some(report) = self.redelivery_limit_report(&held) {
            return self.settle(held, Disposition::DeadLetter, report);
        }

        // The count must be stored in a copy before the task runs, because the task may kill this worker.
        let needs_counting_copy =
            self.counts_redeliveries() && headers::uncounted(task, held.job.redelivered) > 0;
        if needs_counting_copy || self.needs_renewal(&held) {
            let text = format!("redelivery {count}: {}", task.line());
            self.report(Event::Detail(text));
            self.settle(held, Disposition::CountRedelivery, AttemptReport::default());
        } else if count > 0 {
            self.put(Stage::Redelivered, held);
        } else {
            self.put(Stage::Ready, held);
        }
    }

    /// Whether a task that was redelivered `count` times must run with no other task in the worker. A task that has
    /// used half of its allowed redeliveries may be killing its workers.
    fn must_run_alone(&self, count: u64) -> bool {
        // The minimum is two redeliveries, because any crash or restart causes one.
        let threshold = self.settings.max_redeliveries.div_ceil(2).max(2);
        self.counts_redeliveries() && count >= u64::from(threshold)
    }

    /// Acknowledges a task without running it, because it has finished here and only its acknowledgement was lost.
    fn skip_already_done(&mut self, held: Held) {
        self.report_task(&held, TaskEvent::Skipped);
        let text = "already done; removed from the queue without running it again";
        self.report(Event::Note(format!("{text}: {}", held.job.task.line())));
        self.queue_ack(held);
    }

    /// Tries again with a failed task that the broker has refused to accept as a dead letter. Requeues the task instead
    /// if the worker has held it too long.
    pub(super) fn retry_stuck(&mut self, held: Held) {
        if held.delivered_at + MAX_STUCK_AGE <= self.now {
            self.requeue(held);
        } else if let Some(report) = self.redelivery_limit_report(&held) {
            self.settle(held, Disposition::DeadLetter, report);
        } else {
            self.put(Stage::Redelivered, held);
        }
    }

    /// Returns the failure report with which to dead-letter the task if it was redelivered too often, and otherwise
    /// `None`.
    fn redelivery_limit_report(&self, held: &Held) -> Option<AttemptReport> {
        let count = redeliveries(&held.job);
        let limit = u64::from(self.settings.max_redeliveries);
        let delivery_count = headers::count(&held.job.task, headers::DELIVERY_COUNT);
        let is_near_queue_limit = delivery_count >= MAX_DELIVERY_COUNT
            && self.consumer.queue_kind() != QueueKind::Default
            && !self.tally.cannot_copy;
        if limit == 0 || (count < limit && !is_near_queue_limit) {
            return None;
        }

        let times = counted(count, "time");
        let reason = format!("was returned {times}: its workers died or returned it");
        Some(AttemptReport::not_run(reason))
    }

    /// Whether the worker counts redeliveries. This needs permission to publish, because the worker stores the count in
    /// a header of a new copy of the task.
    pub(super) fn counts_redeliveries(&self) -> bool {
        self.settings.max_redeliveries > 0 && !self.tally.cannot_copy
    }
}

fn redeliveries(job: &DeliveredTask) -> u64 {
    headers::redeliveries(&job.task, job.redelivered)
}
