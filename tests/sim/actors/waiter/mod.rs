//! A simulated `worker wait`, or the watcher of `--until-done`: the real core, with a driver that asks
//! the model.

mod counting;
mod survey;

use crate::fault::WORK;
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, ActorId, InFlight, Port, Role, World};
use counting::Counting;
use std::time::Duration;
use survey::Surveying;
use wq_base::{Fault, milliseconds};
use wq_broker_model::method::{ConnectionId, Reply};
use wq_broker_model::{FalseZeros, Time};
use wq_observer::completion::core;
use wq_observer::completion::core::{Answer, Completion, Question, Step};
use wq_observer::observe::{Disruption, HOLD_REASON, Scope, Senders, Snapshot, Workers};
use wq_observer::requests;
use wq_observer::requests::Survey;

/// The causes of false zeros, and how long each lasts at most.
const FALSE_ZEROS: [(FalseZeros, Duration); 2] = [
    (FalseZeros::SlowLeader, Duration::from_secs(5)),
    (FalseZeros::Election, Duration::from_millis(1200)),
];

/// The percentage of rounds that meet false zeros, while faults are injected and unless the queue is
/// settling.
const FALSE_ZERO_PERCENT: u64 = 20;

const FALSE_ZERO_GAP: Duration = Duration::from_secs(5);

const RECONNECT_DELAY: Duration = Duration::from_secs(1);

pub struct Waiter {
    pub port: Port,
    /// The watcher's ID, if this is a worker's watcher.
    pub watcher: Option<u64>,
    core: Completion,
    /// The core's last step.
    pub verdict: Option<Result<(), Fault>>,
    /// When the last question was asked, the broker held back tasks that no count includes.
    pub has_missed_held_tasks: bool,
    /// The user has been told that delayed tasks may be held back.
    pub has_warned_of_hold: bool,
    wire: Option<ConnectionId>,
    disruption: Disruption,
    /// The last snapshot has shown tasks.
    has_seen_tasks: bool,
    is_worker_busy: bool,
    sleeps_until: Option<Time>,
    asking: Option<Asking>,
    counting: Counting,
    surveying: Surveying,
}

/// The question in progress.
struct Asking {
    question: Question,
    started: Time,
    senders: Senders,
    /// Near the broker, the counts wait for the survey.
    has_started_counts: bool,
}

impl Waiter {
    pub fn start((actor, generation): (ActorId, u32), role: core::Role, world: &mut World) -> Self {
        let port = Port {
            actor,
            generation,
            role: Role::Consuming,
        };
        world.connect(port, Duration::ZERO, None);
        Self {
            port,
            watcher: match role {
                core::Role::Wait(_) => None,
                core::Role::Watcher { id, .. } => Some(id),
            },
            core: Completion::new(role, WORK.parse().unwrap(), world.instant()),
            verdict: None,
            has_missed_held_tasks: false,
            has_warned_of_hold: false,
            wire: None,
            disruption: Disruption::default(),
            has_seen_tasks: true,
            is_worker_busy: false,
            sleeps_until: None,
            asking: None,
            counting: Counting::new(port),
            surveying: Surveying::new(port),
        }
    }

    /// A watcher wakes up when its worker becomes idle.
    pub fn set_worker_busy(&mut self, world: &mut World, is_busy: bool) {
        let was_busy = std::mem::replace(&mut self.is_worker_busy, is_busy);
        if was_busy && !is_busy && self.sleeps_until.is_some() {
            self.sleeps_until = Some(world.now);
            world.notify(world.now, self.port, ActorEvent::Wake);
        }
    }

    pub fn handle(&mut self, world: &mut World, event: ActorEvent) {
        match event {
            ActorEvent::Connected(wire) => {
                self.wire = Some(wire);
                match self.asking.take() {
                    Some(interrupted) => self.ask(world, interrupted.question, interrupted.started),
                    None => self.run_core(world),
                }
            }
            ActorEvent::CannotConnect => {
                self.disruption.was_unreachable = true;
                world.connect(self.port, RECONNECT_DELAY, None);
            }
            ActorEvent::Disconnected(wire) if self.wire == Some(wire) => self.reconnect(world),
            ActorEvent::Received {
                wire,
                channel,
                reply,
            } if self.wire == Some(wire) => {
                let is_closed = matches!(reply, Reply::ConnectionClosed { .. });
                if is_closed || !self.counting.on_reply(world, wire, channel, &reply) {
                    self.reconnect(world);
                }
            }
            ActorEvent::Wake if self.sleeps_until.is_some_and(|at| at <= world.now) => {
                self.run_core(world);
            }
            ActorEvent::Wake => self.surveying.on_time(world),
            ActorEvent::Control(event) => self.surveying.on_reply(world, *event),
            _ => {}
        }
        self.proceed(world);
    }

    fn reconnect(&mut self, world: &mut World) {
        self.disconnect(world);
        self.disruption.was_lost = true;
        world.connect(self.port, RECONNECT_DELAY, None);
    }

    pub fn disconnect(&mut self, world: &mut World) {
        self.sleeps_until = None;
        self.surveying.abandon(world);
        self.counting = Counting::new(self.port);
        if let Some(wire) = self.wire.take() {
            world.disconnect(wire, InFlight::All);
        }
    }

