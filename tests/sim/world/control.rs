//! The broker's side of the control plane: the stream of cancellations and pauses, and the roster.
//!
//! The broker model has neither streams nor exchanges. These objects follow its power and its
//! connections instead.

use super::{ActorEvent, Port, World};
use crate::fault::WORK;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wq_broker_model::Time;
use wq_broker_model::method::ConnectionId;
use wq_broker_model::random::Random;
use wq_consumer::fleet::core::{Notice, ReplyAddress};
use wq_observer::requests::{WorkerRequest, WorkerStatus};
use wq_queue::control::stream::{Change, Pause, StreamRecord};
use wq_queue::queues::{Auxiliary, Cancelled};

/// An event of the control plane for an actor.
#[derive(Clone, Debug)]
pub enum ControlEvent {
    /// The listener asks whether the stream exists.
    Probe,
    /// The listener binds its request queue and joins the roster.
    Join,
    /// The follower reads what is new in the stream.
    Read,
    /// A request has reached the listener on this connection.
    Request(ConnectionId, WorkerRequest, ReplyAddress),
    /// A notice of one of the threads has reached the event loop.
    Notice(Notice),
    /// A worker's reply to the request with this correlation ID.
    Reply(String, Box<WorkerStatus>),
}

pub struct Control {
    /// The stream. A record's ID is its index.
    pub records: Vec<StreamRecord>,
    /// The stream cannot be read before this time.
    pub unreadable_until: Time,
    /// The workers that listen for requests, by their consuming connection.
    pub listeners: BTreeMap<ConnectionId, Port>,
    /// The clients that receive replies, by the correlation ID of their latest request.
    pub observers: BTreeMap<String, Port>,
    pub lost_reply_percent: u64,
    /// What the history says.
    pub has_active_senders: bool,
    /// Whether observers may meet the false zeros of quorum queues.
    pub has_false_zeros: bool,
    /// No false zeros begin before this time.
    pub next_false_zeros: Time,
    /// Whether the control plane takes time. Otherwise it does not change a schedule.
    pub has_latency: bool,
    /// A generator of its own, which leaves the world's draws unchanged.
    pub random: Random,
}

impl Control {
    /// An empty stream, and a control plane without latency or loss.
    pub fn ideal() -> Self {
        Self {
            records: Vec::new(),
            unreadable_until: Time::ZERO,
            listeners: BTreeMap::new(),
            observers: BTreeMap::new(),
            lost_reply_percent: 0,
            has_active_senders: false,
            has_false_zeros: true,
            next_false_zeros: Time::ZERO,
            has_latency: false,
            random: Random::new(0),
        }
    }

    /// A random delay of up to `max`.
    pub fn latency(&mut self, max: Duration) -> Duration {
        if self.has_latency {
            self.random.between(Duration::from_micros(100), max)
        } else {
            Duration::ZERO
        }
    }

    /// The pause that is in force after the first `count` records.
    pub fn pause_after(&self, count: usize) -> Option<Pause> {
        let mut pause = None;
        for record in &self.records[..count] {
            record.update(&mut pause);
        }
        pause
    }

    /// Whether the first `count` records pause the queue, and nobody has resumed it since.
    pub fn is_still_paused(&self, count: usize) -> bool {
        let mut later = self.records[count..].iter();
        self.pause_after(count).is_some() && later.all(|record| record.change != Change::Resume)
    }

    /// Whether one of the first `count` records cancels the task with this ID.
    pub fn is_cancelled(&self, count: usize, id: &str) -> bool {
        self.records[..count].iter().any(|record| {
            matches!(&record.change, Change::Cancel(Cancelled::Ids(ids)) if ids.iter().any(|each| each == id))
        })
    }
}

/// The longest time that one step of the control plane usually takes.
pub const CONTROL_LATENCY: Duration = Duration::from_millis(50);

impl World {
    /// Schedules an event of the control plane, after a random delay of up to `max`.
    pub fn notify_control(&mut self, max: Duration, port: Port, event: ControlEvent) {
        let at = self.now + self.control.latency(max);
        self.notify(at, port, ActorEvent::Control(Box::new(event)));
    }

    /// Likewise for a message that first spends `transit` on its way to the broker.
    pub fn deliver_control(&mut self, transit: Duration, port: Port, event: ControlEvent) {
        let way = transit + self.round_trip(port.actor) / 2;
        let at = self.now + way + self.control.latency(CONTROL_LATENCY);
        self.notify(at, port, ActorEvent::Control(Box::new(event)));
    }

    /// The delays of the existing delay queues, which stand in for the index.
    pub fn delay_queues(&self) -> BTreeSet<Duration> {
        let names = self.broker.queue_names();
        names
            .filter_map(|name| Auxiliary::delay_of(name, WORK))
            .collect()
    }

    /// The number of workers on the roster, including those whose loss the broker has not noticed.
    pub fn roster(&mut self) -> u64 {
        self.control.listeners.retain(|id, _| self.broker.has(*id));
        self.control.listeners.len() as u64
    }

    /// Sends a request to every listener, unless the broker accepts no messages. Without a
    /// `sender`, it comes from an operator near the broker.
    pub fn broadcast(
        &mut self,
        sender: Option<Port>,
        request: &WorkerRequest,
        correlation_id: &str,
    ) {
        if !self.broker.accepts_messages() {
            return;
        }
        let transit = sender.map_or(Duration::ZERO, |port| self.round_trip(port.actor) / 2);
        for (wire, port) in self.control.listeners.clone() {
            let reply_to = ReplyAddress {
                routing_key: String::new(),
                correlation_id: correlation_id.to_owned(),
            };
            let event = ControlEvent::Request(wire, request.clone(), reply_to);
            self.deliver_control(transit, port, event);
        }
    }
}
