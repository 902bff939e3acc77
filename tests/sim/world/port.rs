//! The interface between actors and the world.

use super::{ControlEvent, World};
use wq_broker_model::Time;
use wq_broker_model::method::{ChannelId, ConnectionId, Reply};

/// A process: a sender, a worker or `worker wait`.
pub type ActorId = usize;

/// The purpose of a connection. A worker has one of each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    Publishing,
    Consuming,
}

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Port {
    pub actor: ActorId,
    /// The actor's restart count. Events for an earlier generation are dropped.
    pub generation: u32,
    pub role: Role,
}

/// An event for an actor.
#[derive(Clone, Debug)]
pub enum ActorEvent {
    /// A connection was established.
    Connected(ConnectionId),
    /// A connection attempt failed.
    CannotConnect,
    /// A method arrived from the broker.
    Received {
        wire: ConnectionId,
        channel: ChannelId,
        reply: Reply,
    },
    /// A connection was lost without `connection.close`.
    Disconnected(ConnectionId),
    /// A timer is due, or a write has progressed.
    Wake,
    /// A command exited.
    Ended {
        slot: usize,
        run: u64,
    },
    /// The process starts.
    Starts,
    Control(Box<ControlEvent>),
}

/// An actor's earliest pending wake-up.
#[derive(Debug, Default)]
pub struct Wakes(Option<Time>);

impl Wakes {
    /// Schedules a wake-up unless an earlier one is pending.
    pub fn wake_at(&mut self, world: &mut World, port: Port, at: Time) {
        let at = at.max(world.now);
        if self.0.is_none_or(|next| next <= world.now || at < next) {
            self.0 = Some(at);
            world.notify(at, port, ActorEvent::Wake);
        }
    }
}
