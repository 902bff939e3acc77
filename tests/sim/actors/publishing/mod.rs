//! A publisher core and its connection.

mod actions;
mod connection;

use super::side::{RPC_TIMEOUT, SideChannels};
use super::{Payload, channel_fault, connection_fault};
use crate::sabotage::Sabotage;
use crate::world::{ActorEvent, InFlight, Port, Wakes, World};
use connection::Connection;
use std::rc::Rc;
use std::time::Duration;
use wq_amqp::{Confirm, PublishEvent};
use wq_base::{Fault, Kind};
use wq_broker_model::method::{ChannelId, ConfirmKind, ConnectionId, Reply};
use wq_queue::publisher::core::{Config, Core, Input, Message, Scope, Sent};
use wq_queue::queues::Destination;
use wq_queue::task::Task;

/// What the publisher reports to the actor that owns it.
pub enum Output {
    Confirmed {
        number: u64,
        queue: String,
    },
    Refused {
        number: u64,
        fault: Fault,
        scope: Scope,
    },
    Withdrawn {
        number: u64,
        sent: Sent,
    },
    /// The result of a task that this publisher sent.
    Result(Rc<Task>),
    GaveUp(Fault),
}

/// Whether the connection consumes results through direct reply-to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Results {
    Wanted,
    Unwanted,
}

/// Drives a publisher core over a simulated connection.
pub struct Publishing {
    pub core: Core<Payload>,
    port: Port,
    rate: Option<u64>,
    results: Results,
    connection: Connection,
    side: SideChannels,
    outputs: Vec<Output>,
    /// The queue that the first channel may declare passively when it opens.
    queue_to_check: Option<String>,
    wakes: Wakes,
}

impl Publishing {
    pub fn new(
        config: Config,
        (port, rate): (Port, Option<u64>),
        results: Results,
        world: &World,
    ) -> Self {
        Self {
            core: Core::new(config, world.instant()),
            port,
            rate,
            results,
            connection: Connection::default(),
            side: SideChannels::default(),
            outputs: Vec::new(),
            queue_to_check: None,
            wakes: Wakes::default(),
        }
    }

    /// Submits a message to the core.
    pub fn send(&mut self, world: &World, number: u64, to: Destination, task: Rc<Task>) {
        let payload = Payload(task);
        let message = Message {
            number,
            to,
            payload,
        };
        self.core.handle(Input::Message(message), world.instant());
    }

    pub fn withdraw(&mut self, world: &World, number: u64) {
        self.core.handle(Input::Withdraw(number), world.instant());
    }

    pub fn answered(&mut self, world: &World, number: u64) {
        self.core
            .handle(Input::ResultReceived(number), world.instant());
    }

    /// Closes the connection when the process exits.
    pub fn end(&mut self, world: &mut World, in_flight: InFlight) {
        if let Some(wire) = self.connection.wire.take() {
            world.disconnect(wire, in_flight);
        }
    }

    /// Handles an event from the world.
    pub fn handle(&mut self, world: &mut World, event: ActorEvent) {
        self.check_progress(world);
        self.connection.release(world);
        match event {
            ActorEvent::Connected(wire) => {
                self.connection = Connection {
                    wire: Some(wire),
                    ..Connection::default()
                };
                let queue_to_check = std::mem::take(&mut self.queue_to_check);
                self.connection.queue_to_check = queue_to_check.filter(|_| world.random.chance(50));
                let connected = Input::Connected {
                    checks_queue: self.connection.queue_to_check.is_some(),
                    version: world.broker_version(),
                };
                self.core.handle(connected, world.instant());
            }
            ActorEvent::CannotConnect => {
                self.connection.tries += 1;
                let pause = Duration::from_millis(100) * 2_u32.pow(self.connection.tries.min(6));
                world.connect(self.port, pause, self.rate);
            }
            ActorEvent::Received {
                wire,
                channel,
                reply,
            } if self.connection.wire == Some(wire) => self.on_reply(world, wire, channel, reply),
            ActorEvent::Disconnected(wire) if self.connection.wire == Some(wire) => {
                self.lost(world, None);
            }
            ActorEvent::Wake => self.check_timeouts(world),
            ActorEvent::Received { .. }
            | ActorEvent::Disconnected(_)
            | ActorEvent::Ended { .. }
            | ActorEvent::Control(_)
            | ActorEvent::Starts => {}
        }
    }

