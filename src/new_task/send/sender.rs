//! The publisher's client in `new_task`: routes the driver's calls to the components.

use super::awaited::{AwaitedResults, Unexpected};
use super::backlog::Backlog;
use super::outage::Outage;
use crate::amqp::connector::Connector;
use crate::amqp::{AckToken, Declared, Delivery};
use crate::base::{Fault, counted};
use crate::new_task::config::{ResultsConfig, SendConfig};
use crate::new_task::halt::HaltMode;
use crate::new_task::history::BatchHistory;
use crate::new_task::input::{Chunk, Pending, PendingTask};
use crate::new_task::recorder::Recorder;
use crate::new_task::reporter::Reporter;
use crate::new_task::results::{Printer, StallWatch, TaskResult, wait_deadline};
use crate::output::progress::TICK;
use crate::publisher::core::{Core, Input, Message, Notice, PublishOutcome, Scope};
use crate::publisher::{
    Client, ConfirmHandler, ConnectionEvent, MessageSource, QueuePoller, Receipt, ResultEvent,
    ResultSink, ResultSource,
};
use crate::queues::{Destination, priority_note};
use crate::task::TaskBody;
use crossbeam_channel::Receiver;
use std::time::Instant;

/// The default for `--ahead` with `--halt`: enough for a few dozen slots.
const HALT_AHEAD: usize = 100;

/// How far `--keep-order` sends ahead of its output. The broker scans all held results for each
/// out-of-order ack. At a thousand short tasks a second, this covers a slow task of ten seconds.
const ORDERED_AHEAD: usize = 10_000;

/// The components that outlive the publisher, because the summary and the exit code need them.
pub struct Components<'r> {
    pub pending: Pending,
    pub recorder: Recorder,
    /// Present during the run, with `--history`.
    pub history: Option<BatchHistory>,
    pub printer: Printer,
    pub reporter: Reporter<'r>,
}

impl Components<'_> {
    /// Prints what the reader has noticed since the last call.
    pub fn warn_about_input(&mut self) {
        for text in self.pending.take_corrections() {
            self.reporter.warn(text);
        }
        for text in self.pending.take_warnings() {
            self.reporter.warn_always(&text);
        }
    }
}

/// Feeds tasks to the publisher and handles their confirms and results.
pub struct Sender<'a, 'r> {
    config: &'a SendConfig,
    results: &'a ResultsConfig,
    connector: &'a Connector,
    parts: &'a mut Components<'r>,
    awaited: AwaitedResults,
    backlog: Option<Backlog>,
    stall_watch: StallWatch,
    outage: Outage,
    /// The core's latest confirm or result, as of the last tick.
    last_progress: Instant,
}

impl<'a, 'r> Sender<'a, 'r> {
    pub fn new(
        config: &'a SendConfig,
        results: &'a ResultsConfig,
        connector: &'a Connector,
        awaited: AwaitedResults,
        parts: &'a mut Components<'r>,
    ) -> Self {
        let now = Instant::now();
        let backlog = |max| Backlog::new(max, config.backlog_timeout, now);
        Self {
            config,
            results,
            connector,
            parts,
            awaited,
            backlog: config.max_backlog.map(backlog),
            stall_watch: StallWatch::default(),
            outage: Outage::new(connector.retry_for, now),
            last_progress: now,
        }
    }

    pub fn into_awaited(self) -> AwaitedResults {
        self.awaited
    }

    fn input_is_idle(&mut self, core: &Core<PendingTask>, now: Instant) {
        if core.unfinished() == 0 {
            self.outage.idle(now);
        }
    }

    /// Whether `--max-backlog` holds back a task until the next poll.
    fn waits_for_backlog(&self) -> bool {
        let is_full = self
            .backlog
            .as_ref()
            .is_some_and(|backlog| !backlog.has_room());
        is_full && self.parts.pending.has_task()
    }

    /// Whether too many results are outstanding. Sent tasks still run after a halt, and results
    /// that wait for an earlier one pile up in the broker.
    fn is_too_far_ahead(&self) -> bool {
        let may_halt = self.results.halt.mode != HaltMode::Never;
        let limit = self.results.ahead.map(|limit| limit.get() as usize);
        let limit = limit.or(may_halt.then_some(HALT_AHEAD));
        let unprinted = self.awaited.len() + self.parts.printer.held();
        limit.is_some_and(|limit| self.awaited.len() >= limit)
            || self.parts.printer.keeps_order()
                && unprinted >= ORDERED_AHEAD.max(limit.unwrap_or(0))
    }

