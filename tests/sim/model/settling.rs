//! Acks, nacks, rejects and `basic.get`.

use crate::channel::Unsettled;
use crate::declaring::no_queue;
use crate::message::DeliveryMethod;
use crate::method::{ChannelId, ConnectionId, ConsumerTag, Reply, Settle};
use crate::queue::Subscriber;
use crate::{Broker, Series};

impl Broker {
    /// Frees one place in the consumer's prefetch window.
    pub(super) fn release(
        &mut self,
        connection: ConnectionId,
        channel: ChannelId,
        queue: &str,
        consumer: Option<ConsumerTag>,
    ) {
        let Some(consumer) = consumer else {
            return;
        };
        if let Some(open) = self.channel(connection, channel) {
            open.release(consumer);
        }
        if let Some(queue) = self.queues.get_mut(queue) {
            queue.has_room_again(Subscriber {
                connection,
                channel,
                consumer,
            });
        }
    }

    pub(super) fn get(&mut self, id: ConnectionId, channel: ChannelId, name: &str) {
        let series = self.settings.series;
        let since = self.now;
        let Some(queue) = self.queues.get_mut(name) else {
            let (code, text) = no_queue(name);
            return self.refuse(id, channel, code, text);
        };
        let kind = queue.kind;
        let Some(message) = queue.pop() else {
            return self.send(id, channel, Reply::Got(None));
        };
        let task = message.delivered(series, kind, DeliveryMethod::Get);
        let redelivered = message.redelivered;
        let held = Unsettled {
            queue: name.to_owned(),
            consumer: None,
            message,
            since,
        };
        if let Some(open) = self.channel(id, channel) {
            let tag = open.next_tag();
            open.unsettled.insert(tag, held);
            self.send(id, channel, Reply::Got(Some((tag, redelivered, task))));
        }
    }

    pub(super) fn settle(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        tag: u64,
        multiple: bool,
        how: Settle,
    ) {
        let Some(open) = self.channel(id, channel) else {
            return;
        };
        let Some(taken) = open.take(tag, multiple) else {
            if open.revoked.remove(&tag) {
                // The delivery was revoked, so its late settlement is ignored.
                return;
            }
            let text = format!("PRECONDITION_FAILED - unknown delivery tag {tag}");
            return self.refuse(id, channel, 406, text);
        };
        let mut touched: Vec<String> = Vec::new();
        for held in taken {
            self.release(id, channel, &held.queue, held.consumer);
            if !touched.contains(&held.queue) {
                touched.push(held.queue.clone());
            }
            if how == Settle::Ack {
                let now = self.now;
                if let Some(queue) = self.queues.get_mut(&held.queue) {
                    queue.settle(held.message, now);
                }
            } else {
                let queue = held.queue.clone();
                let consumer = held.consumer;
                let is_dropped = self.requeue(held, Some(how));
                if is_dropped && self.settings.series == Series::V3_10 {
                    // 3.10 credits a dropped message twice, so the consumer exceeds its prefetch by
                    // one.
                    self.release(id, channel, &queue, consumer);
                }
            }
        }
        for queue in touched {
            self.dispatch(&queue);
        }
    }

    /// Requeues a delivery. Returns whether it was dropped at the delivery limit instead.
    pub(super) fn requeue(&mut self, held: Unsettled, how: Option<Settle>) -> bool {
        self.puts += 1;
        let number = self.puts;
        let series = self.settings.series;
        let queue = self.queues.get_mut(&held.queue);
        let dropped = queue.and_then(|queue| queue.requeue(held.message, how, number, series));
        let is_dropped = dropped.is_some();
        self.dropped.extend(dropped.map(|message| message.task));
        is_dropped
    }
}
