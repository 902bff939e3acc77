//! Finishes the handling of a task: publishes its retry, dead letter or result, then acknowledges or requeues it.
//!
//! A retry, dead letter or result is confirmed before the original is acknowledged. A worker that
//! dies in between leaves both, so the task may run twice but is never lost.
//!
//! Most queues count a requeue as a redelivery. A task that merely goes to other workers is
//! therefore *released*: a copy at the end of the queue replaces it.

use super::consumer::Phase;
use super::settlement::{AttemptReport, Settlement};
use super::tasks::{Held, STARTABLE, Stage};
use super::{
    Ack, Disposition, Event, Outgoing, PublishOutcome, QueueKind, TaskEvent, Worker, WorkerAction,
    messages,
};
use wq_amqp::AckToken;
use wq_base::{Fault, Kind, escape};
use wq_queue::queues::Destination;

const TASK_STAYS: &str = "a failed task cannot be scheduled for a retry or kept as a dead letter and stays in the work queue";

impl Worker {
    /// Starts to carry out `disposition` for a task. Publishes the task's retry, dead letter or other copy, if it needs
    /// one, and then its result, if the sender wants one. The task is acknowledged afterwards.
    pub(super) fn settle(
        &mut self,
        mut held: Held,
        disposition: Disposition,
        report: AttemptReport,
    ) {
        held.settlement = Settlement {
            disposition,
            report,
            ..Settlement::default()
        };

        match disposition {
            Disposition::Done | Disposition::Drop | Disposition::Cancel => {
                self.finished_inputs.add(&held.job.task);
                self.queue_result_or_finish(held);
            }
            // The task's connection is lost, so the broker redelivers it anyway. Publishing a copy would duplicate the
            // task.
            _ if held.token.is_none() => self.leave_to_broker(&held),
            _ => self.publish(held),
        }
    }

    /// Queues the task's result for publishing, if the task will not run again and its sender requested a result.
    /// Otherwise goes on to acknowledge the task.
    fn queue_result_or_finish(&mut self, mut held: Held) {
        let settlement = &mut held.settlement;
        let reply_to = held.job.task.properties.reply_to().unwrap_or_default();
        if !reply_to.is_empty() && settlement.disposition.result_label().is_some() {
            settlement.number = 0;
            settlement.is_reduced = false;
            settlement.reply = self.settings.replies.destination(reply_to);
            if settlement.reply.is_some() {
                self.put(Stage::ResultPending, held);
                return;
            }

            let queue = escape(reply_to.as_bytes());
            let details =
                format!("`{queue}`, which is not allowed; to allow that queue, use --reply-to");
            self.warn_once("a task requests its result in queue ", &details);
        }

        self.finish_settlement(held);
    }

    fn publish(&mut self, mut held: Held) {
        self.tally.messages += 1;
        let number = self.tally.messages;
        held.settlement.number = number;

        let (to, payload) = messages::next(&self.settings, &held.job, &held.settlement, self.wall);
        self.act(WorkerAction::Publish(Box::new(Outgoing {
            number,
            to,
            payload,
        })));

        match held.settlement.disposition {
            // With `--ack auto` the broker has deleted the original task, so the worker must not give up publishing the
            // copy. The task therefore avoids `Stage::Copying`, which gives up after a timeout.
            _ if self.settings.ack == Ack::Auto => self.put(Stage::Publishing, held),
            Disposition::CountRedelivery | Disposition::Release => self.put(Stage::Copying, held),
            _ => self.put(Stage::Publishing, held),
        }
    }

    pub(super) fn on_publish_outcome(&mut self, number: u64, outcome: PublishOutcome) {
        match self.tasks.take_by_message(number) {
            Some(held) if self.settings.ack == Ack::Auto => self.on_republished(held, outcome),
            Some(held) if held.settlement.reply.is_some() => self.on_result_outcome(held, outcome),
            Some(held) => self.on_copy_outcome(held, outcome),
            None => {}
        }
    }

