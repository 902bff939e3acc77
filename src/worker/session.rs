//! The main loop: what happens goes to the core, and what follows is carried out.
//!
//! One thread owns the connection and all state, and it alone acknowledges. Other threads write to its inbox.

use super::connection::{BrokerInfo, Subscription};
use super::core::{
    Action, CannotRun, ConsumeOn, End, Event, ExitStatus, Input, Job, Moment, Outcome, Outgoing,
    PublishOutcome, Reason, StopSignal, Worker,
};
use super::inbox::Incoming;
use super::setup::Setup;
use super::slots::{RunOutput, SlotRequest, Slots};
use super::{monitoring::Monitoring, paused_mark, publishing::Publishing, reporter::Reporter};
use crate::base::{ExitCode, Fault, Kind};
use crate::queues::Destination;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a signal may take that ends the reader of stdout, too.
const SIGNAL_COMES: Duration = Duration::from_millis(100);

/// How long it may take to hear that a command has ended that was killed.
const AFTER_KILL: Duration = Duration::from_secs(1);

/// What ends the loop over one consumer, or without any.
pub enum Interrupt {
    Connect,
    Consume(ConsumeOn),
    End(End),
    Lost(Fault),
}

impl From<Fault> for Interrupt {
    fn from(fault: Fault) -> Self {
        Self::Lost(fault)
    }
}

/// A worker at work.
pub struct Session<'a> {
    pub setup: &'a Setup<'a>,
    pub core: Worker,
    /// `None`: there is no command.
    pub slots: Option<Slots>,
    /// Then the work is pretended: when it ends, and in which slot.
    pub pretended: BTreeSet<(Instant, usize)>,
    pub reporter: Reporter<'a>,
    pub publishing: Publishing,
    pub broker_info: BrokerInfo,
    pub monitoring: Monitoring,
    /// While the host is busy.
    pub paused: Option<paused_mark::PausedMark>,
}

