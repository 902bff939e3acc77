//! Administrative operations, and inspection for tests.

use crate::declaration::{Arguments, Kind};
use crate::message::Expiry;
use crate::queue::{Lost, Queue};
use crate::timers::Due;
use crate::{Broker, QueueState, Time};
use std::rc::Rc;
use wq_queue::task::Task;

impl Broker {
    pub fn now(&self) -> Time {
        self.now
    }

    /// Creates a queue that predates the simulation.
    pub fn create_queue(&mut self, name: &str, kind: Kind, arguments: Arguments) {
        self.create(name, kind, arguments, None);
    }

    /// Deletes a queue and its messages.
    pub fn delete_queue(&mut self, name: &str) {
        self.remove(name);
    }

    /// Sets or clears a policy that rejects publishes beyond `limit` messages.
    pub fn limit_length(&mut self, name: &str, limit: Option<u64>) {
        match limit {
            Some(limit) => self.policies.insert(name.to_owned(), limit),
            None => self.policies.remove(name),
        };
    }

    /// The consumers that a passive declare would report now.
    pub fn reported_consumers(&self, name: &str) -> u64 {
        let queue = self.queues.get(name);
        let queue = queue.filter(|queue| queue.kind != Kind::Quorum || !self.has_false_zeros());
        queue.map_or(0, |queue| queue.subscribed() as u64)
    }

    pub fn queue_names(&self) -> impl Iterator<Item = &str> {
        self.queues.keys().map(String::as_str)
    }

    /// The number of messages that are ready or being dead-lettered.
    pub fn stored(&self, name: &str) -> usize {
        self.queues.get(name).map_or(0, |queue| queue.ready.len())
    }

    pub fn state_of(&self, name: &str) -> Option<QueueState> {
        self.queues.get(name).map(|queue| queue.state)
    }

    /// A queue's ready messages, in order.
    pub fn messages(&self, name: &str) -> Vec<Rc<Task>> {
        let ready = self.queues.get(name).map(|queue: &Queue| &queue.ready);
        let messages = ready.into_iter().flat_map(|ready| ready.values());
        messages.map(|message| Rc::clone(&message.task)).collect()
    }

    /// Whether a queue holds an expired message that its dead-letter target has refused.
    pub fn has_refused_transfers(&self) -> bool {
        let mut messages = self.queues.values().flat_map(|queue| queue.ready.values());
        messages.any(|message| message.expiry == Expiry::Expired)
    }

    /// How many deliveries are not settled.
    pub fn unsettled(&self) -> usize {
        let channels = self
            .connections
            .values()
            .flat_map(|connection| connection.channels.values());
        channels.map(|channel| channel.unsettled.len()).sum()
    }

    /// Whether a request still waits for a queue that had no leader, and will end in a failure.
    pub fn awaits_leader(&self) -> bool {
        self.timers
            .any(|due| matches!(due, Due::Fails(id) if self.has(*id)))
    }

    /// Takes the messages lost because their queue was created just before the broker was killed.
    pub fn take_lost(&mut self) -> Vec<Lost> {
        std::mem::take(&mut self.lost)
    }

    /// Takes the messages that quorum queues dropped at their delivery limit.
    pub fn take_dropped(&mut self) -> Vec<Rc<Task>> {
        std::mem::take(&mut self.dropped)
    }
}