    fn lost(&mut self, world: &mut World, reply: Option<&Reply>) {
        self.connection = Connection::default();
        self.side.clear();
        if world.sabotage == Some(Sabotage::ForgetsInFlight) {
            let forgotten = self.core.take_unfinished();
            world.trace.note(world.now, || {
                format!("sabotage: forgets {} messages", forgotten.len())
            });
        }
        let fault = connection_fault(reply);
        self.core
            .handle(Input::ConnectionLost(fault), world.instant());
    }

    /// Reports newly written bytes to the core.
    fn check_progress(&mut self, world: &mut World) {
        let Some((written, next)) = self.connection.wire.and_then(|wire| world.written(wire))
        else {
            return;
        };
        if written > self.connection.written {
            self.connection.written = written;
            self.core.handle(Input::Written(written), world.instant());
        }
        if let Some(next) = next {
            self.wake_at(world, next);
        }
    }

    /// Drops the connection if a request has timed out.
    fn check_timeouts(&mut self, world: &mut World) {
        let opening = self.connection.opening.map(|since| since + RPC_TIMEOUT);
        let deadline = [opening, self.side.deadline()].into_iter().flatten().min();
        let writes = self.connection.wire.and_then(|wire| world.written(wire));
        if writes.is_some_and(|(_, next)| next.is_some()) {
            // A request cannot time out while it is still being written.
            self.connection.left_at = world.now;
        }
        let deadline = deadline.map(|at| at.max(self.connection.left_at + RPC_TIMEOUT));
        if deadline.is_some_and(|at| at <= world.now) {
            if let Some(wire) = self.connection.wire.take() {
                world.disconnect(wire, InFlight::Some);
            }
            self.lost(world, None);
        }
    }

    fn on_reply(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        reply: Reply,
    ) {
        let now = world.instant();
        if self.connection.publishing == Some(channel) {
            if let Some(input) = self.on_publish_reply(world, reply) {
                self.core.handle(input, now);
            }
            return;
        }
        match reply {
            Reply::Blocked => {
                let why = "low on memory".to_owned();
                self.core
                    .handle(Input::Event(PublishEvent::Blocked(why)), now);
            }
            Reply::Unblocked if world.sabotage == Some(Sabotage::IgnoresUnblocked) => {}
            Reply::Unblocked => self.core.handle(Input::Event(PublishEvent::Unblocked), now),
            Reply::ConnectionClosed { .. } => self.lost(world, Some(&reply)),
            reply => {
                let answered = self.side.on_reply(world, (wire, channel), &reply);
                if let Some((number, answer)) = answered {
                    self.core.handle(
                        Input::Reply {
                            number,
                            result: answer,
                        },
                        now,
                    );
                }
            }
        }
    }

    /// Handles a reply on the publishing channel.
    fn on_publish_reply(&mut self, world: &mut World, reply: Reply) -> Option<Input<Payload>> {
        Some(match reply {
            Reply::Opened => {
                self.connection.opening = None;
                Input::ChannelOpened
            }
            Reply::Confirmed {
                confirm: ConfirmKind::Nack,
                ..
            } if self.withholds(world) => return None,
            Reply::Confirmed {
                tag,
                multiple,
                confirm,
            } => Input::Event(PublishEvent::Settled {
                tag,
                multiple: multiple && world.sabotage != Some(Sabotage::IgnoresMultiple),
                confirm: match confirm {
                    ConfirmKind::Ack => Confirm::Ack,
                    ConfirmKind::Nack if world.sabotage == Some(Sabotage::TreatsNackAsAck) => {
                        Confirm::Ack
                    }
                    ConfirmKind::Nack => Confirm::Nack,
                },
            }),
            Reply::Returned { .. } if world.sabotage == Some(Sabotage::IgnoresReturns) => {
                return None;
            }
            Reply::Returned { to, task, text, .. } => Input::Event(PublishEvent::Returned {
                queue: to,
                id: task.properties.id().map(str::to_owned),
                reason: text.to_owned(),
            }),
            Reply::ChannelClosed { code, text } => {
                self.connection.publishing = None;
                self.connection.opening = None;
                Input::ChannelClosed(channel_fault(code, text))
            }
            Reply::Delivered { task, .. } => {
                self.outputs.push(Output::Result(task));
                return None;
            }
            _ => return None,
        })
    }
}

/// The fault for a message that may or may not have arrived.
pub fn unknown() -> Fault {
    Fault::new(Kind::Lost, "it may have been sent")
}
