//! Executes the publisher core's actions.

use super::super::side::{RPC_TIMEOUT, declare_kind};
use super::connection::Connection;
use super::{Output, Publishing};
use crate::sabotage::Sabotage;
use crate::world::{InFlight, Port, World};
use std::rc::Rc;
use std::time::Duration;
use wq_broker_model::Time;
use wq_queue::publisher::core;
use wq_queue::publisher::core::{Notice, PublisherAction};

impl Publishing {
    /// Executes actions until the core waits, and returns its outputs.
    pub fn drive(&mut self, world: &mut World) -> Vec<Output> {
        loop {
            let now = world.instant();
            let action = self.core.poll(now);
            let connection = &mut self.connection;
            match action {
                PublisherAction::Wait(until) => {
                    if let Some(until) = until {
                        let until = world.time_of(until);
                        self.wake_at(world, until);
                    }
                    self.wake_for_requests(world);
                    return std::mem::take(&mut self.outputs);
                }
                PublisherAction::Connect {
                    pause,
                    expected_queue,
                } => {
                    self.queue_to_check = expected_queue;
                    let jitter = world.random.between(Duration::from_micros(1), pause / 2);
                    world.connect(self.port, pause + jitter, self.rate);
                }
                PublisherAction::Disconnect => {
                    if let Some(wire) = connection.wire.take() {
                        world.disconnect(wire, InFlight::Some);
                    }
                    *connection = Connection::default();
                    self.side.clear();
                }
                PublisherAction::OpenChannel => connection.open(world, self.results),
                PublisherAction::Request {
                    number,
                    request: ask,
                } => {
                    if let Some(wire) = connection.wire {
                        connection.channels += 1;
                        self.side
                            .ask(world, (wire, connection.channels), number, ask);
                    }
                }
                PublisherAction::Declare { queue, arguments } => {
                    connection.declare(world, queue, declare_kind(&arguments));
                }
                PublisherAction::QueueTypeDetected(_) => {}
                PublisherAction::Publish { queue, payload, .. } => {
                    let task = Rc::clone(&payload.0);
                    connection.publish(world, queue, task);
                }
                PublisherAction::PublishOutcome(core::PublishOutcome::Confirmed {
                    number,
                    queue,
                    ..
                }) => {
                    let queue = queue.to_string();
                    self.outputs.push(Output::Confirmed { number, queue });
                }
                PublisherAction::PublishOutcome(core::PublishOutcome::Refused {
                    number,
                    fault,
                    scope,
                    ..
                }) => self.outputs.push(Output::Refused {
                    number,
                    fault,
                    scope,
                }),
                PublisherAction::PublishOutcome(core::PublishOutcome::Withdrawn {
                    number,
                    sent,
                }) => {
                    self.outputs.push(Output::Withdrawn { number, sent });
                }
                PublisherAction::Notify(notice) => trace_notice(world, self.port, &notice),
                PublisherAction::GiveUp(fault) => self.outputs.push(Output::GaveUp(fault)),
            }
        }
    }

    /// Stalls all publishing after a nack, under [`Sabotage::BlocksAllOnNack`].
    pub(super) fn withholds(&mut self, world: &mut World) -> bool {
        if world.sabotage == Some(Sabotage::BlocksAllOnNack) {
            self.connection.withheld_until = world.now + Duration::from_secs(20);
            self.wake_at(world, self.connection.withheld_until);
        }
        false
    }

    fn wake_for_requests(&mut self, world: &mut World) {
        let opening = self.connection.opening.map(|since| since + RPC_TIMEOUT);
        let deadline = [opening, self.side.deadline()].into_iter().flatten().min();
        if let Some(at) = deadline {
            self.wake_at(world, at.max(self.connection.left_at + RPC_TIMEOUT));
        }
    }

    pub(super) fn wake_at(&mut self, world: &mut World, at: Time) {
        self.wakes.wake_at(world, self.port, at);
    }
}

fn trace_notice(world: &mut World, port: Port, notice: &Notice) {
    world
        .trace
        .note(world.now, || format!("{port:?} {notice:?}"));
}