    /// Whether only a result can bring progress.
    fn waits_for_results(&self, core: &mut Core<PendingTask>) -> bool {
        let may_send = !self.parts.pending.is_finished() && !self.is_too_far_ahead();
        self.results.waits() && !may_send && core.is_idle()
    }

    /// Registers a task that is about to be published.
    fn register(&mut self, pending: &mut PendingTask) {
        if self.config.is_list && self.parts.recorder.counts().sent == 0 {
            if let Some(batch) = self.parts.pending.batch() {
                self.parts.reporter.cancel_hint("these tasks", &batch);
            }
        }
        self.parts.recorder.sent();
        if let Some(backlog) = &mut self.backlog {
            backlog.admit();
        }
        if self.results.waits() {
            let needs_body = self.parts.printer.needs_bodies();
            let body = needs_body.then(|| TaskBody::whole(pending.task.body.to_vec()));
            self.awaited.expect(pending, body);
        }
        if self.results.are_requested() {
            self.awaited.set_reply_to(pending);
        }
    }

    fn handle_result(&mut self, result: TaskResult) -> Result<(), Fault> {
        self.parts.recorder.answered(&result);
        self.parts
            .printer
            .accept(result, &mut self.parts.reporter)?;
        self.print_due()?;
        self.halt_if_due();
        Ok(())
    }

    /// Prints the held results that no longer wait for an earlier one.
    fn print_due(&mut self) -> Result<(), Fault> {
        self.parts
            .printer
            .print_until(self.awaited.first(), &mut self.parts.reporter)
    }

    fn report_unanswered(&mut self, ids: &[String]) -> Result<(), Fault> {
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
            let reason = halt.reason(results);
            let next = match halt.mode {
                HaltMode::Now => "not waiting for results".to_owned(),
                _ => format!("waiting for {}", counted(outstanding, "result")),
            };
            let text = format!("{reason} (--halt); sending no more tasks, {next}");
            self.parts.reporter.warn(&text);
        }
    }

    fn draw_progress(&mut self) {
        let parts = &mut *self.parts;
        let counts = parts.recorder.counts();
        if !self.config.is_list {
            parts.reporter.draw_waiting_for_one();
        } else if self.results.waits() && parts.pending.is_finished() {
            parts
                .reporter
                .draw_waiting(parts.recorder.results(), counts);
        } else {
            parts
                .reporter
                .draw_sending(parts.pending.position(), counts);
        }
    }
}

impl Client for Sender<'_, '_> {
    fn result_sink(&mut self) -> Option<&mut dyn ResultSink> {
        if self.results.waits() {
            Some(self)
        } else {
            None
        }
    }

    fn queue_poller(&mut self) -> Option<&mut dyn QueuePoller<PendingTask>> {
        Some(self)
    }
}

impl MessageSource for Sender<'_, '_> {
    type Payload = PendingTask;
    type Item = Result<Chunk, Fault>;

    fn inbox(&self) -> Option<&Receiver<Self::Item>> {
        let pending = &self.parts.pending;
        pending.chunks().filter(|_| !pending.is_halted())
    }

    fn accept(&mut self, item: Option<Self::Item>, core: &mut Core<PendingTask>, now: Instant) {
        self.input_is_idle(core, now);
        self.parts.pending.accept(item);
    }

    fn feed(&mut self, core: &mut Core<PendingTask>, now: Instant) {
        self.parts.pending.refill();
        self.parts.warn_about_input();
        if !self.parts.pending.has_task() {
            return self.input_is_idle(core, now);
        }
        let destination = &self.config.destination;
        if self.waits_for_backlog() || self.is_too_far_ahead() || !core.has_room(destination, now) {
            return;
        }
        let Some(mut payload) = self.parts.pending.next_task() else {
            return;
        };
        self.register(&mut payload);
        let message = Message {
            number: payload.number,
            to: destination.clone(),
            payload,
        };
        core.handle(Input::Message(message), now);
    }

    fn tick(
        &mut self,
        core: &mut Core<PendingTask>,
        now: Instant,
    ) -> Result<Option<Instant>, Fault> {
        self.parts.recorder.flush()?;
        if let Some(history) = &mut self.parts.history {
            history.update(self.parts.recorder.counts(), &self.parts.pending);
        }
        self.last_progress = core.progress();
        let mut redraw = None;
        if self.parts.reporter.has_bar() {
            self.draw_progress();
            redraw = Some(now + TICK);
        }
        if !self.waits_for_results(core) {
            return Ok(redraw);
        }
        let deadline = wait_deadline(self.last_progress, self.results.wait_timeout, now)?;
        Ok(redraw.into_iter().chain(deadline).min())
    }

