//! Executes the worker core's actions.

use super::super::command::Kind;
use super::{Host, ProcessState, Run, WorkerActor};
use crate::audit::{Audit, Origin};
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, DispatchEvent, InFlight, World};
use std::rc::Rc;
use std::time::Duration;
use wq_amqp::AckToken;
use wq_consumer::core::{
    ConsumeOn, Event, Input, Outgoing, PublishOutcome, TaskEvent, WorkerAction,
};
use wq_consumer::fleet::core::Notice;
use wq_queue::queues::Destination;
use wq_queue::task::headers;
use wq_slots::{CannotRun, DeliveredTask, ExitStatus, Outcome};

impl WorkerActor {
    pub(super) fn act(&mut self, world: &mut World, audit: &mut Audit, action: WorkerAction) {
        match action {
            WorkerAction::Connect => {
                self.consuming.reconnect(world);
            }
            WorkerAction::Consume(ConsumeOn::New) => self.consuming.open(world),
            WorkerAction::Consume(ConsumeOn::Same) => self.consume(world, audit),
            WorkerAction::CancelConsumer => self.consuming.cancel(world),
            WorkerAction::Start(..) if self.host == Host::Busy => {
                audit.violation(format!("{:?} starts a task on a busy host", self.port));
            }
            WorkerAction::Start(slot, job) => self.start(world, audit, slot, &job),
            WorkerAction::CheckPeers | WorkerAction::RequestPermit | WorkerAction::Prepare(_) => {
                self.requests.push(action);
            }
            WorkerAction::CheckOutput(..) => {
                audit.violation(format!("{:?} checks an output without --output", self.port));
            }
            WorkerAction::Fetch(..) | WorkerAction::DiscardFiles(_) => {
                audit.violation(format!("{:?} moves files without --transfer", self.port));
            }
            WorkerAction::Watch(occupation) => self.watching = Some(occupation),
            WorkerAction::StopWatching => self.watching = None,
            WorkerAction::Signal(signal) => {
                self.is_signalled = true;
                world
                    .trace
                    .note(world.now, || format!("{:?} signals {signal:?}", self.port));
                let slots: Vec<usize> = self.runs.keys().copied().collect();
                for slot in slots {
                    self.end(world, slot);
                }
            }
            WorkerAction::TerminateTask(slot, _) => self.end(world, slot),
            WorkerAction::Publish(outgoing) => self.publish(world, *outgoing),
            WorkerAction::Withdraw(number) => self.publishing.withdraw(world, number),
            WorkerAction::Acknowledge(tokens) => self.acknowledge(world, tokens),
            WorkerAction::Requeue(token) => {
                self.consuming.requeue(world, token);
            }
            WorkerAction::Count(queues) => self.consuming.count(world, queues),
            WorkerAction::Report(event) => self.report(world, audit, event),
            WorkerAction::Exit(end) => {
                // Closing the connection requeues all unsettled deliveries.
                self.consuming.end(world, InFlight::All);
                self.publishing.end(world, InFlight::All);
                for slot in self.runs.keys() {
                    audit.ended(self.port.actor, *slot, None);
                }
                let fault = end.fault.map(|fault| fault.to_string());
                world.trace.note(world.now, || {
                    format!("{:?} ends: {:?} {fault:?}", self.port, end.reason)
                });

                self.state = ProcessState::Ended(end.reason.into(), fault);
            }
        }
    }

    pub(super) fn report(&mut self, world: &mut World, audit: &mut Audit, event: Event) {
        world.trace.note(world.now, || {
            format!("{:?} reports {event:.200?}", self.port)
        });
        if let Some(notice) = Notice::of(&event) {
            self.fleet.handle(world.instant(), notice);
        }
        match event {
            Event::Task(_, TaskEvent::Received) if self.plan.fleet.start_interval.is_some() => {
                if !self.has_permit {
                    audit.violation(format!("{:?} starts a task without a permit", self.port));
                }
                self.has_permit = false;
            }
            Event::Task(job, TaskEvent::Skipped) => audit.skipped(&job.task),
            Event::Task(job, TaskEvent::Dropped) => audit.dropped(&job.task),
            Event::Task(job, TaskEvent::Cancelled) => audit.cancelled(&job.task),
            Event::CircuitOpened { .. } => {
                audit.breaker_opened(self.port.actor, self.status(world).failures_in_a_row);
            }
            _ => {}
        }
    }

    /// Terminates the command in `slot`, if any, with SIGTERM.
    fn end(&mut self, world: &mut World, slot: usize) {
        if let Some(run) = self.runs.get_mut(&slot) {
            self.loaded_at.remove(&slot);
            self.run += 1;
            run.number = self.run;
            run.outcome = Some(Outcome::from(ExitStatus::Signal(15)));
            let run = run.number;
            world.notify(world.now, self.port, ActorEvent::Ended { slot, run });
        }
    }

