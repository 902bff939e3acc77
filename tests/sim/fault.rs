//! Injected faults and their repairs.

use crate::audit::Audit;
use crate::steering::Steering;
use crate::world::{ActorId, Role, World};
use std::time::Duration;
use wq_broker_model::random::Random;
use wq_broker_model::{QueueState, Settings};

/// The body size, in bytes, that the broker accepts under every fault.
pub const SAFE_BODY_SIZE: usize = 500;

/// A fault to inject.
#[derive(Clone, Debug)]
pub enum Fault {
    /// The broker is killed with `kill -9` and restarts after this time.
    KillBroker(Duration),
    /// The broker shuts down cleanly and restarts after this time.
    RestartBroker(Duration),
    /// Likewise, and the delay queues start before the work queue.
    RestartAndHoldDelays(Duration),
    Freeze(Duration),
    Alarm(Duration),
    /// An actor's connections break. The durations are the detection delays of the actor and the
    /// broker, in that order.
    Cut(ActorId, Duration, Duration),
    /// An actor's connections break, and it cannot connect for this time.
    LinkDown(ActorId, Duration),
    /// An administrator closes all connections.
    CloseConnections,
    /// A worker is killed and restarts after this time.
    KillWorker(ActorId, Duration),
    /// A worker gets a stop signal and restarts after this time.
    StopWorker(ActorId, Duration),
    /// The host of a worker is busy for this time.
    BusyHost(ActorId, Duration),
    Steer(Steering),
    /// A queue refuses all messages for this time.
    Fill(Queue, Duration),
    LoseLeader(Queue, Duration),
    NodeDown(Duration),
    DeleteQueue(Queue),
    /// The maximum message size drops to this many bytes.
    SmallerBodies(usize),
    /// From now on, a body above this size makes the broker close the connection with this code.
    FatalBodies(usize, u16),
}

/// The queue that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Queue {
    Work,
    Dead,
    /// The first existing delay queue.
    Delay,
    /// The result queue.
    Results,
}

/// The action that ends a fault.
#[derive(Clone, Debug)]
pub enum Repair {
    StartBroker,
    StartAndHoldDelays,
    Thaw,
    ClearAlarm,
    Empty(String),
    NodeUp,
    StartWorker(ActorId),
    FreeHost(ActorId),
}

/// A fault's effect on the actors, which the run loop applies.
pub enum ActorEffect {
    Nothing,
    Kill(ActorId),
    Stop(ActorId),
    Pause(ActorId),
    Steer(Steering),
}

pub const WORK: &str = "work";

/// The queue that stores results until the run ends.
pub const RESULTS: &str = "work.results.kept";

/// The name of a queue.
pub fn queue_name(queue: Queue, world: &World) -> String {
    match queue {
        Queue::Work => WORK.to_owned(),
        Queue::Dead => format!("{WORK}.dead"),
        Queue::Results => RESULTS.to_owned(),
        Queue::Delay => {
            let prefix = format!("{WORK}.delay.");
            let mut names = world.broker.queue_names();
            let found = names.find(|name| name.starts_with(&prefix));
            found.unwrap_or(WORK).to_owned()
        }
    }
}

impl Fault {
    /// Draws one of the faults that can occur at any time.
    pub fn pick(random: &mut Random, senders: usize, workers: usize) -> Self {
        let mut span = |min: u64, max: u64| {
            random.between(Duration::from_millis(min), Duration::from_millis(max))
        };
        let short = span(50, 5_000);
        let long = span(500, 100_000);
        let notice = span(1, 60_000);
        let worker = senders + random.index(workers);
        let anyone = random.index(senders + workers);
        let queue = *random.pick(&[Queue::Work, Queue::Dead, Queue::Delay]);
        match random.below(16) {
            0 | 1 => Self::KillBroker(short),
            2 => Self::RestartBroker(short),
            3 => Self::Freeze(long),
            4 => Self::Alarm(long),
            5 | 6 => Self::Cut(anyone, Duration::from_millis(1), notice),
            7 => Self::Cut(anyone, notice, Duration::from_millis(1)),
            8 => Self::CloseConnections,
            9 | 10 => Self::KillWorker(worker, short),
            11 => Self::StopWorker(worker, short),
            12 => Self::Fill(queue, long),
            13 => Self::LoseLeader(queue, long),
            14 if random.chance(20) => Self::DeleteQueue(queue),
            14 => Self::NodeDown(long),
            _ => Self::SmallerBodies(SAFE_BODY_SIZE),
        }
    }

