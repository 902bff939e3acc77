//! Simulates the fleet's threads: the listener, the follower and the responder.

use crate::world::{ActorEvent, CONTROL_LATENCY, ControlEvent, Port, World};
use std::collections::BTreeSet;
use std::time::Duration;
use wq_base::{Fault, Kind};
use wq_broker_model::method::ConnectionId;
use wq_broker_model::{Power, Time};
use wq_consumer::fleet::core::{Command, Duty, Notice, Outbound, StreamEvent};

/// The longest time between a connection and joining the roster.
const JOIN_DELAY: Duration = Duration::from_millis(200);

/// The responder closes its connection after this time without a reply, and later far from the broker.
const RESPONDER_IDLE_TIMEOUT: Duration = Duration::from_secs(3);

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub struct Threads {
    port: Port,
    /// The consuming connection that the listener uses.
    wire: Option<ConnectionId>,
    duties: BTreeSet<Duty>,
    pub generation: u64,
    follower: Option<Follower>,
    /// When the latest notice reaches the event loop. Notices keep their order.
    last_notice: Time,
    /// When the responder has sent its latest reply, or will have.
    replied_at: Option<Time>,
}

#[derive(Default)]
struct Follower {
    /// How many records have been reported; `None` until the stream has been replayed.
    position: Option<usize>,
    retry_at: Time,
}

impl Threads {
    pub fn new(port: Port) -> Self {
        Self {
            port,
            wire: None,
            duties: BTreeSet::new(),
            generation: 0,
            follower: None,
            last_notice: Time::ZERO,
            replied_at: None,
        }
    }

    /// Executes a command of the core. `wire` is the worker's consuming connection.
    pub fn execute(&mut self, world: &mut World, wire: Option<ConnectionId>, command: Command) {
        match command {
            Command::Listen => {
                self.wire = wire;
                world.notify_control(JOIN_DELAY, self.port, ControlEvent::Join);
            }
            Command::Assign { duties, generation } => {
                let is_new = std::mem::replace(&mut self.generation, generation) != generation;
                self.duties = duties;
                if is_new {
                    world.notify_control(CONTROL_LATENCY, self.port, ControlEvent::Probe);
                }
            }
            Command::Follow { .. } => {
                self.follower = Some(Follower::default());
                world.notify_control(4 * CONTROL_LATENCY, self.port, ControlEvent::Read);
            }
            Command::StopFollowing => self.follower = None,
            Command::Send(Outbound::Reply { to, reply, .. }) => {
                let transit = self.send_reply(world);
                let control = &mut world.control;
                let is_lost = control.random.chance(control.lost_reply_percent);
                let observer = control.observers.get(&to.correlation_id).copied();
                if let Some(observer) = observer.filter(|_| !is_lost) {
                    let event = ControlEvent::Reply(to.correlation_id, Box::new(reply.status));
                    world.deliver_control(transit, observer, event);
                }
            }
            Command::Send(Outbound::AcknowledgeStop) => {
                let event = ControlEvent::Notice(Notice::StopAcknowledged);
                world.notify_control(CONTROL_LATENCY, self.port, event);
            }
            Command::Send(Outbound::Connect) => {
                self.send_reply(world);
            }
            Command::Send(Outbound::Broadcast(request)) => {
                world.broadcast(Some(self.port), &request, "");
            }
            // These release resources, and the broker model has no limits.
            Command::DeleteQueues | Command::Send(Outbound::Disconnect) => {}
        }
    }

    /// Returns how long a reply needs to the broker. The responder may have to connect first.
    fn send_reply(&mut self, world: &World) -> Duration {
        let idle_timeout = RESPONDER_IDLE_TIMEOUT + 24 * world.round_trip(self.port.actor);
        let sent_at = match self.replied_at {
            Some(last) if world.now < last + idle_timeout => last.max(world.now),
            _ => world.now + world.handshake_time(self.port.actor),
        };
        self.replied_at = Some(sent_at);
        sent_at.saturating_sub(world.now) + world.round_trip(self.port.actor) / 2
    }

    /// Handles an event, and returns the notice that has reached the event loop, if any.
    pub fn handle(&mut self, world: &mut World, event: ControlEvent) -> Option<Notice> {
        match event {
            ControlEvent::Notice(notice) => return Some(notice),
            ControlEvent::Request(wire, request, reply_to) if world.is_open(wire) => {
                let reply_to = Some(reply_to);
                return Some(Notice::Request { request, reply_to });
            }
            ControlEvent::Join if self.duties.contains(&Duty::Requests) => {
                if let Some(wire) = self.reach_broker(world, event) {
                    world.control.listeners.insert(wire, self.port);
                    world.notify_control(CONTROL_LATENCY, self.port, ControlEvent::Probe);
                }
            }
            ControlEvent::Probe if self.duties.contains(&Duty::Probe) => {
                self.reach_broker(world, event)?;
                let event = match world.control.records.len() {
                    0 => StreamEvent::Absent,
                    _ => StreamEvent::Exists,
                };
                self.report(world, event);
            }
            ControlEvent::Read => self.read(world),
            _ => {}
        }
        None
    }

    /// The listener's connection, if the broker answers on it. Otherwise `event` is repeated.
    fn reach_broker(&self, world: &mut World, event: ControlEvent) -> Option<ConnectionId> {
        let wire = self.wire.filter(|wire| world.is_open(*wire))?;
        if world.broker.power() == Power::On {
            return Some(wire);
        }
        self.repeat(world, event);
        None
    }

    fn repeat(&self, world: &mut World, event: ControlEvent) {
        let event = ActorEvent::Control(Box::new(event));
        world.notify(world.now + RETRY_INTERVAL, self.port, event);
    }

    fn read(&mut self, world: &mut World) {
        let Some(follower) = self.follower.as_mut().filter(|it| it.retry_at <= world.now) else {
            return;
        };
        let end = world.control.records.len();
        if world.broker.power() != Power::On || world.now < world.control.unreadable_until {
            follower.position = None;
            follower.retry_at = world.now + RETRY_INTERVAL;
            self.report(
                world,
                StreamEvent::Unreadable(Fault::new(Kind::Lost, "no stream")),
            );
            return self.repeat(world, ControlEvent::Read);
        }
        let position = follower.position.replace(end);
        if position != Some(end) {
            for index in position.unwrap_or(0)..end {
                let record = world.control.records[index].clone();
                self.report(world, StreamEvent::StreamRecord(record));
            }
            let pause = world.control.pause_after(end);
            self.report(world, StreamEvent::UpToDate(pause));
        }
    }

    /// Sends a notice. The thread may be preempted, so other events can come between two of them.
    fn report(&mut self, world: &mut World, event: StreamEvent) {
        self.last_notice = self.last_notice.max(world.now) + world.control.latency(CONTROL_LATENCY);
        let generation = self.generation;
        let event = ControlEvent::Notice(Notice::Stream { generation, event });
        world.notify(
            self.last_notice,
            self.port,
            ActorEvent::Control(Box::new(event)),
        );
    }
}