    /// Handles the outcome of publishing a retry, a dead letter or another copy of the task.
    fn on_copy_outcome(&mut self, held: Held, outcome: PublishOutcome) {
        let disposition = held.settlement.disposition;
        match outcome {
            PublishOutcome::Confirmed(queue) => {
                if let Some(delay) = disposition.delay() {
                    self.exit.on_retry(queue, &held.job.task, self.now + delay);
                }
                self.queue_result_or_finish(held);
            }
            PublishOutcome::Refused(fault) => match disposition {
                Disposition::CountRedelivery | Disposition::Release => {
                    self.on_copy_refused(held, &fault);
                }
                Disposition::Defer { .. } => self.on_deferral_refused(held, &fault),
                _ => self.on_failed_task_refused(held, &fault),
            },
            PublishOutcome::Undecided(fault) => match disposition {
                Disposition::CountRedelivery => self.on_count_unconfirmed(held),
                _ => self.requeue_unconfirmed(held, &fault),
            },
            PublishOutcome::Withdrawn => match disposition {
                Disposition::CountRedelivery => self.on_count_unconfirmed(held),
                Disposition::Release => self.requeue(held),
                _ => self.leave_to_broker(&held),
            },
        }
    }

    /// Handles an unconfirmed copy that would only have counted a redelivery. The original runs without that count.
    fn on_count_unconfirmed(&mut self, held: Held) {
        if held.token.is_some() {
            let text =
                "the broker does not let this worker record how often a task was redelivered";
            self.warn_once(
                text,
                "; redelivered tasks still run, but their redeliveries are not counted",
            );
        }
        self.run_uncounted(held);
    }

    /// Handles the outcome of publishing a task's result.
    fn on_result_outcome(&mut self, held: Held, outcome: PublishOutcome) {
        match outcome {
            PublishOutcome::Confirmed(_) => self.finish_settlement(held),
            PublishOutcome::Undecided(fault) => self.on_result_unconfirmed(held, &fault),
            PublishOutcome::Refused(fault) => self.on_result_refused(held, &fault),
            PublishOutcome::Withdrawn => self.leave_to_broker(&held),
        }
    }

    /// Requeues the task of an unconfirmed result, unless the result went directly to a waiting sender. Such a result
    /// counts as sent even without the broker's confirm.
    fn on_result_unconfirmed(&mut self, held: Held, fault: &Fault) {
        let is_direct_reply = matches!(held.settlement.reply, Some(Destination::Reply(_)));
        // A worker whose stdout has failed does not send results at all.
        let counts_as_sent = is_direct_reply && !self.has_lost_output();
        if counts_as_sent {
            self.finish_settlement(held);
        } else {
            self.requeue_unconfirmed(held, fault);
        }
    }

    /// Sends a refused result once more without the command's output. If that cannot help or is refused too, the task
    /// is settled without a result.
    fn on_result_refused(&mut self, mut held: Held, fault: &Fault) {
        if held.settlement.is_reduced || affects_all_messages(fault) {
            let text = "a result could not be delivered; its task counts as done: ";
            self.warn_once(text, &fault.to_string());
            return self.finish_settlement(held);
        }

        let text = format!("{fault}; sending the result without its output");
        self.warn_about(&held, &text);
        held.settlement.is_reduced = true;
        self.publish(held);
    }

    /// Requeues a task whose retry, dead letter or result the broker has not confirmed. Running the task twice is
    /// better than losing it.
    fn requeue_unconfirmed(&mut self, held: Held, fault: &Fault) {
        self.warn_about(&held, &format!("{fault}; the task is requeued"));
        if held.settlement.disposition == Disposition::Done {
            self.tally.requeued_done += 1;
        }

        self.on_unaccepted_outcome(&held);
        self.requeue(held);
    }

    /// Handles a retry or dead letter that the broker refused, by falling back one step: from a retry to a dead letter,
    /// then to a dead letter without failure headers, then to running the task again later. If the broker would refuse
    /// any message, the worker requeues the task and fails instead.
    fn on_failed_task_refused(&mut self, mut held: Held, fault: &Fault) {
        if affects_all_messages(fault) {
            self.requeue(held);
            return self.fail(Fault::new(fault.kind, format!("{TASK_STAYS}: {fault}")));
        }

        if held.settlement.disposition != Disposition::DeadLetter {
            return self.dead_letter_instead_of_retry(held, fault);
        }

        let has_failure_headers = !held.settlement.is_reduced;
        if has_failure_headers && !is_body_too_large(fault) {
            // Try the dead letter again without its failure headers.
            held.settlement.is_reduced = true;
            return self.publish(held);
        }

        self.run_again_later(held, fault);
    }

