//! The simulated environment: virtual time, the network and event scheduling.

mod control;
mod event_queue;
mod port;
mod trace;
mod wire;

pub use control::{CONTROL_LATENCY, Control, ControlEvent};
pub use port::{ActorEvent, ActorId, Port, Role, Wakes};
pub use trace::{DispatchEvent, Trace};

use crate::sabotage::Sabotage;
use event_queue::{Event, EventQueue};
use std::collections::BTreeMap;
use std::time::{Duration, Instant, SystemTime};
use wire::Wire;
use wq_amqp::BrokerVersion;
use wq_broker_model::method::{ChannelId, ConnectionId, Reply, Request};
use wq_broker_model::random::Random;
use wq_broker_model::{Broker, Input, Power, Series, Time};

/// What the run loop must handle after a step.
#[derive(Clone, Debug)]
pub enum Turn {
    Actor(Port, ActorEvent),
    Fault(usize),
    /// The world handled the event internally.
    Nothing,
}

/// Everything but the actors.
pub struct World {
    pub now: Time,
    pub broker: Broker,
    pub control: Control,
    pub random: Random,
    pub trace: Trace,
    /// The deliberate bug of this run, if any.
    pub sabotage: Option<Sabotage>,
    /// The latency of all connections, without jitter. `None` draws random latencies.
    pub fixed_latency: Option<Duration>,
    /// The round trips of the actors that are far from the broker, on top of that latency.
    pub round_trips: BTreeMap<ActorId, Duration>,
    /// The actors that cannot reach the broker, although it runs, and until when.
    pub links_down: BTreeMap<ActorId, Time>,
    /// The broker itself has refused a connection.
    pub has_had_outage: bool,
    pub dispatch_events: Vec<(Time, ActorId, DispatchEvent)>,
    event_queue: EventQueue,
    wires: BTreeMap<ConnectionId, Wire>,
    /// The owner of every connection, including closed ones.
    owners: BTreeMap<ConnectionId, Port>,
    broker_wakes: Option<Time>,
    epoch: (Instant, SystemTime),
}

impl World {
    pub fn new(broker: Broker, random: Random, trace: Trace, epoch: (Instant, SystemTime)) -> Self {
        Self {
            now: Time::ZERO,
            broker,
            control: Control::ideal(),
            random,
            trace,
            sabotage: None,
            fixed_latency: None,
            round_trips: BTreeMap::new(),
            links_down: BTreeMap::new(),
            has_had_outage: false,
            dispatch_events: Vec::new(),
            event_queue: EventQueue::default(),
            wires: BTreeMap::new(),
            owners: BTreeMap::new(),
            broker_wakes: None,
            epoch,
        }
    }

    pub fn broker_version(&self) -> BrokerVersion {
        match self.broker.settings.series {
            Series::V3_10 => (3, 10),
            Series::V4_0 => (4, 0),
            Series::V4_3 => (4, 3),
        }
    }

    /// The current time on the monotonic clock.
    pub fn instant(&self) -> Instant {
        self.instant_of(self.now)
    }

    /// Converts virtual time to the monotonic clock.
    pub fn instant_of(&self, time: Time) -> Instant {
        self.epoch.0 + time
    }

    /// The current time on the wall clock.
    pub fn wall(&self) -> SystemTime {
        self.epoch.1 + self.now
    }

    /// Converts `instant` to virtual time.
    pub fn time_of(&self, instant: Instant) -> Time {
        instant.saturating_duration_since(self.epoch.0)
    }

    /// Processes the next event. Returns `None` if no events remain.
    pub fn step(&mut self) -> Option<Turn> {
        let (at, event) = self.event_queue.next()?;
        self.now = self.now.max(at);
        let turn = match event {
            Event::Arrives(id, number, input) => {
                self.arrives(id, number, input);
                Turn::Nothing
            }
            Event::Reply(id, channel, reply) => self.deliver_reply(id, channel, reply),
            Event::Actor(port, event) => Turn::Actor(port, event),
            Event::Broker => {
                self.broker_wakes = None;
                Turn::Nothing
            }
            Event::Fault(number) => Turn::Fault(number),
        };
        self.settle_broker();
        Some(turn)
    }