    fn acknowledge(&mut self, world: &mut World, mut tokens: Vec<AckToken>) {
        let held = tokens.iter().all(|token| self.consuming.holds(*token));
        if !held && world.sabotage != Some(Sabotage::ReusesTokens) {
            let input = Input::NotAcknowledged(tokens.len());
            self.feed(world, input);
            return;
        }
        if world.sabotage == Some(Sabotage::ReusesTokens) {
            for token in &mut tokens {
                token.channel = self.consuming.newest_channel();
            }
        }
        let joint = world.sabotage == Some(Sabotage::AcksTooMuch);
        self.consuming.acknowledge(world, &tokens, joint);
    }

    pub(super) fn start(
        &mut self,
        world: &mut World,
        audit: &mut Audit,
        slot: usize,
        job: &DeliveredTask,
    ) {
        let task = &job.task;
        if world.sabotage == Some(Sabotage::AcksBeforeReply) && self.plan.is_persistent {
            let outcome = Outcome::from(ExitStatus::Exit(0));
            self.feed(world, Input::Finished(slot, outcome));
            return;
        }
        if !self.plan.fleet.has_room {
            self.feed(world, Input::NotStarted(slot, CannotRun::NotHere));
            return;
        }
        if world.random.chance(self.plan.spawn_failure_percent) {
            let why = CannotRun::ForNow("out of descriptors".to_owned());
            self.feed(world, Input::NotStarted(slot, why));
            return;
        }
        let key = crate::audit::key(task);
        self.check_start(world, audit, task);
        let attempt = headers::attempt(task);
        let kind = key.map_or(Kind::Succeeds, |key| audit.kind(key));
        let before = key.map_or(0, |key| match audit.origin(key) {
            // Identical tasks share an audit record, so its run count does not apply.
            Origin::Foreign if matches!(kind, Kind::Flaky(_)) => attempt - 1,
            _ => audit.runs(key),
        });
        let (mut took, mut outcome) = kind.run(before, &mut world.random);
        if self.plan.is_persistent {
            took /= 100;
        }
        let fleet = &self.plan.fleet;
        if fleet.broken.contains(&world.now) && key.unwrap_or(0).is_multiple_of(fleet.fails_every) {
            took = fleet.fails_after;
            outcome = Some(ExitStatus::Exit(1).into());
        }
        if self.is_signalled {
            took = Duration::ZERO;
            outcome = Some(Outcome::from(ExitStatus::Signal(15)));
        }
        world.trace.note(world.now, || {
            format!(
                "{:?} slot {slot}: task {key:?} starts, attempt {attempt}, {kind:?}",
                self.port
            )
        });
        if self.runs.contains_key(&slot) {
            audit.violation(format!("slot {slot} has two tasks at once"));
        }
        world.mark(self.port, key.map(DispatchEvent::Started));
        audit.started(self.port.actor, slot, task, self.consuming.serial(task));
        self.run += 1;
        let number = self.run;
        let run = Run {
            number,
            key,
            outcome,
        };
        self.runs.insert(slot, run);
        let ended = ActorEvent::Ended { slot, run: number };
        let begins_at = self.load(slot, world.now);
        if let Some(interval) = self.plan.fleet.start_interval {
            audit.began(begins_at, interval);
        }
        world.notify(begins_at + took, self.port, ended);
    }

    fn publish(&mut self, world: &mut World, outgoing: Outgoing) {
        let sabotage = world.sabotage;
        let Outgoing {
            number,
            to,
            payload: mut task,
        } = outgoing;
        if to == Destination::Work {
            world.mark(
                self.port,
                crate::audit::key(&task).map(DispatchEvent::Released),
            );
        }
        if sabotage == Some(Sabotage::CountsRetryTwice) && matches!(to, Destination::Delay(_)) {
            let attempts = headers::attempt(&task).to_string();
            task.properties = task.properties.with_header(headers::ATTEMPTS, attempts);
        }
        if sabotage == Some(Sabotage::LosesAttemptCount) && matches!(to, Destination::Delay(_)) {
            task.properties = task.properties.without_header(headers::ATTEMPTS);
        }
        if sabotage == Some(Sabotage::DropsReason) && matches!(to, Destination::Dead(_)) {
            task.properties = task.properties.without_header(headers::ERROR);
        }
        let queue = match &to {
            Destination::Delay(delay) => format!("work.delay.{}", delay.as_millis()),
            _ => String::new(),
        };
        let is_lost = sabotage == Some(Sabotage::LosesResults)
            && matches!(to, Destination::Results(_))
            && world.random.chance(20);
        if !is_lost {
            self.publishing.send(world, number, to, Rc::new(task));
        }
        if is_lost || sabotage == Some(Sabotage::AcksBeforeConfirm) {
            let outcome = PublishOutcome::Confirmed(queue);
            self.feed(world, Input::PublishOutcome(number, outcome));
        }
    }
}
