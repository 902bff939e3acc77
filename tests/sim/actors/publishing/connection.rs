//! The publisher's connection.

use super::Results;
use crate::world::World;
use std::rc::Rc;
use wq_broker_model::Time;
use wq_broker_model::declaration::{Declaration, DeclareKind, ReplyMode};
use wq_broker_model::method::{AckMode, ChannelId, ConnectionId, ConsumerTag, Publish, Request};
use wq_queue::task::Task;

/// The state of one publishing connection.
#[derive(Default)]
pub struct Connection {
    pub wire: Option<ConnectionId>,
    /// The number of consecutive failed connection attempts.
    pub tries: u32,
    /// Channels opened so far.
    pub channels: ChannelId,
    /// The channel used for publishing.
    pub publishing: Option<ChannelId>,
    /// When the pending `channel.open` was sent.
    pub opening: Option<Time>,
    /// The queue that the next channel declares passively when it opens.
    pub queue_to_check: Option<String>,
    pub written: u64,
    /// When a write was last seen in progress.
    pub left_at: Time,
    /// Messages that a sabotage delays until `withheld_until`.
    pub withheld: Vec<Publish>,
    pub withheld_until: Time,
}

impl Connection {
    /// Sends the messages that a sabotage delayed, once they are due.
    pub fn release(&mut self, world: &mut World) {
        let (Some(wire), Some(channel)) = (self.wire, self.publishing) else {
            return;
        };
        if world.now >= self.withheld_until {
            for publish in self.withheld.drain(..) {
                world.send(wire, channel, Request::Publish(publish));
            }
        }
    }

    pub fn open(&mut self, world: &mut World, results: Results) {
        let Some(wire) = self.wire else { return };
        if let Some(left) = self.publishing {
            world.send(wire, left, Request::Close);
        }
        self.channels += 1;
        let channel = self.channels;
        self.publishing = Some(channel);
        self.opening = Some(world.now);
        world.send(wire, channel, Request::Open);
        if let Some(queue) = self.queue_to_check.take() {
            let declaration = Declaration {
                queue,
                declare_kind: DeclareKind::Passive,
                reply_mode: ReplyMode::Unwanted,
            };
            world.send(wire, channel, Request::Declare(declaration));
        }
        world.send(wire, channel, Request::Confirms(ReplyMode::Unwanted));
        if results == Results::Wanted {
            const RESULTS: ConsumerTag = 0;
            let consume = Request::Consume {
                queue: "amq.rabbitmq.reply-to".to_owned(),
                consumer: RESULTS,
                ack_mode: AckMode::Auto,
            };
            world.send(wire, channel, consume);
        }
    }

    /// Declares a queue with `nowait`.
    pub fn declare(&mut self, world: &mut World, queue: String, declare_kind: DeclareKind) {
        let (Some(wire), Some(channel)) = (self.wire, self.publishing) else {
            return;
        };
        let declaration = Declaration {
            queue,
            declare_kind,
            reply_mode: ReplyMode::Unwanted,
        };
        world.send(wire, channel, Request::Declare(declaration));
    }

    pub fn publish(&mut self, world: &mut World, queue: &str, task: Rc<Task>) {
        let (Some(wire), Some(channel)) = (self.wire, self.publishing) else {
            return;
        };
        let publish = Publish {
            to: queue.to_owned(),
            mandatory: true,
            task,
        };
        if world.now < self.withheld_until {
            self.withheld.push(publish);
            return;
        }
        world.send(wire, channel, Request::Publish(publish));
    }
}