impl Session<'_> {
    /// Works to the end.
    pub fn run(mut self) -> Result<ExitCode, Fault> {
        let End { reason, fault } = self.work();
        self.show();
        self.reporter.bars.clear();
        let (fault, unwritten) = (fault.or(self.finish_lines()), self.reporter.failure());
        if self.core.is_told_to_stop() && unwritten.is_some() {
            let text = "stdout could not be written any more; finished tasks count all the same";
            self.reporter.warn(text);
        }
        self.reporter.stopped(reason.into());
        match (fault, self.reporter.failure()) {
            (None, _) if reason == Reason::Interrupted => Ok(ExitCode::INTERRUPTED),
            (Some(fault), _) | (_, Some(fault)) => Err(fault),
            _ if self.setup.args.work.fail && self.reporter.has_given_up() => Ok(ExitCode::FAILURE),
            _ => Ok(ExitCode::DONE),
        }
    }

    /// Waits for the end of commands that read lines. Returns what was wrong with them.
    fn finish_lines(&mut self) -> Option<Fault> {
        let Setup { core, inbox, .. } = self.setup;
        let slots = self.slots.as_mut().filter(|_| core.reads_lines)?;
        slots.close();
        let until = Instant::now() + core.ending.kill_after? + AFTER_KILL;
        let mut finished = Vec::new();
        while finished.len() < core.slots {
            match inbox.recv_deadline(until) {
                Ok(Incoming::Finished(Err(fault))) if fault.kind == Kind::Other => {
                    self.reporter.warn(&fault.to_string());
                    finished.push(Ok(()));
                }
                Ok(Incoming::Finished(result)) => finished.push(result),
                Ok(Incoming::Input(Input::Signal)) => slots.signal(StopSignal::Term),
                Ok(_) => {}
                Err(_) => break,
            }
        }
        finished.into_iter().find_map(Result::err)
    }

    /// One round: carries out what is to be done, waits, and takes in all that has come.
    pub fn round(&mut self, on: &mut Subscription) -> Result<(), Interrupt> {
        self.follow(Some(on))?;
        self.count_for_the_terminal(on)?;
        self.show();
        if let Some(slots) = &self.slots {
            let has_lines = self.setup.core.reads_lines && self.core.waiting() > 0;
            if slots.offer(self.core.next_tasks()) || (has_lines && self.core.is_full()) {
                slots.rest(self.time_left());
            }
        }
        let event = on.consuming.wait(&self.setup.inbox, self.time_left());
        // Before anything else, which may change what is next.
        if let Some(went_on) = self.slots.as_ref().map(Slots::take_back) {
            for (slot, at, ran) in went_on {
                let outcome = self.pass_on(slot, ran);
                self.core.handle(at, Input::WentOn(slot, outcome));
            }
            self.tell_all();
            self.reporter.flush();
            self.slots.iter().for_each(Slots::told);
        }
        self.take_in(on, event)?;
        self.empty_inbox();
        Ok(())
    }

    /// How long nothing is due.
    pub fn time_left(&self) -> Duration {
        let pretended = self.pretended.first().map(|(at, _)| *at);
        let shown = [self.monitoring.wakes_at(), self.reporter.wakes_at()];
        let due = [self.core.wakes_at(), pretended].into_iter().chain(shown);
        let left = |at: Instant| at.saturating_duration_since(Instant::now());
        due.flatten().min().map_or(Duration::MAX, left)
    }

    /// Shows where the worker stands: on the terminal, and to those who watch.
    pub fn show(&mut self) {
        self.reporter.draw(&self.core);
        self.monitoring.tick(&self.core, &self.reporter);
    }

    pub fn happened(&mut self, input: Input) {
        self.core.handle(Moment::now(), input);
    }

    pub fn handle(&mut self, incoming: Incoming) {
        match incoming {
            Incoming::Input(input) => self.happened(input),
            Incoming::Warning(text) => self.reporter.warn(&text),
            Incoming::Ended(slot, at, Ok(ran)) => {
                let at = at.unwrap_or_else(Moment::now);
                let outcome = self.pass_on(slot, ran);
                self.core.handle(at, Input::Ended(slot, outcome));
            }
            Incoming::Ended(slot, _, Err(why)) => self.happened(Input::NotStarted(slot, why)),
            Incoming::CaughtUp(by) => {
                self.broker_info
                    .awaited_listener
                    .take_if(|number| *number == by);
            }
            Incoming::Finished(_) => {}
        }
    }

    /// Takes in what is in the inbox now.
    pub fn empty_inbox(&mut self) {
        for incoming in self.setup.inbox.try_iter().take(self.setup.inbox.len()) {
            self.handle(incoming);
        }
    }

    /// Takes in what comes to the inbox until `is_over`, for `limit` at most. Returns whether it is.
    pub fn wait_until(&mut self, limit: Duration, is_over: fn(&Self) -> bool) -> bool {
        let until = Instant::now() + limit;
        while !is_over(self) {
            match self.setup.inbox.recv_deadline(until) {
                Ok(incoming) => self.handle(incoming),
                Err(_) => return false,
            }
        }
        true
    }

    /// Passes on what a command wrote, behind all that has happened before its end.
    fn pass_on(&mut self, slot: usize, ran: RunOutput) -> Outcome {
        self.tell_all();
        self.reporter.pass_on(slot, ran)
    }

    fn tell_all(&mut self) {
        for event in self.core.take_events() {
            self.tell(event);
        }
    }

    fn tell(&mut self, event: Event) {
        match event {
            Event::Paused(_) => self.paused = paused_mark::set(self.setup),
            Event::Resumed | Event::Draining(_) => self.paused = None,
            Event::Consuming if self.reporter.lost.is_some() => self.monitoring.count("reconnects"),
            Event::Task(ref job, ref step) => self.monitoring.task(job, step),
            _ => {}
        }
        self.reporter.tell(event, &self.broker_info.address);
    }

    /// Carries out what is to be done now, until there is nothing left but to wait.
    pub fn follow(&mut self, mut on: Option<&mut Subscription>) -> Result<(), Interrupt> {
        loop {
            let action = self.core.poll();
            // Messages wait for each other, and for nothing else.
            if !matches!(action, Some(Action::Publish(_))) {
                self.publishing.pass_on();
            }
            match (action, self.pretended.first().copied()) {
                (Some(action), _) => self.carry_out(action, on.as_deref_mut())?,
                (None, Some((at, slot))) if at <= Instant::now() => {
                    self.pretended.pop_first();
                    self.reporter.bars.ended(slot);
                    self.happened(Input::Ended(slot, ExitStatus::Exit(0).into()));
                }
                (None, _) if self.loses_output() => {}
                (None, _) => return Ok(()),
            }
        }
    }

    fn carry_out(
        &mut self,
        action: Action,
        on: Option<&mut Subscription>,
    ) -> Result<(), Interrupt> {
        match (action, on, &self.slots) {
            (Action::Connect, ..) => return Err(Interrupt::Connect),
            (Action::Consume(on), ..) => return Err(Interrupt::Consume(on)),
            (Action::End(end), ..) => return Err(Interrupt::End(end)),
            (Action::Report(event), ..) => self.tell(event),
            (Action::Start(slot, job), _, Some(_)) => self.start(slot, job),
            (Action::WriteAhead(slot, job), _, Some(to)) => {
                to.order(slot, SlotRequest::WriteAhead(job))
            }
            (Action::TerminateTask(slot, task), _, Some(slots)) => slots.terminate_task(slot, task),
            (Action::Signal(urgency), _, Some(slots)) => slots.signal(urgency),
            (Action::Start(slot, job), _, None) => {
                let takes = self.setup.args.pretends(&job.task.body).unwrap_or_default();
                self.pretended.insert((Instant::now() + takes, slot));
            }
            (Action::Signal(_), _, None) => {
                let slots = self.pretended.iter();
                self.pretended = slots.map(|(_, slot)| (Instant::now(), *slot)).collect();
            }
            (Action::Publish(outgoing), ..) => self.publish(*outgoing),
            (Action::Withdraw(number), ..) => self.publishing.withdraw(number),
            (Action::Acknowledge(tokens), on, _) => self.acknowledge(&tokens, on)?,
            (Action::Return(token), Some(on), _) => on.each_channel(|of| of.requeue(token))?,
            (Action::CancelConsumer, Some(on), _) => self.cancel_consumer(on)?,
            (Action::Count(queues), Some(on), _) => self.count(&queues, on)?,
            // Void without a connection, or without a command.
            (Action::Return(_) | Action::CancelConsumer | Action::Count(_), None, _)
            | (Action::WriteAhead(..) | Action::TerminateTask(..), _, None) => {}
        }
        Ok(())
    }

    /// Starts the command for a task, unless nobody hears that it begins.
    fn start(&mut self, slot: usize, job: Job) {
        self.loses_output();
        if let Some(fault) = self.reporter.failure() {
            self.reporter.bars.ended(slot);
            self.happened(Input::NotStarted(slot, CannotRun::Ever(fault)));
        } else if let Some(slots) = &self.slots {
            slots.order(slot, SlotRequest::Start(job));
        }
    }

    /// Others, who get a result or the task, must not be told of what this worker has not told.
    fn publish(&mut self, outgoing: Outgoing) {
        self.loses_output();
        // A finished task stays finished. One that failed may have failed for want of a reader.
        let is_result = matches!(outgoing.to, Destination::Reply(_) | Destination::Results(_));
        let (number, queue_type) = (outgoing.number, self.broker_info.queue_type);
        let published = match self.reporter.failure() {
            Some(fault) if !(is_result && self.core.is_told_to_stop()) => Err(fault),
            _ => self.publishing.publish(outgoing, queue_type),
        };
        if let Err(fault) = published {
            self.happened(Input::PublishOutcome(
                number,
                PublishOutcome::Undecided(fault),
            ));
        }
    }

    /// Writes out what was told. If nobody reads it any more the worker stops: true, once.
    pub fn loses_output(&mut self) -> bool {
        self.reporter.flush();
        let (Some(fault), false) = (self.reporter.failure(), self.core.has_lost_output()) else {
            return false;
        };
        // Ctrl+C ends the reader, too, often before it is heard of here.
        self.wait_until(SIGNAL_COMES, |session| session.core.is_told_to_stop());
        self.happened(Input::OutputLost(fault));
        true
    }
}
