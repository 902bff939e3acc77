//! A worker's connection to the work queue: from connecting to consuming.

mod replies;
mod requests;
mod settling;

use super::connection_fault;
use crate::world::{ActorEvent, InFlight, Port, World};
use requests::Counting;
use settling::Channels;
use std::sync::Arc;
use std::time::Duration;
use wq_broker_model::Time;
use wq_broker_model::method::{ChannelId, ConnectionId, ConsumerTag, Reply};
use wq_consumer::core::Input;
use wq_queue::queues::WorkQueue;
use wq_queue::task::Task;

/// A worker's connection to the work queue.
pub struct Consuming {
    port: Port,
    queue: String,
    work: WorkQueue,
    wire: Option<ConnectionId>,
    tries: u32,
    /// The number of consecutive short-lived connections.
    losses: u32,
    /// When the latest connection was established.
    since: Time,
    channels: Channels,
    /// The consumer that is starting or running.
    consumer: Option<Consumer>,
    /// The pending count request.
    counting: Option<Counting>,
    /// Delivered tasks, each with the broker's serial number for its message.
    taken: Vec<(Arc<Task>, u64)>,
}

struct Consumer {
    channel: ChannelId,
    tag: ConsumerTag,
    step: Step,
    deadline: Time,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Declaring,
    Starting,
    /// No request is pending. The consumer may be running, cancelled or withheld.
    Running,
    Cancelling,
}

impl Consuming {
    pub fn new(port: Port, work: WorkQueue) -> Self {
        Self {
            port,
            queue: work.name.as_str().to_owned(),
            work,
            wire: None,
            tries: 0,
            losses: 0,
            since: Time::ZERO,
            channels: Channels::default(),
            consumer: None,
            counting: None,
            taken: Vec::new(),
        }
    }

    pub fn wire(&self) -> Option<ConnectionId> {
        self.wire
    }

    /// The broker's serial number for the message that carried `task`.
    pub fn serial(&self, task: &Arc<Task>) -> Option<u64> {
        let mut taken = self.taken.iter();
        let found = taken.find(|(other, _)| Arc::ptr_eq(other, task));
        found.map(|(_, serial)| *serial)
    }

    /// Connects, with backoff if the last connection was short-lived.
    pub fn reconnect(&mut self, world: &mut World) {
        const STABLE_AFTER: Duration = Duration::from_secs(5);
        let lasted = world.now.saturating_sub(self.since);
        self.losses = if lasted > STABLE_AFTER {
            0
        } else {
            self.losses + 1
        };
        let pause = match self.losses {
            0 => Duration::ZERO,
            losses => Duration::from_millis(50) * 2_u32.pow(losses.min(4)),
        };
        self.connect(world, pause);
    }

    fn connect(&mut self, world: &mut World, pause: Duration) {
        let jitter = world.random.between(Duration::from_micros(1), pause / 2);
        world.connect(self.port, pause + jitter, None);
    }

    /// Closes the connection.
    pub fn end(&mut self, world: &mut World, in_flight: InFlight) {
        if let Some(wire) = self.wire.take() {
            world.disconnect(wire, in_flight);
        }
    }

    /// When the earliest pending request times out.
    pub fn deadline(&self) -> Option<Time> {
        let consumer = self.consumer.as_ref();
        let starting = consumer.filter(|consumer| consumer.step != Step::Running);
        let starting = starting.map(|consumer| consumer.deadline);
        let counting = self.counting.as_ref().map(|counting| counting.deadline);
        [starting, counting].into_iter().flatten().min()
    }

    /// Handles an event and returns the resulting input for the core, if any.
    pub fn handle(&mut self, world: &mut World, event: ActorEvent) -> Option<Input> {
        match event {
            ActorEvent::Connected(wire) => {
                self.wire = Some(wire);
                self.tries = 0;
                self.since = world.now;
                self.channels.forget();
                Some(Input::Connected)
            }
            ActorEvent::CannotConnect => {
                self.tries += 1;
                let pause = Duration::from_millis(100) * 2_u32.pow(self.tries.min(6));
                self.connect(world, pause);
                Some(Input::Unreachable)
            }
            ActorEvent::Received {
                wire,
                channel,
                reply,
            } if self.wire == Some(wire) => self.on_reply(world, wire, channel, reply),
            ActorEvent::Disconnected(wire) if self.wire == Some(wire) => Some(self.lost(None)),
            ActorEvent::Wake if self.deadline().is_some_and(|at| at <= world.now) => {
                self.end(world, InFlight::Some);
                Some(self.lost(None))
            }
            _ => None,
        }
    }

    fn lost(&mut self, reply: Option<&Reply>) -> Input {
        self.wire = None;
        self.consumer = None;
        self.counting = None;
        self.channels.forget();
        Input::ConnectionLost(connection_fault(reply))
    }
}
