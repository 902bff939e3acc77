//! Records the outcome of each published task, and reports the state of the connection.

use super::Sender;
use crate::input::PendingTask;
use wq_amqp::BrokerVersion;
use wq_base::Fault;
use wq_queue::publisher::core::{Core, Notice, PublishOutcome, Scope};
use wq_queue::publisher::{ConfirmHandler, ConnectionEvent};
use wq_queue::queues::{Destination, priority_note, version_warning};

impl ConfirmHandler<PendingTask> for Sender<'_, '_> {
    /// Records and reports that the broker has confirmed or refused a task. An error stops the sending.
    fn on_outcome(&mut self, outcome: PublishOutcome<PendingTask>) -> Result<(), Fault> {
        match outcome {
            PublishOutcome::Confirmed {
                number, payload, ..
            } => {
                // From now on, tasks in the queue may be this sender's own, and not left over from an earlier job.
                self.looks_for_leftovers = false;

                // An error in recording is returned only after the task has been reported.
                let recorded = self.parts.recorder.confirmed(&payload);

                if !self.config.is_list {
                    self.parts.reporter.sent(&payload.task);
                }

                // The task's result cannot arrive if the channel or queue for it was lost before this confirm.
                let unanswered_id = self.awaited.confirmed(number);
                if let Some(id) = unanswered_id {
                    self.report_unanswered(&[id])?;
                }
                recorded
            }
            PublishOutcome::Refused {
                number,
                payload,
                fault,
                scope,
            } => {
                self.awaited.forget(number);
                self.parts.recorder.failed(&payload);
                self.parts.reporter.failed(&payload.task, &fault);

                // Stop if the refusal applies to every task, or if there is no other task.
                if scope == Scope::Destination || !self.config.is_list {
                    return Err(fault);
                }
                self.parts.reporter.warn(&format!("task {number}: {fault}"));

                // With `--keep-order`, later results need no longer wait for this task.
                self.print_due()
            }
            PublishOutcome::Withdrawn { .. } => Ok(()),
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        self.parts.reporter.notice(notice);
    }

    /// Tells the user about an `event` of the connection, if it deserves a note or a warning.
    fn on_connection(&mut self, event: ConnectionEvent<'_>) {
        let reporter = &self.parts.reporter;
        match event {
            ConnectionEvent::Connected { address, version } => {
                let is_first_connection = !self.outage.has_connected();
                if is_first_connection {
                    self.warn_about_version(version);
                }
                self.outage.connected();
                reporter.connected(address);
            }
            ConnectionEvent::Retrying(fault) => {
                if self.outage.should_report(fault) {
                    reporter.retrying(fault);
                }
            }
            ConnectionEvent::LimitReached(_) => {}
            ConnectionEvent::Unindexed(text) => reporter.warn(text),
            ConnectionEvent::QueueFound(queue, counts) => {
                // Check once whether an earlier job has left tasks in the work queue that no worker takes.
                let is_work_queue = queue == self.config.queue.name.as_str();
                if self.looks_for_leftovers && is_work_queue {
                    self.looks_for_leftovers = false;
                    if counts.ready > 0 && counts.consumers == 0 {
                        reporter.leftovers(counts.ready);
                    }
                }
            }
            ConnectionEvent::QueueDeclared {
                queue_type,
                version,
            } => {
                if self.config.has_priority
                    && let Some(note) = priority_note(&self.config.queue, queue_type, version)
                {
                    reporter.warn(&note);
                }
            }
        }
    }

    fn on_give_up(&mut self, fault: Fault, _core: &mut Core<PendingTask>) -> Result<(), Fault> {
        if !self.results.waits() && self.outage.tolerates(&fault) {
            return Ok(());
        }
        Err(fault)
    }
}

impl Sender<'_, '_> {
    fn warn_about_version(&self, version: BrokerVersion) {
        let Some(text) = version_warning(version, &self.config.queue.name) else {
            return;
        };

        if self.config.destination == Destination::Work {
            self.parts.reporter.warn(&text);
        } else {
            // Warn even with `--quiet`, because the text says that delays may not work, and these tasks have a delay.
            self.parts.reporter.warn_always(&text);
        }
    }
}