    /// Executes the core's steps until one takes time.
    fn run_core(&mut self, world: &mut World) {
        self.sleeps_until = None;
        loop {
            self.core.set_worker_busy(self.is_worker_busy);
            match self.core.next_step(world.instant()) {
                Step::Ask(question) => return self.ask(world, question, world.now),
                Step::Sleep { until } => {
                    let until = world.time_of(until).max(world.now);
                    self.sleeps_until = Some(until);
                    return world.notify(until, self.port, ActorEvent::Wake);
                }
                Step::Warn(text) | Step::WarnOfSilentConsumer(text) => {
                    world.trace.note(world.now, || text);
                }
                Step::WarnOfActiveSenders(senders) => {
                    world.trace.note(world.now, || senders.warning());
                }
                Step::WarnAlways(text) => {
                    self.has_warned_of_hold |= text.contains(HOLD_REASON);
                    world.trace.note(world.now, || text);
                }
                Step::Mark if world.broker.accepts_messages() => {
                    world.broker.marker.get_or_insert(milliseconds(world.now));
                }
                Step::Notify(request) => world.broadcast(Some(self.port), &request, ""),
                Step::Mark | Step::NoteHold(_) => {}
                Step::End(verdict) => return self.end(world, verdict.map(drop)),
            }
        }
    }

    fn end(&mut self, world: &mut World, verdict: Result<(), Fault>) {
        let text = || format!("{:?} ends with {verdict:?}", self.port);
        world.trace.note(world.now, text);
        self.verdict = Some(verdict);
        self.disconnect(world);
    }

    fn ask(&mut self, world: &mut World, question: Question, started: Time) {
        self.has_missed_held_tasks = world.broker.has_refused_transfers();
        let mut senders = Senders::default();
        match question {
            Question::Announce {
                watcher,
                workers,
                marker,
                timeout,
            } => {
                let request = requests::WorkerRequest::Watch {
                    watcher,
                    workers,
                    marker,
                    lacks_stream: false,
                };
                self.surveying.start(world, request, timeout);
            }
            Question::Observe(plan) => {
                match plan.workers {
                    Workers::Surveyed(timeout) => {
                        let request = requests::WorkerRequest::STATUS;
                        self.surveying.start(world, request, Some(timeout));
                    }
                    Workers::Omitted => self.draw_false_zeros(world),
                }
                let is_seen =
                    plan.reads_senders && world.sabotage != Some(Sabotage::IgnoresSenders);
                if is_seen && world.control.has_active_senders {
                    senders = Senders::Active(vec!["sender".to_owned()]);
                }
            }
        }
        self.asking = Some(Asking {
            question,
            started,
            senders,
            has_started_counts: false,
        });
    }

    fn draw_false_zeros(&self, world: &mut World) {
        let control = &mut world.control;
        // A second election in a row would outlast the time that `wait` allows for one.
        let may_fail = control.has_false_zeros
            && self.has_seen_tasks
            && self.watcher.is_none()
            && !world.broker.has_false_zeros();
        if may_fail && control.random.chance(FALSE_ZERO_PERCENT) {
            let (cause, longest) = *control.random.pick(&FALSE_ZEROS);
            let length = control.random.between(longest / 4, longest);
            // The watchers, whose rounds differ, must not meet two in a row either.
            if world.now < control.next_false_zeros {
                return;
            }
            control.next_false_zeros = world.now + length + FALSE_ZERO_GAP;
            let text = || format!("fault: false zeros for {length:?}: {cause:?}");
            world.trace.note(world.now, text);
            world.broker.report_false_zeros(cause, length);
        }
    }

    /// Starts the counts when it is their turn, and answers the question when all is known.
    fn proceed(&mut self, world: &mut World) {
        while let (Some(asking), Some(wire)) = (&mut self.asking, self.wire) {
            let overlaps = world.is_pipelined(wire);
            if let Question::Observe(plan) = asking.question
                && !asking.has_started_counts
                && (overlaps || !self.surveying.is_pending())
            {
                asking.has_started_counts = true;
                self.counting.start(world, wire, plan.scope);
            }
            if self.surveying.is_pending() || self.counting.is_pending() {
                return;
            }
            self.answer(world);
        }
    }

    fn answer(&mut self, world: &mut World) {
        let asking = self.asking.take().unwrap();
        let mut survey = self.surveying.take();
        if self.watcher.is_some() && world.sabotage == Some(Sabotage::WatcherOverlooksPeers) {
            for reply in survey.iter_mut().flat_map(|it| &mut it.replies) {
                reply.status.running = 0;
            }
        }
        let answer = match asking.question {
            Question::Announce { .. } => {
                Answer::Busy(survey.iter().flat_map(Survey::workers).cloned().collect())
            }
            Question::Observe(plan) => {
                let snapshot = self.snapshot(survey, asking.senders);
                let is_hasty = world.sabotage == Some(Sabotage::FinishesWithoutSettling);
                if is_hasty && plan.scope == Scope::Guessed && !self.has_seen_tasks {
                    if let Some(watcher) = self.watcher {
                        let verdict = requests::WorkerRequest::Finished {
                            watcher,
                            dead: None,
                        };
                        world.broadcast(Some(self.port), &verdict, "");
                    }
                    return self.end(world, Ok(()));
                }
                Answer::Snapshot(Box::new(snapshot))
            }
        };
        let text = || format!("{:?} asks {:?}: {answer:?}", self.port, asking.question);
        world.trace.note(world.now, text);
        let during = world.instant_of(asking.started)..world.instant();
        let disruption = std::mem::take(&mut self.disruption);
        self.core.handle(during, disruption, Ok(answer));
        self.run_core(world);
    }

    fn snapshot(&mut self, survey: Option<Survey>, senders: Senders) -> Snapshot {
        let mut snapshot = self.counting.take();
        snapshot.senders = senders;
        if let Some(survey) = survey {
            snapshot.add_survey(Ok(survey), &WORK.parse().unwrap());
            self.has_seen_tasks = snapshot.observation().may_have_tasks();
        }
        self.has_seen_tasks |= snapshot.remaining() > 0;
        snapshot
    }
}
