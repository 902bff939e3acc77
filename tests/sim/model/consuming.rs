//! Consumers and message dispatch.

use crate::channel::{Consumer, Unsettled};
use crate::declaring::{home_down, no_queue};
use crate::message::{DeliveryMethod, Message};
use crate::method::{AckMode, ChannelId, ConnectionId, ConsumerTag, Reply};
use crate::publishing::LEADER_TIMEOUT;
use crate::queue::{State, Subscriber};
use crate::timers::Due;
use crate::{Broker, Kind};
use std::time::Duration;

/// The pseudo-queue from which a channel consumes direct replies.
pub const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

impl Broker {
    pub(super) fn consume(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        queue: &str,
        consumer: ConsumerTag,
        ack_mode: AckMode,
    ) {
        if queue == DIRECT_REPLY_TO {
            if let Some(channel) = self.channel(id, channel) {
                channel.direct = Some(consumer);
            }
            self.send(id, channel, Reply::Consuming(consumer));
            return;
        }
        let state = self.queues.get(queue).map(|queue| queue.state);
        let refusal = match state {
            None => no_queue(queue),
            Some(State::NodeDown) => home_down(queue),
            Some(State::Dead) => {
                self.pause(id, channel, Due::Fails(id), LEADER_TIMEOUT);
                return;
            }
            Some(State::Running | State::Electing) => {
                self.subscribe(id, channel, queue, consumer, ack_mode);
                return;
            }
        };
        self.refuse(id, channel, refusal.0, refusal.1);
    }

    fn subscribe(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        queue: &str,
        consumer: ConsumerTag,
        ack_mode: AckMode,
    ) {
        self.send(id, channel, Reply::Consuming(consumer));
        let Some(open) = self.channel(id, channel) else {
            return;
        };
        let state = Consumer {
            queue: queue.to_owned(),
            prefetch: open.prefetch,
            ack_mode,
            held: 0,
        };
        open.consumers.insert(consumer, state);
        if let Some(queue) = self.queues.get_mut(queue) {
            queue.consumers.push_back(Subscriber {
                connection: id,
                channel,
                consumer,
            });
        }
        self.dispatch(queue);
    }

    pub(super) fn cancel(&mut self, id: ConnectionId, channel: ChannelId, consumer: ConsumerTag) {
        let open = self.channel(id, channel);
        let cancelled = open.and_then(|open| open.consumers.remove(&consumer));
        if let Some(cancelled) = cancelled {
            self.unsubscribe(id, channel, consumer, &cancelled.queue);
        }
        self.send(id, channel, Reply::CancelOk(consumer));
    }

    pub(super) fn unsubscribe(
        &mut self,
        connection: ConnectionId,
        channel: ChannelId,
        consumer: ConsumerTag,
        queue: &str,
    ) {
        if let Some(queue) = self.queues.get_mut(queue) {
            queue.unsubscribe(Subscriber {
                connection,
                channel,
                consumer,
            });
        }
    }

    /// Cancels a consumer from the broker's side. Its deliveries stay unsettled on the channel.
    pub(super) fn cancel_by_broker(&mut self, subscriber: Subscriber) {
        let Subscriber {
            connection,
            channel,
            consumer,
        } = subscriber;
        self.flush_deliveries(connection, channel);
        let open = self.channel(connection, channel);
        if open.is_some_and(|open| open.consumers.remove(&consumer).is_some()) {
            self.send(connection, channel, Reply::Cancelled(consumer));
        }
    }

    /// Delivers ready messages to consumers that have prefetch capacity.
    pub(super) fn dispatch(&mut self, name: &str) {
        while let Some(subscriber) = self.next_subscriber(name) {
            let Some(queue) = self.queues.get_mut(name) else {
                return;
            };
            let kind = queue.kind;
            let Some(message) = queue.pop() else {
                return;
            };
            self.deliver(name, kind, message, subscriber);
        }
    }

    fn deliver(&mut self, name: &str, kind: Kind, message: Message, subscriber: Subscriber) {
        let task = message.delivered(self.settings.series, kind, DeliveryMethod::Delivery);
        let redelivered = message.redelivered;
        let serial = message.serial;
        let since = self.now;
        let Subscriber {
            connection,
            channel,
            consumer,
        } = subscriber;
        let Some(open) = self.channel(connection, channel) else {
            return;
        };
        let tag = open.next_tag();
        let held = Unsettled {
            queue: name.to_owned(),
            consumer: Some(consumer),
            message,
            since,
        };
        let Some(state) = open.consumers.get_mut(&consumer) else {
            return;
        };
        if state.ack_mode == AckMode::Manual {
            state.held += 1;
            open.unsettled.insert(tag, held);
            self.watch_consumers();
        }
        let delivered = Reply::Delivered {
            consumer,
            tag,
            redelivered,
            task,
            serial,
        };
        self.buffer_delivery(connection, channel, delivered);
    }

    /// Passes a delivery to its channel, which may delay it briefly.
    fn buffer_delivery(&mut self, id: ConnectionId, channel: ChannelId, delivered: Reply) {
        let later = Duration::from_micros(500);
        let is_busy = self.random.chance(20);
        let Some(open) = self.channel(id, channel) else {
            return;
        };
        if is_busy || !open.buffered.is_empty() {
            open.buffered.push(delivered);
            self.timers
                .schedule(self.now + later, Due::FlushDeliveries(id, channel));
        } else {
            self.send(id, channel, delivered);
        }
    }

    pub(super) fn flush_deliveries(&mut self, id: ConnectionId, channel: ChannelId) {
        let open = self.channel(id, channel);
        let buffered = open.map(|open| std::mem::take(&mut open.buffered));
        for delivered in buffered.unwrap_or_default() {
            self.send(id, channel, delivered);
        }
    }

    /// Picks the consumer for the next ready message, if any.
    fn next_subscriber(&mut self, name: &str) -> Option<Subscriber> {
        let Self {
            queues,
            connections,
            random,
            is_round_robin,
            ..
        } = self;
        let queue = queues.get_mut(name)?;
        if queue.state != State::Running || queue.ready.is_empty() {
            return None;
        }
        if queue.consumers.len() > 1 && !*is_round_robin {
            // The order varies by queue type and broker version, so clients must not rely on it.
            let first = random.index(queue.consumers.len());
            queue.consumers.rotate_left(first);
        }
        while let Some(subscriber) = queue.consumers.pop_front() {
            let channels = &connections.get(&subscriber.connection)?.channels;
            let open = channels.get(&subscriber.channel)?;
            if open.consumers.get(&subscriber.consumer)?.has_room() {
                queue.consumers.push_back(subscriber);
                return Some(subscriber);
            }
            queue.without_room.push(subscriber);
        }
        None
    }
}
