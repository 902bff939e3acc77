//! Hands the tasks to the publishing core, and tells what becomes of them.

use super::awaited::{AwaitedResults, no_result_since};
use super::halt::{Backlog, How, Workers};
use super::input::{Pending, PendingTask, TaskInput};
use super::reporter::Reporter;
use crate::amqp::connector::RetryFor;
use crate::amqp::{AckToken, BrokerVersion, Declared, Delivery};
use crate::base::Fault;
use crate::output::progress::TICK;
use crate::publisher::core::{Core, Input, Message, Notice, PublishOutcome, Scope};
use crate::publisher::{Answered, PublisherHooks, ResultsFrom};
use crate::queues::{Destination, QueueType, priority_note};
use crate::task::TaskBody;
use crossbeam_channel::Receiver;
use std::time::Instant;

/// Gives the tasks of an input.
pub(super) struct Sender<'a, 'r> {
    pub(super) pending: Pending,
    pub(super) to: Destination,
    pub(super) results: AwaitedResults,
    pub(super) reporter: &'a mut Reporter<'r>,
    pub(super) workers: Workers,
    /// How long the work queue may be, if that is limited.
    pub(super) backlog: Option<Backlog>,
    /// Why there is no connection, as it was told; `None` until there has been one.
    pub(super) away: Option<String>,
    /// When there was last nothing to send.
    pub(super) idle_at: Instant,
}

impl Sender<'_, '_> {
    /// The input gives nothing for now.
    fn has_nothing(&mut self, core: &Core<PendingTask>, now: Instant) {
        if core.unfinished() == 0 {
            self.idle_at = now;
        }
    }

    /// Whether a task waits for the work queue to be looked at.
    fn waits_for_look(&self) -> bool {
        let is_here = !self.pending.is_halted && !self.pending.read.records.is_empty();
        is_here && (self.backlog.as_ref()).is_some_and(|backlog| backlog.room == 0)
    }

    /// Prints the results whose turn has come, where they are kept in order.
    fn print_due(&mut self) -> Result<(), Fault> {
        self.reporter.print_until(self.results.first())
    }

    /// No result that was on its way will come.
    fn results_gone(&mut self) -> Result<(), Fault> {
        self.reporter.unanswered(&self.results.gone());
        self.print_due()
    }
}

impl PublisherHooks for Sender<'_, '_> {
    type Payload = PendingTask;
    type Arrival = <TaskInput as IntoIterator>::Item;

    fn inbox(&self) -> Option<&Receiver<Self::Arrival>> {
        let may_come = self.pending.read.records.is_empty() && !self.pending.is_halted;
        self.pending.input.as_ref().filter(|_| may_come)
    }

    fn accept(&mut self, came: Option<Self::Arrival>, core: &mut Core<PendingTask>, now: Instant) {
        self.has_nothing(core, now);
        self.pending.accept(came);
    }

    fn feed(&mut self, core: &mut Core<PendingTask>, now: Instant) {
        if !self.pending.has_some() {
            return self.has_nothing(core, now);
        }
        if self.waits_for_look() || self.is_far_ahead() || !core.has_room(&self.to, now) {
            return;
        }
        let Some(mut payload) = self.pending.next() else {
            return;
        };
        if let Some(backlog) = &mut self.backlog {
            backlog.room -= 1;
        }
        self.reporter.counts.sent += 1;
        for warning in self.pending.read.warnings.drain(..) {
            self.reporter.warn(&warning);
        }
        if self.reporter.args.wait {
            let is_shown = self.reporter.printer.shows_tasks();
            let body = is_shown.then(|| TaskBody::whole(payload.task.body.to_vec()));
            self.results.expect(&payload, body);
        }
        if self.reporter.args.wait || self.reporter.args.results.is_some() {
            self.results.address(&mut payload);
        }
        let message = Message {
            number: payload.number,
            to: self.to.clone(),
            payload,
        };
        core.handle(Input::Message(message), now);
    }

    fn verdict(&mut self, verdict: PublishOutcome<PendingTask>) -> Result<(), Fault> {
        match verdict {
            PublishOutcome::Confirmed {
                number, payload, ..
            } => {
                self.reporter.confirmed(&payload);
                if let Some(gone) = self.results.confirmed(number) {
                    self.reporter.unanswered(&[gone]);
                    self.print_due()?;
                }
                Ok(())
            }
            PublishOutcome::Refused {
                number,
                payload,
                fault,
                scope,
            } => {
                self.results.awaited.remove(&number);
                self.reporter.failed(&payload, &fault);
                if scope == Scope::Destination || !self.reporter.args.is_list() {
                    return Err(fault);
                }
                self.reporter.warn(&format!("task {number}: {fault}"));
                self.print_due()
            }
            PublishOutcome::Withdrawn { .. } => Ok(()),
        }
    }

    fn notice(&mut self, notice: Notice) {
        self.reporter.notice(notice);
    }

    fn connected(&mut self, address: &str) -> Result<(), Fault> {
        self.reporter.connected(address);
        self.away = Some(String::new());
        Ok(())
    }