    /// Advances the broker, then schedules its replies and its next timer.
    pub fn settle_broker(&mut self) {
        self.broker.advance(self.now);
        for sent in self.broker.take_sent() {
            let Some(wire) = self.wires.get_mut(&sent.connection) else {
                continue;
            };
            if matches!(sent.reply, Reply::Blocked) {
                wire.stall(self.now);
            }
            if matches!(sent.reply, Reply::Unblocked) {
                wire.flow(self.now);
            }
            let at = wire.next_down(self.now, &mut self.random);
            self.schedule(at, Event::Reply(sent.connection, sent.channel, sent.reply));
        }
        if let Some(due) = self.broker.next_due()
            && self.broker_wakes.is_none_or(|at| due < at)
        {
            self.broker_wakes = Some(due);
            self.schedule(due, Event::Broker);
        }
    }

    pub fn mark(&mut self, port: Port, mark: Option<DispatchEvent>) {
        self.dispatch_events
            .extend(mark.map(|mark| (self.now, port.actor, mark)));
    }

    fn schedule(&mut self, at: Time, event: Event) {
        self.event_queue.add(at, event);
    }

    /// Schedules an event for an actor.
    pub fn notify(&mut self, at: Time, port: Port, event: ActorEvent) {
        self.schedule(at, Event::Actor(port, event));
    }

    pub fn fault_at(&mut self, at: Time, number: usize) {
        self.schedule(at, Event::Fault(number));
    }

    /// Tries to connect. The actor gets [`ActorEvent::Connected`] or [`ActorEvent::CannotConnect`].
    pub fn connect(&mut self, port: Port, after: Duration, rate: Option<u64>) {
        /// `--connect-timeout`
        const TIMEOUT: Duration = Duration::from_secs(10);
        let at = self.now + after + self.latency() + self.handshake_time(port.actor);
        if self
            .links_down
            .get(&port.actor)
            .is_some_and(|until| at < *until)
        {
            return self.notify(at, port, ActorEvent::CannotConnect);
        }
        // The attempt is made now, but its result is reported later.
        let Some(id) = self.broker.open() else {
            self.has_had_outage = true;
            let reported_at = match self.broker.power() {
                Power::Frozen => at + TIMEOUT,
                Power::On | Power::Off => at,
            };
            return self.notify(reported_at, port, ActorEvent::CannotConnect);
        };
        let latency = self.latency() + self.round_trip(port.actor) / 2;
        self.owners.insert(id, port);
        let mut wire = Wire::new(port, rate, latency, at);
        if self.fixed_latency.is_some() {
            wire.jitter = 1;
        }
        self.wires.insert(id, wire);
        self.notify(at, port, ActorEvent::Connected(id));
    }

    pub fn round_trip(&self, actor: ActorId) -> Duration {
        self.round_trips.get(&actor).copied().unwrap_or_default()
    }

    /// Whether a client would send independent requests together on this connection.
    pub fn is_pipelined(&self, id: ConnectionId) -> bool {
        let wire = self.wires.get(&id);
        wire.is_some_and(|wire| 2 * wire.latency >= Duration::from_millis(10))
    }

    /// How long the actor needs to open a connection: one round trip for TCP, and three for AMQP.
    pub fn handshake_time(&self, actor: ActorId) -> Duration {
        4 * self.round_trip(actor)
    }

    fn latency(&mut self) -> Duration {
        let min = Duration::from_micros(50);
        let max = Duration::from_millis(20);
        self.fixed_latency
            .unwrap_or_else(|| self.random.between(min, max))
    }

    /// Sends a request.
    pub fn send(&mut self, id: ConnectionId, channel: ChannelId, request: Request) {
        self.trace
            .note(self.now, || format!("{id:?}.{channel} <- {request:?}"));
        let Some(wire) = self.wires.get_mut(&id) else {
            return;
        };
        let (at, number) = wire.next_up(self.now, &request, &mut self.random);
        self.schedule(
            at,
            Event::Arrives(id, number, Input::Request(channel, request)),
        );
    }

