//! A simulated `worker wait`, or the watcher of `--until-done`: the real core, with a driver that asks
//! the model.

use super::may_be_false;
use crate::broker::declaration::{Declaration, DeclareKind, ReplyMode};
use crate::broker::method::{ChannelId, ConnectionId, Reply, Request};
use crate::broker::{FalseZeros, Time};
use crate::fault::WORK;
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, ActorId, ControlEvent, InFlight, Port, Role, World};
use std::collections::VecDeque;
use std::time::Duration;
use work_queue::amqp::Declared;
use work_queue::base::{Fault, Kind};
use work_queue::completion::core::{self, Answer, Completion, Question, Step};
use work_queue::completion::observe::{Count, Snapshot};
use work_queue::control;

/// The causes of false zeros, and how long each lasts at most.
const FALSE_ZEROS: [(FalseZeros, Duration); 2] = [
    (FalseZeros::SlowLeader, Duration::from_secs(5)),
    (FalseZeros::Election, Duration::from_millis(1200)),
];

/// The percentage of snapshots that meet false zeros, while faults are injected and unless the
/// queue is settling.
const FALSE_ZERO_PERCENT: u64 = 20;

const RECONNECT_DELAY: Duration = Duration::from_secs(1);

pub struct Waiter {
    pub port: Port,
    /// The watcher's ID, if this is a worker's watcher.
    pub watcher: Option<u64>,
    core: Completion,
    /// The core's last step.
    pub verdict: Option<Result<(), Fault>>,
    wire: Option<ConnectionId>,
    channel: ChannelId,
    had_outage: bool,
    /// The last snapshot has shown tasks.
    has_seen_tasks: bool,
    activity: Activity,
    asking: Option<Asking>,
}

/// What the driver is waiting for.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Activity {
    Connecting,
    Sleeping { until: Time },
    Counting { queue: String, since: Time },
    Surveying { deadline: Time },
}

/// One part of answering a question.
enum Operation {
    Count(String),
    /// Send the request, and wait this long for replies.
    Survey(control::Request, Duration),
    CountDelayQueues,
}

/// The question in progress, and what has been seen for it.
struct Asking {
    question: Question,
    /// The correlation ID of the request to the workers.
    id: String,
    started: Time,
    operations: VecDeque<Operation>,
    listeners: u64,
    snapshot: Snapshot,
}

