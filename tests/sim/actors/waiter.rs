//! A simulated `worker wait`, or the watcher of `--until-done`: observes the broker and the workers, and
//! lets the real core decide.

use super::may_be_false;
use crate::broker::declaration::{Declaration, DeclareKind, ReplyMode};
use crate::broker::method::{ChannelId, ConnectionId, Reply, Request};
use crate::broker::{FalseZeros, Time};
use crate::fault::WORK;
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, ActorId, ControlEvent, InFlight, Port, Role, World};
use std::time::Duration;
use work_queue::control::completion::{
    Completion, JobState, Observation, OnUnknown, WATCH_INTERVAL,
};
use work_queue::control::{self, WorkerStatus};

/// The causes of false zeros, and how long each lasts at most.
const FALSE_ZEROS: [(FalseZeros, Duration); 2] = [
    (FalseZeros::SlowLeader, Duration::from_secs(5)),
    (FalseZeros::Election, Duration::from_millis(1200)),
];

/// The percentage of observations that meet false zeros, while faults are injected and
/// unless the queue is settling.
const FALSE_ZERO_PERCENT: u64 = 20;

const REPLY_TIMEOUT: Duration = Duration::from_millis(600);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// While tasks are left, observations are up to this far apart.
const BACKLOG_INTERVAL: Duration = Duration::from_secs(8);

pub struct Waiter {
    pub port: Port,
    /// The watcher's ID, if this is a worker's watcher.
    pub watcher: Option<u64>,
    completion: Completion,
    pub state: JobState,
    wire: Option<ConnectionId>,
    channel: ChannelId,
    reconnects: u64,
    had_outage: bool,
    step: Step,
    seen: Seen,
}

/// The steps of one observation, in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Connecting,
    Sleeping {
        until: Time,
    },
    CountingConsumers,
    Surveying {
        deadline: Time,
    },
    /// Counting a delay queue, with these still to come.
    CountingDelayed(Vec<String>),
    CountingReady,
    CountingDead,
}

/// The observation in progress.
#[derive(Default)]
struct Seen {
    /// The correlation ID of the status request.
    id: String,
    started: Time,
    /// When the pending declaration was sent.
    asked_at: Time,
    consumers: u64,
    listeners: u64,
    workers: Vec<WorkerStatus>,
    counts: Observation<'static>,
}

impl Seen {
    fn misses_workers(&self) -> bool {
        let consumers = self.workers.iter().map(|worker| worker.consumers).sum();
        self.consumers > consumers || self.listeners > self.workers.len() as u64
    }
}

impl Waiter {
    pub fn start(
        (actor, generation): (ActorId, u32),
        watcher: Option<u64>,
        world: &mut World,
    ) -> Self {
        let port = Port {
            actor,
            generation,
            role: Role::Consuming,
        };
        world.connect(port, Duration::ZERO, None);
        Self {
            port,
            watcher,
            completion: Completion::new(OnUnknown::KeepWaiting),
            state: JobState::Unfinished,
            wire: None,
            channel: 0,
            reconnects: 0,
            had_outage: false,
            step: Step::Connecting,
            seen: Seen::default(),
        }
    }

    pub fn handle(&mut self, world: &mut World, event: ActorEvent) {
        match (event, &self.step) {
            (ActorEvent::Connected(wire), _) => {
                self.wire = Some(wire);
                if std::mem::take(&mut self.had_outage) {
                    self.completion.record_outage(world.instant());
                }
                self.observe(world);
            }
            (ActorEvent::CannotConnect, _) => {
                self.had_outage = true;
                world.connect(self.port, POLL_INTERVAL, None);
            }
            (ActorEvent::Disconnected(wire), _) if self.wire == Some(wire) => self.reconnect(world),
            (ActorEvent::Received { wire, reply, .. }, _) if self.wire == Some(wire) => {
                self.on_reply(world, wire, &reply);
            }
            (ActorEvent::Wake, Step::Sleeping { until }) if *until <= world.now => {
                self.observe(world);
            }
            (ActorEvent::Wake, Step::Surveying { deadline }) if *deadline <= world.now => {
                self.end_survey(world);
            }
            (ActorEvent::Control(event), Step::Surveying { .. }) => self.on_status(world, *event),
            _ => {}
        }
    }

    fn reconnect(&mut self, world: &mut World) {
        self.disconnect(world);
        self.reconnects += 1;
        world.connect(self.port, POLL_INTERVAL, None);
    }

    /// Whether an outage keeps this waiter from deciding.
    pub fn awaits_held_delays(&self, world: &World) -> bool {
        self.completion.may_hold_delays(world.instant())
    }

    pub fn disconnect(&mut self, world: &mut World) {
        self.step = Step::Connecting;
        if let Some(wire) = self.wire.take() {
            world.disconnect(wire, InFlight::All);
        }
    }

    fn observe(&mut self, world: &mut World) {
        let control = &mut world.control;
        // A second election in a row would outlast the time that `wait` allows for one.
        let may_fail = control.has_false_zeros
            && self.state == JobState::Unfinished
            && !world.broker.has_false_zeros();
        if may_fail && control.random.chance(FALSE_ZERO_PERCENT) {
            let (cause, longest) = *control.random.pick(&FALSE_ZEROS);
            let length = control.random.between(longest / 4, longest);
            let text = || format!("fault: false zeros for {length:?}: {cause:?}");
            world.trace.note(world.now, text);
            world.broker.report_false_zeros(cause, length);
        }
        world.control.observers.remove(&self.seen.id);
        self.seen = Seen {
            id: format!("status for {} at {:?}", self.port.actor, world.now),
            started: world.now,
            ..Seen::default()
        };
        world
            .control
            .observers
            .insert(self.seen.id.clone(), self.port);
        if let Some(watcher) = self.watcher {
            let workers = world.roster().try_into().unwrap();
            let announcement = control::Request::Watch {
                watcher,
                workers,
                lacks_stream: false,
            };
            world.broadcast(&announcement, "");
        }
        self.count(world, WORK.to_owned(), Step::CountingConsumers);
    }