    /// The bytes written to a connection, and when to check again if more are pending.
    pub fn written(&mut self, id: ConnectionId) -> Option<(u64, Option<Time>)> {
        let now = self.now;
        Some(self.wires.get_mut(&id)?.written(now))
    }

    fn arrives(&mut self, id: ConnectionId, number: u64, input: Input) {
        if self.wires.get(&id).is_none_or(|wire| wire.carries(number)) {
            self.broker.receive(id, input);
        }
    }

    fn deliver_reply(&mut self, id: ConnectionId, channel: ChannelId, reply: Reply) -> Turn {
        let Some(wire) = self.wires.get(&id).filter(|wire| wire.is_open) else {
            return Turn::Nothing;
        };
        let port = wire.port;
        self.trace
            .note(self.now, || format!("{id:?}.{channel} -> {reply:?}"));
        let wire = id;
        Turn::Actor(
            port,
            ActorEvent::Received {
                wire,
                channel,
                reply,
            },
        )
    }

    /// Closes a connection from the client's side. Requests in flight may be lost unless `in_flight` is
    /// [`InFlight::All`].
    pub fn disconnect(&mut self, id: ConnectionId, in_flight: InFlight) {
        let Some(wire) = self.wires.get_mut(&id) else {
            return;
        };
        wire.is_open = false;
        match in_flight {
            InFlight::All => {}
            InFlight::Sent => wire.lose_some_unsent(self.now, &mut self.random),
            InFlight::Some => wire.lose_some(&mut self.random),
        }
        let (at, number) = wire.last_up(self.now);
        self.schedule(at, Event::Arrives(id, number, Input::End));
    }

    /// Breaks a connection. `client` and `broker` are the delays until each side notices.
    pub fn cut(&mut self, id: ConnectionId, client: Duration, broker: Duration) {
        let Some(wire) = self.wires.get_mut(&id).filter(|wire| wire.is_open) else {
            return;
        };
        wire.is_open = false;
        wire.lose_some(&mut self.random);
        let port = wire.port;
        let from = wire.established_at;
        let (_, number) = wire.last_up(self.now);
        let at = (self.now + client).max(from);
        wire.noticed = Some(at);
        self.notify(at, port, ActorEvent::Disconnected(id));
        self.schedule(self.now + broker, Event::Arrives(id, number, Input::End));
    }

    /// Drops the connections of a killed broker.
    pub fn broker_killed(&mut self, gone: Vec<ConnectionId>) {
        for id in gone {
            if let Some(wire) = self.wires.remove(&id).filter(|wire| wire.is_open) {
                let at = (self.now + self.latency()).max(wire.established_at);
                self.notify(at, wire.port, ActorEvent::Disconnected(id));
            }
        }
    }

    /// The actor that opened a connection, and its generation.
    pub fn owner(&self, id: ConnectionId) -> Option<(ActorId, u32)> {
        self.owners
            .get(&id)
            .map(|port| (port.actor, port.generation))
    }

    /// Whether a connection was opened for publishing or consuming.
    pub fn role(&self, id: ConnectionId) -> Option<Role> {
        self.owners.get(&id).map(|port| port.role)
    }

    /// Whether a connection carries traffic in both directions.
    pub fn is_open(&self, id: ConnectionId) -> bool {
        self.broker.has(id) && self.wires.get(&id).is_some_and(|wire| wire.is_open)
    }

    /// The open connections of `actor`, or of all actors.
    pub fn connections(&self, actor: Option<ActorId>) -> Vec<ConnectionId> {
        let open = self.wires.iter().filter(|(_, wire)| wire.is_open);
        let owned = open.filter(|(_, wire)| actor.is_none_or(|actor| wire.port.actor == actor));
        owned.map(|(id, _)| *id).collect()
    }

    /// Applies backpressure to all connections, because a frozen broker does not read.
    pub fn stall(&mut self) {
        for wire in self.wires.values_mut() {
            wire.stall(self.now);
        }
    }

    pub fn flow(&mut self) {
        for wire in self.wires.values_mut() {
            wire.flow(self.now);
        }
    }
}

/// How many of the requests in flight still arrive when a connection closes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InFlight {
    All,
    /// The requests that have left the host, and perhaps more: only the process has died.
    Sent,
    Some,
}
