//! A worker's requests to the broker: consume, cancel and count.

use super::super::side::{RPC_TIMEOUT, declare_kind};
use super::{Consumer, Consuming, Step};
use crate::world::World;
use std::collections::VecDeque;
use wq_amqp::Prefetch;
use wq_broker_model::Time;
use wq_broker_model::declaration::{Declaration, DeclareKind, ReplyMode};
use wq_broker_model::method::{AckMode, ChannelId, ConnectionId, Request};

/// A count request in progress.
pub struct Counting {
    /// The delay queues that remain to be counted.
    pub delays: VecDeque<String>,
    /// The channel of the pending delay queue count, or `None` while counting the work queue.
    pub channel: Option<ChannelId>,
    pub delayed: u64,
    /// When the pending declaration was sent.
    pub asked_at: Time,
    pub deadline: Time,
}

impl Consuming {
    /// Opens a channel and declares the queue. [`wq_consumer::core::interface::Input::Opened`] follows.
    pub fn open(&mut self, world: &mut World) {
        let Some(wire) = self.wire else { return };
        self.consumer = Some(Consumer {
            channel: 0,
            tag: self.consumer.as_ref().map_or(0, |consumer| consumer.tag),
            step: Step::Declaring,
            deadline: world.now + RPC_TIMEOUT,
        });
        self.create_queue(world, wire);
    }

    pub(super) fn create_queue(&mut self, world: &mut World, wire: ConnectionId) {
        let arguments = self.work.creation_arguments(world.broker_version());
        self.declare(world, wire, declare_kind(&arguments));
    }

    pub(super) fn declare(
        &mut self,
        world: &mut World,
        wire: ConnectionId,
        declare_kind: DeclareKind,
    ) {
        let channel = self.channels.next();
        if let Some(consumer) = &mut self.consumer {
            consumer.channel = channel;
            consumer.step = Step::Declaring;
        }
        let declaration = Declaration {
            queue: self.queue.clone(),
            declare_kind,
            reply_mode: ReplyMode::Wanted,
        };
        world.send(wire, channel, Request::Open);
        world.send(wire, channel, Request::Declare(declaration));
    }

    /// Starts a consumer on the open channel.
    pub fn consume(&mut self, world: &mut World, prefetch: Prefetch) {
        let (Some(wire), Some(consumer)) = (self.wire, &mut self.consumer) else {
            return;
        };
        consumer.tag += 1;
        consumer.step = Step::Starting;
        consumer.deadline = world.now + RPC_TIMEOUT;
        let prefetch = match prefetch {
            Prefetch::AtMost(max) => max.get(),
            Prefetch::Unlimited => 0,
        };
        world.send(wire, consumer.channel, Request::Prefetch(prefetch));
        let consume = Request::Consume {
            queue: self.queue.clone(),
            consumer: consumer.tag,
            ack_mode: AckMode::Manual,
        };
        world.send(wire, consumer.channel, consume);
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
            asked_at: world.now,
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
        counting.asked_at = world.now;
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