    /// Declares `queue` passively. A missing queue closes the channel, so each gets a new one.
    fn count(&mut self, world: &mut World, queue: String, step: Step) {
        let Some(wire) = self.wire else { return };
        self.step = step;
        self.seen.asked_at = world.now;
        self.channel = self.channel % 1000 + 1;
        let declaration = Declaration {
            queue,
            declare_kind: DeclareKind::Passive,
            reply_mode: ReplyMode::Wanted,
        };
        world.send(wire, self.channel, Request::Open);
        world.send(wire, self.channel, Request::Declare(declaration));
    }

    fn on_reply(&mut self, world: &mut World, wire: ConnectionId, reply: &Reply) {
        let needs_queue = matches!(self.step, Step::CountingConsumers | Step::CountingReady);
        match *reply {
            Reply::Declared { ready, consumers } => {
                world.send(wire, self.channel, Request::Close);
                self.seen.counts.has_unknown_count |= world.sabotage
                    != Some(Sabotage::TrustsSlowZeros)
                    && may_be_false(
                        ready,
                        consumers,
                        world.now.saturating_sub(self.seen.asked_at),
                    );
                self.on_counts(world, ready, consumers);
            }
            Reply::ChannelClosed { .. } if !needs_queue => self.on_counts(world, 0, 0),
            Reply::ChannelClosed { .. } | Reply::ConnectionClosed { .. } => self.reconnect(world),
            _ => {}
        }
    }

    fn on_counts(&mut self, world: &mut World, ready: u64, consumers: u64) {
        match self.step.clone() {
            Step::CountingConsumers => {
                self.seen.consumers = consumers;
                self.seen.listeners = world.roster();
                world.broadcast(&control::Request::Status, &self.seen.id);
                let deadline = world.now + REPLY_TIMEOUT;
                self.step = Step::Surveying { deadline };
                world.notify(deadline, self.port, ActorEvent::Wake);
            }
            Step::CountingDelayed(queues) => {
                self.seen.counts.delayed += ready;
                self.count_delayed(world, queues);
            }
            Step::CountingReady => {
                self.seen.counts.ready = ready;
                self.seen.counts.has_no_consumers = consumers == 0;
                self.count(world, format!("{WORK}.dead"), Step::CountingDead);
            }
            Step::CountingDead => {
                self.seen.counts.dead = Some(ready);
                self.decide(world);
            }
            Step::Connecting | Step::Sleeping { .. } | Step::Surveying { .. } => {}
        }
    }

    fn on_status(&mut self, world: &mut World, event: ControlEvent) {
        match event {
            ControlEvent::Reply(id, status) if id == self.seen.id => {
                self.seen.workers.push(*status);
            }
            _ => return,
        }
        if !self.seen.misses_workers() {
            self.end_survey(world);
        }
    }

    /// The broker's list of queues stands in for the index of delay queues.
    fn end_survey(&mut self, world: &mut World) {
        let prefix = format!("{WORK}.delay.");
        let names = world
            .broker
            .queue_names()
            .filter(|name| name.starts_with(&prefix));
        let queues: Vec<String> = names.map(str::to_owned).collect();
        self.seen.counts.has_delay_queues = !queues.is_empty();
        self.count_delayed(world, queues);
    }

    fn count_delayed(&mut self, world: &mut World, mut queues: Vec<String>) {
        match queues.pop() {
            Some(queue) => self.count(world, queue, Step::CountingDelayed(queues)),
            None => self.count(world, WORK.to_owned(), Step::CountingReady),
        }
    }

    fn decide(&mut self, world: &mut World) {
        if self.watcher.is_some() && world.sabotage == Some(Sabotage::WatcherOverlooksPeers) {
            self.seen
                .workers
                .iter_mut()
                .for_each(|worker| worker.running = 0);
        }
        let seen = Observation {
            workers: &self.seen.workers,
            misses_workers: self.seen.misses_workers(),
            ..self.seen.counts
        };
        let started = world.instant_of(self.seen.started);
        self.state = match self
            .completion
            .handle(started..world.instant(), self.reconnects, &seen)
        {
            JobState::Settling { .. }
                if world.sabotage == Some(Sabotage::FinishesWithoutSettling) =>
            {
                JobState::Finished
            }
            state => state,
        };
        world
            .trace
            .note(world.now, || format!("wait observes {seen:?}"));
        let until = match self.state {
            JobState::Finished => {
                world.trace.note(world.now, || "wait returns".to_owned());
                return self.disconnect(world);
            }
            JobState::Settling { until } => {
                world.time_of(until).min(self.seen.started + POLL_INTERVAL)
            }
            JobState::Unfinished if self.watcher.is_some() => self.seen.started + WATCH_INTERVAL,
            JobState::Unfinished => {
                world.now
                    + world
                        .control
                        .random
                        .between(POLL_INTERVAL, BACKLOG_INTERVAL)
            }
        };
        let until = until.max(world.now);
        self.step = Step::Sleeping { until };
        world.notify(until, self.port, ActorEvent::Wake);
    }
}
