//! A worker's requests to the broker: consume, cancel and count.

use super::super::side::{RPC_TIMEOUT, typed};
use super::{Consumer, Consuming, Step};
use crate::broker::Time;
use crate::broker::declaration::{Arguments, Declaration, DeclareKind, ReplyMode};
use crate::broker::method::{AckMode, ChannelId, ConnectionId, ConsumerTag, Request};
use crate::world::World;
use std::collections::VecDeque;
use work_queue::amqp::Prefetch;
use work_queue::worker::core::ConsumeOn as Channel;

/// A count request in progress.
pub struct Counting {
    /// The delay queues that remain to be counted.
    pub delays: VecDeque<String>,
    /// The channel of the pending delay queue count, or `None` while counting the work queue.
    pub channel: Option<ChannelId>,
    pub delayed: u64,
    pub deadline: Time,
}

impl Consuming {
    /// Starts a consumer.
    pub fn consume(&mut self, world: &mut World, on: Channel, prefetch: Prefetch) {
        self.prefetch = match prefetch {
            Prefetch::AtMost(max) => max.get(),
            Prefetch::Unlimited => 0,
        };
        let Some(wire) = self.wire else { return };
        let deadline = world.now + RPC_TIMEOUT;
        let tag = self
            .consumer
            .as_ref()
            .map_or(1, |consumer| consumer.tag + 1);
        match (on, &self.consumer) {
            (Channel::Same, Some(consumer)) => {
                let channel = consumer.channel;
                self.consumer = Some(Consumer {
                    channel,
                    tag,
                    step: Step::Starting,
                    deadline,
                });
                self.start(world, wire, channel, tag);
            }
            (Channel::New | Channel::Same, _) => {
                self.consumer = Some(Consumer {
                    channel: 0,
                    tag,
                    step: Step::Declaring(None),
                    deadline,
                });
                self.declare(world, wire, None);
            }
        }
    }

    pub(super) fn declare(&mut self, world: &mut World, wire: ConnectionId, found: Option<String>) {
        let channel = self.channels.next();
        let declare_kind = match found.as_deref() {
            Some("") => DeclareKind::Passive,
            Some(found) => DeclareKind::Durable(typed(Some(found))),
            None => match self.work_type {
                Some(kind) => DeclareKind::Durable(typed(Some(kind))),
                None => DeclareKind::Durable(Arguments::default()),
            },
        };
        if let Some(consumer) = &mut self.consumer {
            consumer.channel = channel;
            consumer.step = Step::Declaring(found);
        }
        let declaration = Declaration {
            queue: self.queue.clone(),
            declare_kind,
            reply_mode: ReplyMode::Wanted,
        };
        world.send(wire, channel, Request::Open);
        world.send(wire, channel, Request::Declare(declaration));
    }

    pub(super) fn start(
        &self,
        world: &mut World,
        wire: ConnectionId,
        channel: ChannelId,
        consumer: ConsumerTag,
    ) {
        world.send(wire, channel, Request::Prefetch(self.prefetch));
        let consume = Request::Consume {
            queue: self.queue.clone(),
            consumer,
            ack_mode: AckMode::Manual,
        };
        world.send(wire, channel, consume);
    }

    pub fn cancel(&mut self, world: &mut World) {
        if let (Some(wire), Some(consumer)) = (self.wire, &mut self.consumer) {
            consumer.step = Step::Cancelling;
            consumer.deadline = world.now + RPC_TIMEOUT;
            world.send(wire, consumer.channel, Request::Cancel(consumer.tag));
        }
    }

    /// Starts counting the messages in `delays` and in the work queue.
    pub fn count(&mut self, world: &mut World, delays: Vec<String>) {
        self.counting = Some(Counting {
            delays: delays.into(),
            channel: None,
            delayed: 0,
            deadline: world.now + RPC_TIMEOUT,
        });
        self.count_next(world);
    }

    /// Counts the next delay queue, and finally the work queue. Each delay queue gets its own
    /// channel, because a missing queue closes the channel.
    pub(super) fn count_next(&mut self, world: &mut World) {
        let (Some(wire), Some(consumer), Some(counting)) =
            (self.wire, &self.consumer, &mut self.counting)
        else {
            return;
        };
        let (channel, queue) = if let Some(queue) = counting.delays.pop_front() {
            let channel = self.channels.next();
            world.send(wire, channel, Request::Open);
            counting.channel = Some(channel);
            (channel, queue)
        } else {
            counting.channel = None;
            (consumer.channel, self.queue.clone())
        };
        let declaration = Declaration {
            queue,
            declare_kind: DeclareKind::Passive,
            reply_mode: ReplyMode::Wanted,
        };
        world.send(wire, channel, Request::Declare(declaration));
    }
}