    fn retrying(&mut self, fault: &Fault) {
        let text = fault.to_string();
        if self.away.as_ref() != Some(&text) {
            self.reporter.retrying(fault);
        }
        // It is tried for ever while nothing is to be sent.
        self.away = self.away.take().map(|_| text);
    }

    fn queue_is_of(&mut self, queue_type: QueueType, version: BrokerVersion) {
        let note = priority_note(&self.reporter.queue, queue_type, version);
        if let (Some(note), Some(_)) = (note, self.reporter.args.priority) {
            self.reporter.warn(&note);
        }
    }

    fn give_up(&mut self, fault: Fault, _core: &mut Core<PendingTask>) -> Result<(), Fault> {
        let is_away = self.away.is_some() && !self.reporter.args.wait && fault.is_transient();
        match self.reporter.args.retry_for {
            // It was there, and has not been needed for long since.
            RetryFor::AtMost(limit) if is_away && self.idle_at.elapsed() < limit.max(TICK) => {
                Ok(())
            }
            _ => Err(fault),
        }
    }

    fn tick(
        &mut self,
        core: &mut Core<PendingTask>,
        now: Instant,
    ) -> Result<Option<Instant>, Fault> {
        let mut next = None;
        if self.reporter.bar.is_visible() {
            self.reporter.progress(&self.pending);
            next = Some(now + TICK);
        }
        if !self.only_waits(core) {
            return Ok(next);
        }
        let until = no_result_since(core.progress(), self.reporter.args.wait_timeout, now)?;
        Ok(next.into_iter().chain(until).min())
    }

    fn next_look(&self, core: &mut Core<PendingTask>) -> Option<Instant> {
        if self.waits_for_look() {
            // What is in flight does not count yet.
            let is_due = core.unfinished() == 0 && !core.is_blocked();
            let backlog = self.backlog.as_ref().filter(|_| is_due);
            return backlog.map(|backlog| backlog.next_look);
        }
        let is_waiting = self.to == Destination::Work
            && self.only_waits(core)
            // A request without an answer would end the connection, and the way back for results.
            && !core.is_blocked();
        is_waiting.then(|| self.workers.next_look(core.progress()))?
    }

    fn looked(&mut self, found: Result<Declared, Fault>, now: Instant) -> Result<(), Fault> {
        let (waits, queue) = (self.waits_for_look(), &self.reporter.queue);
        let name = &queue.name;
        if let (true, Some(backlog)) = (waits, &mut self.backlog) {
            if let Some(ready) = backlog.looked(found, queue, now)? {
                self.reporter.note(&format!(
                    "{ready} tasks are waiting in queue `{name}`; pausing (--max-backlog)"
                ));
            }
        } else if self.workers.looked(found, now) {
            let text = format!("no worker is on queue `{name}`; waiting");
            self.reporter.note(&text);
        }
        Ok(())
    }

    /// What is on its way to the broker is always waited for: it will be done.
    fn is_done(&self, core: &mut Core<PendingTask>) -> bool {
        let is_halted = self.pending.is_halted && self.reporter.args.halt.how == How::Now;
        let wants_results = !is_halted && !self.results.awaited.is_empty();
        self.pending.is_over() && !wants_results && core.is_idle()
    }

    fn results(&self) -> Option<ResultsFrom> {
        let queue = self.results.queue.clone();
        let from = queue.map_or(ResultsFrom::DirectReply, ResultsFrom::Queue);
        self.reporter.args.wait.then_some(from)
    }

    fn results_refused(&mut self, fault: Fault) -> Result<(), Fault> {
        // Nothing was sent yet: the queue is declared before.
        self.results.queue = None;
        self.reporter.note(&format!(
            "{fault}; without a results queue, results are lost if the connection breaks"
        ));
        Ok(())
    }

    fn results_lost(&mut self) -> Result<(), Fault> {
        self.reporter.warn("the results queue was deleted");
        self.results_gone()
    }

    fn take_written(&mut self) -> Vec<AckToken> {
        std::mem::take(&mut self.reporter.printer.written)
    }

    fn held_results(&self) -> usize {
        self.reporter.printer.held()
    }

    fn deletes_results(&self) -> bool {
        self.results.awaited.is_empty() && self.held_results() == 0
    }

    fn publishing(&mut self, number: u64) {
        self.results.published(number);
    }

    fn answered(&mut self, delivery: Delivery) -> Answered {
        let (number, taken) = match self.results.came(delivery) {
            Ok(result) => {
                let number = result.number;
                let printed = self.reporter.result(result);
                let printed = printed.and_then(|()| self.print_due());
                if printed.is_ok() {
                    self.halt_if_due();
                }
                (Some(number), printed)
            }
            Err((key, token)) => {
                let printer = &mut self.reporter.printer;
                // One of the two messages is enough.
                let ordered = printer.ordered.as_mut();
                let needless = ordered.and_then(|ordered| ordered.renew(key, token));
                printer.written.push(needless.unwrap_or(token));
                (None, Ok(()))
            }
        };
        Answered { number, taken }
    }

    fn channel_gone(&mut self) -> Result<(), Fault> {
        match self.results.queue {
            // It keeps them.
            Some(_) => Ok(()),
            None => self.results_gone(),
        }
    }
}
