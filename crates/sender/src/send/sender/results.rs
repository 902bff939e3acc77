//! Receives the results of `--wait`, prints them, and applies `--halt`.

use super::Sender;
use crate::halt::HaltMode;
use crate::results::{TaskResult, wait_deadline};
use crate::send::awaited::Unexpected;
use std::time::Instant;
use wq_amqp::{AckToken, Delivery};
use wq_base::{Fault, counted};
use wq_queue::publisher::{Receipt, ResultEvent, ResultSink, ResultSource};

impl ResultSink for Sender<'_, '_> {
    fn source(&self) -> ResultSource {
        let queue = self.awaited.queue().cloned();
        queue.map_or(ResultSource::DirectReply, ResultSource::Queue)
    }

    fn receive(&mut self, delivery: Delivery) -> Receipt {
        match self.awaited.receive(delivery) {
            Ok(result) => Receipt {
                number: Some(result.number),
                handled: self.handle_result(result),
            },
            Err(Unexpected { key, token }) => {
                if !self.parts.printer.merge_duplicate(key, token) {
                    self.parts.printer.discard(token);
                }
                Receipt {
                    number: None,
                    handled: Ok(()),
                }
            }
        }
    }

    /// Handles an `event` that affects whether and how results can arrive. An error stops the sending.
    fn on_event(&mut self, event: ResultEvent) -> Result<(), Fault> {
        match event {
            ResultEvent::Publishing(number) => self.awaited.published(number),
            // Results in a queue outlive the channel, but results that come by direct reply-to do not.
            ResultEvent::ChannelClosed if self.awaited.queue().is_some() => {}
            ResultEvent::ChannelClosed => self.abandon_results()?,
            ResultEvent::QueueDeleted => {
                self.parts.reporter.warn("the results queue was deleted");
                self.abandon_results()?;
            }
            ResultEvent::QueueRefused(fault) => {
                // Receive the results by RabbitMQ's direct reply-to instead of the refused queue. No task has that
                // queue as its `reply_to` yet, because the queue is declared before the first publish.
                self.awaited.use_direct_reply();
                self.parts.reporter.note(&format!(
                    "{fault}; without a results queue, results are lost if the connection breaks"
                ));
            }
            ResultEvent::QueueUnavailable(fault) => {
                if self.outage.should_report(&fault) {
                    self.parts.reporter.warn(&format!("{fault}; retrying"));
                }
                // Fail if `--wait-timeout` has expired.
                wait_deadline(
                    self.last_progress,
                    self.results.wait_timeout,
                    Instant::now(),
                )?;
            }
        }
        Ok(())
    }

    fn take_acks(&mut self) -> Vec<AckToken> {
        self.parts.printer.take_acks()
    }

    fn held(&self) -> usize {
        self.parts.printer.held()
    }

    fn is_drained(&self) -> bool {
        self.awaited.is_empty() && self.held() == 0
    }
}

impl Sender<'_, '_> {
    fn handle_result(&mut self, result: TaskResult) -> Result<(), Fault> {
        self.parts.recorder.answered(&result);
        self.parts
            .printer
            .accept(result, &mut self.parts.reporter)?;

        self.print_due()?;
        self.halt_if_due();
        Ok(())
    }

    /// Prints the results that `--keep-order` has held back and whose turn has come.
    pub(super) fn print_due(&mut self) -> Result<(), Fault> {
        self.parts
            .printer
            .print_until(self.awaited.first(), &mut self.parts.reporter)
    }

    pub(super) fn report_unanswered(&mut self, ids: &[String]) -> Result<(), Fault> {
        self.parts.recorder.unanswered(ids.len() as u64);
        self.parts.reporter.unanswered(ids);
        self.print_due()
    }

    fn abandon_results(&mut self) -> Result<(), Fault> {
        let ids = self.awaited.abandon();
        self.report_unanswered(&ids)
    }

    fn halt_if_due(&mut self) {
        let halt = self.results.halt;
        let results = self.parts.recorder.results();
        let pending = &mut self.parts.pending;
        if pending.is_halted() || !halt.is_due(results, pending.total()) {
            return;
        }

        let outstanding = self.awaited.len() as u64;
        let is_early = !pending.is_finished() || outstanding > 0;
        pending.halt();

        if is_early {
            let reason = halt.reason(results, "task");
            let next = match halt.mode {
                HaltMode::Now => "not waiting for results".to_owned(),
                _ => format!("waiting for {}", counted(outstanding, "result")),
            };
            let text = format!("{reason} (--halt); sending no more tasks, {next}");
            self.parts.reporter.warn(&text);
        }
    }
}