    /// Even `--halt now` waits for outstanding confirms, because those tasks will run.
    fn is_done(&self, core: &mut Core<PendingTask>) -> bool {
        let pending = &self.parts.pending;
        let skips_results = pending.is_halted() && self.results.halt.mode == HaltMode::Now;
        pending.is_finished() && (skips_results || self.awaited.is_empty()) && core.is_idle()
    }
}

impl ConfirmHandler<PendingTask> for Sender<'_, '_> {
    fn on_outcome(&mut self, outcome: PublishOutcome<PendingTask>) -> Result<(), Fault> {
        match outcome {
            PublishOutcome::Confirmed {
                number, payload, ..
            } => {
                let recorded = self.parts.recorder.confirmed(&payload);
                if !self.config.is_list {
                    self.parts.reporter.sent(&payload.task);
                }
                if let Some(id) = self.awaited.confirmed(number) {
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
                if scope == Scope::Destination || !self.config.is_list {
                    return Err(fault);
                }
                self.parts.reporter.warn(&format!("task {number}: {fault}"));
                self.print_due()
            }
            PublishOutcome::Withdrawn { .. } => Ok(()),
        }
    }

    fn on_notice(&mut self, notice: Notice) {
        self.parts.reporter.notice(notice);
    }

    fn on_connection(&mut self, event: ConnectionEvent<'_>) {
        let reporter = &self.parts.reporter;
        match event {
            ConnectionEvent::Connected { address } => {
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
            ConnectionEvent::QueueDeclared {
                queue_type,
                version,
            } => {
                let note = priority_note(&self.config.queue, queue_type, version);
                if let Some(note) = note.filter(|_| self.config.has_priority) {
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

    fn on_event(&mut self, event: ResultEvent) -> Result<(), Fault> {
        match event {
            ResultEvent::Publishing(number) => self.awaited.published(number),
            ResultEvent::ChannelClosed if self.awaited.queue().is_some() => {}
            ResultEvent::ChannelClosed => self.abandon_results()?,
            ResultEvent::QueueDeleted => {
                self.parts.reporter.warn("the results queue was deleted");
                self.abandon_results()?;
            }
            ResultEvent::QueueRefused(fault) => {
                // The queue is declared before the first publish, so no task refers to it yet.
                self.awaited.use_direct_reply();
                self.parts.reporter.note(&format!(
                    "{fault}; without a results queue, results are lost if the connection breaks"
                ));
            }
            ResultEvent::QueueUnavailable(fault) => {
                if self.outage.should_report(&fault) {
                    self.parts.reporter.warn(&format!("{fault}; retrying"));
                }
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

impl QueuePoller<PendingTask> for Sender<'_, '_> {
    fn next_poll(&self, core: &mut Core<PendingTask>) -> Option<Instant> {
        if core.is_blocked() {
            // An unanswered request would cost the connection, and any direct replies with it.
            return None;
        }
        if self.waits_for_backlog() {
            // The queue's length does not include unconfirmed tasks.
            let backlog = self.backlog.as_ref().filter(|_| core.unfinished() == 0);
            return backlog.map(Backlog::next_poll);
        }
        if self.config.destination == Destination::Work && self.waits_for_results(core) {
            return self.stall_watch.next_poll(core.progress());
        }
        None
    }

    fn on_poll(&mut self, reply: Result<Declared, Fault>, now: Instant) -> Result<(), Fault> {
        let is_for_backlog = self.waits_for_backlog();
        if let Some(backlog) = self.backlog.as_mut().filter(|_| is_for_backlog) {
            if let Some(ready) = backlog.on_poll(reply, &self.config.queue, now)? {
                let name = &self.config.queue.name;
                self.parts.reporter.note(&format!(
                    "{ready} tasks are waiting in queue `{name}`; pausing (--max-backlog)"
                ));
            }
        } else if let Some(stall) = self.stall_watch.on_poll(reply, self.last_progress, now) {
            let stall = stall.check_for_pause(self.connector, &self.config.queue.name);
            self.parts.reporter.stall(stall);
        }
        Ok(())
    }
}
