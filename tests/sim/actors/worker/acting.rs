//! What the worker's core wants done.

use super::super::command::Kind;
use super::{Host, Life, Run, WorkerActor};
use crate::ledger::{Ledger, Make};
use crate::sabotage::Sabotage;
use crate::world::{Happening, Mark, Rest, World};
use std::rc::Rc;
use std::time::Duration;
use work_queue::amqp::AckToken;
use work_queue::queues::Destination;
use work_queue::worker::core::{
    Action, CannotRun, ExitStatus, Input, Job, Outcome, Outgoing, PublishOutcome, messages,
};

impl WorkerActor {
    pub(super) fn act(&mut self, world: &mut World, ledger: &mut Ledger, action: Action) {
        match action {
            Action::Connect => {
                self.consuming.connect_again(world);
            }
            Action::Consume(on) => {
                world.mark(self.port, Some(Mark::Consumes));
                let prefetch = self.core.prefetch();
                self.consuming.consume(world, on, prefetch);
            }
            Action::CancelConsumer => self.consuming.cancel(world),
            Action::Start(..) if self.host == Host::Busy => {
                ledger.wrong(format!("{:?} begins a task on a busy host", self.port));
            }
            Action::Start(slot, job) => self.start(world, ledger, slot, &job),
            Action::CheckPeers | Action::RequestPermit => self.requests.push(action),
            Action::Signal(urgency) => {
                self.is_signalled = true;
                world
                    .trace
                    .note(world.now, || format!("{:?} signals {urgency:?}", self.port));
                let slots: Vec<usize> = self.runs.keys().copied().collect();
                for slot in slots {
                    self.end(world, slot);
                }
            }
            Action::TerminateTask(slot, _) => self.end(world, slot),
            Action::Publish(outgoing) => self.publish(world, *outgoing),
            Action::Withdraw(number) => self.publishing.withdraw(world, number),
            Action::Acknowledge(tokens) => self.acknowledge(world, tokens),
            Action::Requeue(token) => {
                self.consuming.give_back(world, token);
            }
            Action::Count(queues) => self.consuming.count(world, queues),
            Action::Report(event) => self.report(world, ledger, event),
            Action::Exit(end) => {
                // What it has not settled goes back with its connection.
                self.consuming.end(world, Rest::All);
                self.publishing.end(world, Rest::All);
                for slot in self.runs.keys() {
                    ledger.ended(self.port.actor, *slot, None);
                }
                let fault = end.fault.map(|fault| fault.to_string());
                world.trace.note(world.now, || {
                    format!("{:?} ends: {:?} {fault:?}", self.port, end.reason)
                });

                self.life = Life::Ended(end.reason.into(), fault);
            }
        }
    }

    /// A signal ends the command in this slot, if one runs.
    fn end(&mut self, world: &mut World, slot: usize) {
        if let Some(run) = self.runs.get_mut(&slot) {
            self.run += 1;
            run.number = self.run;
            run.outcome = Some(Outcome::from(ExitStatus::Signal(15)));
            let run = run.number;
            world.happen(world.now, self.port, Happening::Ended { slot, run });
        }
    }

    fn acknowledge(&mut self, world: &mut World, mut tokens: Vec<AckToken>) {
        let held = tokens.iter().all(|token| self.consuming.holds(*token));
        if !held && world.sabotage != Some(Sabotage::ReusesTokens) {
            let input = Input::NotAcknowledged(tokens.len());
            self.tell(world, input);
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

    pub(super) fn start(&mut self, world: &mut World, ledger: &mut Ledger, slot: usize, job: &Job) {
        let task = &job.task;
        if world.sabotage == Some(Sabotage::TakesLineForAnswer) && self.plan.reads_lines {
            let outcome = Outcome::from(ExitStatus::Exit(0));
            self.tell(world, Input::Finished(slot, outcome));
            return;
        }
        if world.random.chance(self.plan.scarcity) {
            let why = CannotRun::ForNow("out of descriptors".to_owned());
            self.tell(world, Input::NotStarted(slot, why));
            return;
        }
        let key = crate::ledger::key(task);
        if key.is_some_and(|key| ledger.is_cancelled(key)) {
            ledger.wrong(format!("a worker begins task {key:?}, which is cancelled"));
        }
        let attempt = messages::attempt(task);
        let kind = key.map_or(Kind::Sound, |key| ledger.kind(key));
        let before = key.map_or(0, |key| match ledger.make(key) {
            // There may be several messages of equal tasks.
            Make::Foreign if matches!(kind, Kind::Flaky(_)) => attempt - 1,
            _ => ledger.runs(key),
        });
        let (mut took, mut outcome) = kind.run(before, &mut world.random);
        if self.plan.reads_lines {
            took /= 100;
        }
        if self.plan.fleet.broken.contains(&world.now) {
            took = Duration::from_millis(1);
            outcome = Some(ExitStatus::Exit(1).into());
        }
        if self.is_signalled {
            (took, outcome) = (Duration::ZERO, Some(Outcome::from(ExitStatus::Signal(15))));
        }
        world.trace.note(world.now, || {
            format!(
                "{:?} slot {slot}: task {key:?} begins, attempt {attempt}, {kind:?}",
                self.port
            )
        });
        if self.runs.contains_key(&slot) {
            ledger.wrong(format!("slot {slot} has two tasks at once"));
        }
        world.mark(self.port, key.map(Mark::Began));
        ledger.began(self.port.actor, slot, task, self.consuming.serial(task));
        self.run += 1;
        let number = self.run;
        let run = Run {
            number,
            key,
            outcome,
        };
        self.runs.insert(slot, run);
        let ended = Happening::Ended { slot, run: number };
        world.happen(world.now + took, self.port, ended);
    }

    fn publish(&mut self, world: &mut World, outgoing: Outgoing) {
        let sabotage = world.sabotage;
        let Outgoing {
            number,
            to,
            payload: mut task,
        } = outgoing;
        if to == Destination::Work {
            world.mark(self.port, crate::ledger::key(&task).map(Mark::HandedOn));
        }
        if sabotage == Some(Sabotage::CountsRetryTwice) && matches!(to, Destination::Delay(_)) {
            let attempts = messages::attempt(&task).to_string();
            task.properties = task.properties.with_header(messages::ATTEMPTS, attempts);
        }
        if sabotage == Some(Sabotage::CountsNoRetry) && matches!(to, Destination::Delay(_)) {
            task.properties = task.properties.without_header(messages::ATTEMPTS);
        }
        if sabotage == Some(Sabotage::DropsReason) && matches!(to, Destination::Dead(_)) {
            task.properties = task.properties.without_header(messages::ERROR);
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
            let verdict = PublishOutcome::Confirmed(queue);
            self.tell(world, Input::PublishOutcome(number, verdict));
        }
    }
}