impl Asking {
    fn silent(&self) -> u64 {
        let snapshot = &self.snapshot;
        let consumers = u64::from(snapshot.work.consumers);
        let consumers = consumers.saturating_sub(snapshot.total(|worker| worker.consumers));
        consumers.max(self.listeners.saturating_sub(snapshot.workers.len() as u64))
    }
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
            wire: None,
            channel: 0,
            had_outage: false,
            has_seen_tasks: true,
            activity: Activity::Connecting,
            asking: None,
        }
    }

    pub fn handle(&mut self, world: &mut World, event: ActorEvent) {
        match (event, &self.activity) {
            (ActorEvent::Connected(wire), _) => {
                self.wire = Some(wire);
                if std::mem::take(&mut self.had_outage) {
                    self.core.on_outage(world.instant());
                }
                match self.asking.take() {
                    Some(interrupted) => self.ask(world, interrupted.question),
                    None => self.run_core(world),
                }
            }
            (ActorEvent::CannotConnect, _) => {
                self.had_outage = true;
                world.connect(self.port, RECONNECT_DELAY, None);
            }
            (ActorEvent::Disconnected(wire), _) if self.wire == Some(wire) => self.reconnect(world),
            (ActorEvent::Received { wire, reply, .. }, _) if self.wire == Some(wire) => {
                self.on_reply(world, wire, &reply);
            }
            (ActorEvent::Wake, Activity::Sleeping { until }) if *until <= world.now => {
                self.run_core(world);
            }
            (ActorEvent::Wake, Activity::Surveying { deadline }) if *deadline <= world.now => {
                self.end_survey(world);
            }
            (ActorEvent::Control(event), Activity::Surveying { .. }) => {
                self.on_status(world, *event);
            }
            _ => {}
        }
    }

    fn reconnect(&mut self, world: &mut World) {
        self.disconnect(world);
        self.core.on_reconnect();
        world.connect(self.port, RECONNECT_DELAY, None);
    }

    /// Whether an outage keeps this waiter from deciding.
    pub fn awaits_held_delays(&self, world: &World) -> bool {
        self.core.may_hold_delays(world.instant())
    }

    pub fn disconnect(&mut self, world: &mut World) {
        self.activity = Activity::Connecting;
        if let Some(wire) = self.wire.take() {
            world.disconnect(wire, InFlight::All);
        }
    }

    /// Executes the core's steps until one takes time.
    fn run_core(&mut self, world: &mut World) {
        loop {
            match self.core.next_step() {
                Step::Ask(question) => return self.ask(world, question),
                Step::Sleep { until } => {
                    let until = world.time_of(until).max(world.now);
                    self.activity = Activity::Sleeping { until };
                    return world.notify(until, self.port, ActorEvent::Wake);
                }
                Step::Warn(text) => world.trace.note(world.now, || text),
                Step::Publish(request) => world.broadcast(Some(self.port), &request, ""),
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

    fn ask(&mut self, world: &mut World, question: Question) {
        let work = || Operation::Count(WORK.to_owned());
        let operations = match question {
            Question::Roster | Question::Backlog => vec![work()],
            Question::Announce {
                watcher,
                workers,
                timeout,
            } => {
                let request = control::Request::Watch {
                    watcher,
                    workers,
                    lacks_stream: false,
                };
                vec![Operation::Survey(request, timeout)]
            }
            Question::Queued => vec![work(), Operation::CountDelayQueues],
            Question::Everything { timeout, .. } => {
                self.draw_false_zeros(world);
                vec![
                    work(),
                    Operation::Survey(control::Request::Status, timeout),
                    Operation::CountDelayQueues,
                    work(),
                    Operation::Count(format!("{WORK}.dead")),
                ]
            }
        };
        self.asking = Some(Asking {
            question,
            id: format!("request of {} at {:?}", self.port.actor, world.now),
            started: world.now,
            operations: operations.into(),
            listeners: 0,
            snapshot: Snapshot::default(),
        });
        self.proceed(world);
    }

    fn draw_false_zeros(&self, world: &mut World) {
        let control = &mut world.control;
        // A second election in a row would outlast the time that `wait` allows for one.
        let may_fail =
            control.has_false_zeros && self.has_seen_tasks && !world.broker.has_false_zeros();
        if may_fail && control.random.chance(FALSE_ZERO_PERCENT) {
            let (cause, longest) = *control.random.pick(&FALSE_ZEROS);
            let length = control.random.between(longest / 4, longest);
            let text = || format!("fault: false zeros for {length:?}: {cause:?}");
            world.trace.note(world.now, text);
            world.broker.report_false_zeros(cause, length);
        }
    }

    /// Starts the next operation, or answers the question.
    fn proceed(&mut self, world: &mut World) {
        let asking = self.asking.as_mut().unwrap();
        match asking.operations.pop_front() {
            Some(Operation::Count(queue)) => self.count(world, queue),
            Some(Operation::Survey(request, timeout)) => {
                asking.listeners = world.roster();
                world.control.observers.insert(asking.id.clone(), self.port);
                world.broadcast(Some(self.port), &request, &asking.id);
                // The time for replies starts with the broker's confirm.
                let deadline = world.now + world.round_trip(self.port.actor) + timeout;
                self.activity = Activity::Surveying { deadline };
                world.notify(deadline, self.port, ActorEvent::Wake);
            }
            // The broker's list of queues stands in for the index of delay queues.
            Some(Operation::CountDelayQueues) => {
                let prefix = format!("{WORK}.delay.");
                let names = world.broker.queue_names();
                for name in names.filter(|name| name.starts_with(&prefix)) {
                    let count = Operation::Count(name.to_owned());
                    asking.operations.push_front(count);
                }
                self.proceed(world);
            }
            None => self.answer(world),
        }
    }

    /// Declares `queue` passively. A missing queue closes the channel, so each gets a new one.
    fn count(&mut self, world: &mut World, queue: String) {
        let Some(wire) = self.wire else { return };
        self.activity = Activity::Counting {
            queue: queue.clone(),
            since: world.now,
        };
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
        if matches!(reply, Reply::ConnectionClosed { .. }) {
            return self.reconnect(world);
        }
        let Activity::Counting { queue, since } = self.activity.clone() else {
            return;
        };
        match *reply {
            Reply::Declared { ready, consumers } => {
                world.send(wire, self.channel, Request::Close);
                let round_trip = world.round_trip(self.port.actor);
                let is_doubtful = may_be_false(ready, consumers, world.now - since, round_trip)
                    && world.sabotage != Some(Sabotage::TrustsSlowZeros);
                let [ready, consumers] = [ready, consumers].map(|it| it.try_into().unwrap());
                self.record(&queue, Declared { ready, consumers }, is_doubtful);
                self.proceed(world);
            }
            Reply::ChannelClosed { .. } if queue != WORK => self.proceed(world),
            Reply::ChannelClosed { .. } => self.reconnect(world),
            _ => {}
        }
    }

    fn record(&mut self, queue: &str, counts: Declared, is_doubtful: bool) {
        let snapshot = &mut self.asking.as_mut().unwrap().snapshot;
        if is_doubtful {
            snapshot.work_fault = Some(Fault::new(Kind::Unavailable, "a slow leader"));
        }
        match queue.rsplit('.').next().unwrap().parse() {
            Ok(ms) => drop(
                snapshot
                    .delays
                    .found
                    .insert(Duration::from_millis(ms), counts),
            ),
            Err(_) if queue == WORK => snapshot.work = counts,
            Err(_) => snapshot.dead = Count::Exactly(counts.ready.into()),
        }
    }

    fn on_status(&mut self, world: &mut World, event: ControlEvent) {
        let asking = self.asking.as_mut().unwrap();
        match event {
            ControlEvent::Reply(id, status) if id == asking.id => {
                asking.snapshot.workers.push(*status);
            }
            _ => return,
        }
        if asking.silent() == 0 || matches!(asking.question, Question::Announce { .. }) {
            self.end_survey(world);
        }
    }

    fn end_survey(&mut self, world: &mut World) {
        let asking = self.asking.as_mut().unwrap();
        world.control.observers.remove(&asking.id);
        asking.snapshot.silent = asking.silent();
        self.proceed(world);
    }

    fn answer(&mut self, world: &mut World) {
        let asking = self.asking.take().unwrap();
        let mut snapshot = asking.snapshot;
        snapshot.delays.has_index = true;
        if self.watcher.is_some() && world.sabotage == Some(Sabotage::WatcherOverlooksPeers) {
            for worker in &mut snapshot.workers {
                worker.running = 0;
            }
            snapshot.workers.retain(|worker| {
                worker.holds_tasks() || !matches!(asking.question, Question::Announce { .. })
            });
        }
        let answer = match asking.question {
            Question::Roster => Answer::Roster(world.roster().try_into().unwrap()),
            Question::Announce { .. } => Answer::Busy(snapshot.workers),
            Question::Backlog | Question::Queued => Answer::HasTasks(snapshot.remaining() > 0),
            Question::Everything { .. } => {
                self.has_seen_tasks = snapshot.observation().may_have_tasks();
                let is_hasty = world.sabotage == Some(Sabotage::FinishesWithoutSettling);
                if is_hasty && !self.has_seen_tasks && snapshot.is_complete() {
                    return self.end(world, Ok(()));
                }
                Answer::Everything(Box::new(snapshot))
            }
        };
        let text = || format!("{:?} observes {answer:?}", self.port);
        world.trace.note(world.now, text);
        let during = world.instant_of(asking.started)..world.instant();
        self.core.handle(during, Ok(answer));
        self.run_core(world);
    }
}