    /// Dead-letters a task whose retry the broker has refused with `fault`.
    fn dead_letter_instead_of_retry(&mut self, mut held: Held, fault: &Fault) {
        let text =
            format!("a failed task could not be retried ({fault}); it becomes a dead letter");
        self.warn_about(&held, &text);

        let mut report = std::mem::take(&mut held.settlement.report);
        report.reason = format!("{}; could not be retried: {fault}", report.reason);
        self.settle(held, Disposition::DeadLetter, report);
    }

    /// Keeps a task whose dead letter the broker has refused with `fault`, so that the task runs again later.
    fn run_again_later(&mut self, mut held: Held, fault: &Fault) {
        if held.token.is_none() {
            // The connection that delivered the task is lost, so the broker requeues the task.
            return self.leave_to_broker(&held);
        }

        let text = format!("{TASK_STAYS}; it runs again in a minute: {fault}");
        self.warn_about(&held, &text);
        held.settlement = Settlement::default();
        self.put(Stage::Stuck, held);
    }

    /// Handles the broker's refusal of a copy of a task. The copy was meant to count a redelivery, or to hand the task
    /// to other workers.
    fn on_copy_refused(&mut self, mut held: Held, fault: &Fault) {
        let text = "cannot count redeliveries or release prefetched tasks to other workers: ";
        self.warn_once(text, &fault.to_string());

        if affects_all_messages(fault) {
            self.stop_copying();
        }

        let settlement = std::mem::take(&mut held.settlement);
        if settlement.disposition == Disposition::CountRedelivery {
            self.run_uncounted(held);
        } else if self.tally.cannot_copy && self.is_paused() && held.token.is_some() {
            self.put(Stage::Ready, held);
        } else {
            // The broker has refused the copy that would hand this prefetched task to other workers. A plain requeue
            // keeps the task from waiting here behind a long task. It happens only once, since prefetching has stopped.
            self.requeue(held);
        }
    }

    pub(super) fn stop_copying(&mut self) {
        self.tally.cannot_copy = true;
        self.health.on_copies_refused();
    }

    /// Lets a redelivered task run without counting the redelivery, because the broker has not confirmed the copy of
    /// the task that carries the new count.
    fn run_uncounted(&mut self, mut held: Held) {
        held.has_copy = true;
        held.settlement = Settlement::default();
        if held.token.is_some() && !self.merge_duplicate(&held) {
            self.put(Stage::Redelivered, held);
        }
    }

    /// Reports and acknowledges a task, once the broker has confirmed any retry, dead letter, copy or result of it.
    fn finish_settlement(&mut self, mut held: Held) {
        self.exit.reset_idle_timer(self.now);

        let Settlement {
            disposition,
            report,
            ..
        } = std::mem::take(&mut held.settlement);
        let event = match disposition {
            Disposition::Done
            | Disposition::Cancel
            | Disposition::CountRedelivery
            | Disposition::Defer { .. } => None,
            Disposition::Drop => Some(TaskEvent::Dropped),
            Disposition::Retry(delay) => Some(TaskEvent::Retried { delay }),
            Disposition::Requeue | Disposition::Release | Disposition::FreeRetry => {
                Some(TaskEvent::Returned)
            }
            Disposition::DeadLetter => Some(TaskEvent::DeadLettered {
                reason: report.reason,
            }),
        };
        if let Some(event) = event {
            self.report_task(&held, event);
        }

        if disposition.ends_attempt() {
            self.queue_ack(held);
        } else {
            // The task was replaced by a copy that has yet to run. `queue_ack` is bypassed because it would remember
            // the task as finished, and the worker could then skip the copy as a duplicate.
            self.acknowledge(held.token.into_iter().collect());
        }
    }