    /// Injects the fault. Returns its effect on the actors, and its repair with a delay.
    pub fn apply(
        &self,
        world: &mut World,
        audit: &mut Audit,
    ) -> (ActorEffect, Option<(Duration, Repair)>) {
        world.trace.note(world.now, || format!("fault: {self:?}"));
        let repair = match self {
            Self::KillBroker(down) => {
                let gone = world.broker.kill();
                excuse_new_queue_losses(world, audit);
                world.broker_killed(gone);
                Some((*down, Repair::StartBroker))
            }
            Self::RestartBroker(down) => {
                world.broker.stop();
                Some((*down, Repair::StartBroker))
            }
            Self::RestartAndHoldDelays(down) => {
                world.broker.stop();
                Some((*down, Repair::StartAndHoldDelays))
            }
            Self::Freeze(length) => {
                world.broker.freeze();
                world.stall();
                Some((*length, Repair::Thaw))
            }
            Self::Alarm(length) => {
                world.broker.raise_alarm();
                Some((*length, Repair::ClearAlarm))
            }
            Self::Cut(actor, client, broker) => {
                for id in world.connections(Some(*actor)) {
                    if world.random.chance(70) {
                        world.cut(id, *client, *broker);
                    }
                }
                None
            }
            Self::LinkDown(actor, length) => {
                world.links_down.insert(*actor, world.now + *length);
                for id in world.connections(Some(*actor)) {
                    world.cut(id, Duration::ZERO, Duration::ZERO);
                }
                None
            }
            Self::CloseConnections => {
                world
                    .broker
                    .close_all("CONNECTION_FORCED - closed by an administrator");
                None
            }
            Self::KillWorker(worker, down) => {
                let repair = Some((*down, Repair::StartWorker(*worker)));
                return (ActorEffect::Kill(*worker), repair);
            }
            Self::StopWorker(worker, down) => {
                let repair = Some((*down, Repair::StartWorker(*worker)));
                return (ActorEffect::Stop(*worker), repair);
            }
            Self::BusyHost(worker, length) => {
                let repair = Some((*length, Repair::FreeHost(*worker)));
                return (ActorEffect::Pause(*worker), repair);
            }
            Self::Steer(steering) => return (ActorEffect::Steer(steering.clone()), None),
            Self::Fill(queue, length) => {
                let name = queue_name(*queue, world);
                world.broker.limit_length(&name, Some(0));
                Some((*length, Repair::Empty(name)))
            }
            Self::LoseLeader(queue, length) => {
                let name = queue_name(*queue, world);
                world.broker.lose_leader(&name, *length);
                None
            }
            Self::NodeDown(length) => {
                world.broker.take_node_down(WORK);
                Some((*length, Repair::NodeUp))
            }
            Self::DeleteQueue(queue) => {
                let name = queue_name(*queue, world);
                audit.excuse_all();
                world.broker.delete_queue(&name);
                None
            }
            Self::SmallerBodies(max) => {
                world.broker.settings.max_message_size = *max;
                None
            }
            Self::FatalBodies(max, code) => {
                world.broker.settings.fatal_body = Some((*max, *code));
                None
            }
        };
        world.settle_broker();
        (ActorEffect::Nothing, repair)
    }
}

/// Excuses losses from a queue created less than a second before the broker was killed, unless the
/// publisher created it: no other client can know the queue's age.
fn excuse_new_queue_losses(world: &mut World, audit: &mut Audit) {
    for lost in world.broker.take_lost() {
        let (_, creator) = lost.created;
        let from = lost.message.from;
        let knows = from.is_some_and(|from| world.owner(from) == world.owner(creator));
        // Only senders guard against a new work queue. A worker that created it publishes copies of
        // redelivered and released tasks immediately.
        let is_workers = world.role(creator) == Some(Role::Consuming);
        if !knows || is_workers {
            audit.excuse(&lost.message.task);
        }
    }
}

impl Repair {
    /// Applies the repair. The run loop handles the repairs that concern workers.
    pub fn apply(&self, world: &mut World) {
        world
            .trace
            .note(world.now, || format!("repaired: {self:?}"));
        match self {
            Self::StartBroker => world.broker.start(),
            Self::StartAndHoldDelays => {
                world.broker.start();
                world.broker.limit_length(WORK, Some(0));
                world.broker.advance(world.now);
                world.broker.limit_length(WORK, None);
            }
            Self::Thaw => {
                world.broker.advance(world.now);
                world.flow();
                world.broker.thaw();
            }
            Self::ClearAlarm => world.broker.clear_alarm(),
            Self::Empty(name) => world.broker.limit_length(name, None),
            Self::NodeUp => world.broker.bring_node_up(WORK),
            Self::StartWorker(_) | Self::FreeHost(_) => {}
        }
        world.settle_broker();
    }
}

/// Repairs all remaining faults, as an administrator would.
pub fn repair_all(world: &mut World) {
    for repair in [
        Repair::StartBroker,
        Repair::Thaw,
        Repair::ClearAlarm,
        Repair::NodeUp,
    ] {
        repair.apply(world);
    }
    world.control.lost_reply_percent = 0;
    world.control.has_false_zeros = false;
    world.broker.settings.fatal_body = None;
    let whole = Settings::new(world.broker.settings.series).max_message_size;
    if world.broker.settings.max_message_size < whole {
        // The broker reads this setting only at startup.
        world.broker.settings.max_message_size = whole;
        world.broker.stop();
        world.settle_broker();
        world.broker.start();
    }
    let names: Vec<String> = world.broker.queue_names().map(str::to_owned).collect();
    for name in names {
        world.broker.limit_length(&name, None);
        if world.broker.state_of(&name) == Some(QueueState::Dead) {
            // The queue was created less than a second before a crash, and can only be deleted.
            world.broker.delete_queue(&name);
        }
    }
    world.settle_broker();
}
