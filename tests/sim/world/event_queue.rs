//! The simulation's event queue.

use super::port::{ActorEvent, Port};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use wq_broker_model::method::{ChannelId, ConnectionId, Reply};
use wq_broker_model::{Input, Time};

/// A scheduled event.
#[derive(Clone, Debug)]
pub enum Event {
    Arrives(ConnectionId, u64, Input),
    /// An event for the actor at this port, which may have exited since.
    Actor(Port, ActorEvent),
    Reply(ConnectionId, ChannelId, Reply),
    Broker,
    /// The scheduled fault or repair with this index is due.
    Fault(usize),
}

/// Pending events, ordered by time and then by insertion.
#[derive(Default)]
pub struct EventQueue {
    /// Each event's time, sequence number and index into `events`.
    order: BinaryHeap<Reverse<(Time, u64, usize)>>,
    events: Vec<Option<Event>>,
    free: Vec<usize>,
    scheduled: u64,
}

impl EventQueue {
    pub fn add(&mut self, at: Time, event: Event) {
        self.scheduled += 1;
        let place = self.free.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });
        self.events[place] = Some(event);
        self.order.push(Reverse((at, self.scheduled, place)));
    }

    pub fn next(&mut self) -> Option<(Time, Event)> {
        let Reverse((at, _, place)) = self.order.pop()?;
        self.free.push(place);
        Some((at, self.events[place].take()?))
    }
}