    /// Queues the acknowledgement of a finished task. If the task's connection is lost, remembers the task instead, so
    /// that its redelivery is skipped.
    pub(super) fn queue_ack(&mut self, held: Held) {
        // If the task is an input of a `worker run` and its connection is lost, the missing acknowledgement does no
        // harm: `worker run` keeps its own record of finished inputs, so this one will not run again.
        if held.token.is_none() && self.finished_inputs.has(&held.job.task) {
            return;
        }

        if held.has_copy || held.token.is_none() {
            self.recently_finished
                .expect_redelivery(self.now, &held.job.task);
        }
        if held.token.is_some() {
            self.put(Stage::AckPending, held);
            return;
        }

        self.tally.unacknowledged += u64::from(!self.is_connected());
        let text = "done, but the connection was lost, so it cannot be acknowledged; the broker \
            will deliver it again";
        self.warn_about(&held, text);
    }

    fn leave_to_broker(&mut self, held: &Held) {
        let text = "failed, but the connection was lost; the broker will deliver it again";
        self.warn_about(held, text);
        self.on_unaccepted_outcome(held);
    }

    pub(super) fn send_results(&mut self) {
        while let Some(held) = self.tasks.take_first(&[Stage::ResultPending]) {
            self.publish(held);
        }
    }

    pub(super) fn send_acks(&mut self) {
        let mut tokens = Vec::new();
        while let Some(held) = self.tasks.take_first(&[Stage::AckPending]) {
            tokens.extend(held.token);
            self.recently_finished.acked(self.now, &held.job.task);
        }
        self.acknowledge(tokens);
    }

    pub(super) fn acknowledge(&mut self, tokens: Vec<AckToken>) {
        if !tokens.is_empty() {
            self.before_acknowledging(&tokens);
            self.act(WorkerAction::Acknowledge(tokens));
        }
    }

    /// Returns a task to the queue for other workers, without counting a redelivery. Most queues count a plain requeue
    /// as a redelivery, so this usually publishes a copy instead. A plain requeue is used if the queue does not count
    /// it and this worker has no consumer that would get the task back, or if no copy can be published.
    pub(super) fn release(&mut self, held: Held) {
        // Even a free requeue sets `TASK_REDELIVERED`, which must not depend on a type that the user has not chosen.
        let is_free = self.consumer.requeue_is_free()
            && self.consumer.queue_kind() == QueueKind::Other
            && self.phase() != Phase::Consuming;

        if is_free || held.token.is_none() || self.tally.cannot_copy {
            self.requeue(held);
        } else {
            self.settle(held, Disposition::Release, AttemptReport::default());
        }
    }

    /// Returns all prefetched tasks to the queue, as copies if necessary, once the consumer has stopped. A worker that
    /// may not publish keeps the tasks instead, because each plain requeue would count towards their redelivery limit.
    pub(super) fn release_prefetched(&mut self) {
        let may_copy = self.settings.ack == Ack::After && !self.tally.cannot_copy;
        if may_copy && self.phase() == Phase::Stopped {
            for held in self.tasks.take_all(STARTABLE) {
                self.release(held);
            }
        }
    }

    /// Requeues a task with `basic.nack`, without publishing a copy, and reports the task as returned.
    pub(super) fn requeue(&mut self, held: Held) {
        self.report(Event::Task(held.job, TaskEvent::Returned));
        self.nack(held.token);
    }

    /// Requeues a delivery without reporting an event. Does nothing if the delivery's connection is lost.
    pub(super) fn nack(&mut self, token: Option<AckToken>) {
        if self.settings.ack == Ack::Auto {
            return;
        }
        if let Some(token) = token {
            self.consumer.settled(token);
            self.stop.on_requeue();
            self.act(WorkerAction::Requeue(token));
        }
    }
}

/// Whether the broker has refused a message with `fault` because of the size of its body.
fn is_body_too_large(fault: &Fault) -> bool {
    const PRECONDITION_FAILED: u16 = 406;
    fault
        .reply()
        .is_some_and(|reply| reply.code == PRECONDITION_FAILED)
}

/// Whether `fault`, with which the broker has refused one message, would apply to any other message too.
fn affects_all_messages(fault: &Fault) -> bool {
    [Kind::Refused, Kind::Queue, Kind::Config, Kind::NotAmqp].contains(&fault.kind)
}
