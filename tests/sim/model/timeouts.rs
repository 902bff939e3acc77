//! The delivery acknowledgement timeout.

use crate::method::{ChannelId, ConnectionId, Settle};
use crate::queue::Subscriber;
use crate::timers::Due;
use crate::{Broker, Kind, Series};
use std::time::Duration;

impl Broker {
    /// Schedules a timeout check unless one is pending.
    pub(super) fn watch_consumers(&mut self) {
        if !self.is_timeout_check_scheduled {
            self.is_timeout_check_scheduled = true;
            let at = self.now + self.tick();
            self.timers.schedule(at, Due::CheckConsumerTimeout);
        }
    }

    /// The interval between timeout checks. RabbitMQ's default is a minute.
    fn tick(&self) -> Duration {
        (self.settings.consumer_timeout / 3).min(Duration::from_secs(60))
    }

    /// Applies the consumer timeout to overdue deliveries.
    pub(super) fn check_consumer_timeout(&mut self) {
        self.is_timeout_check_scheduled = false;
        let limit = self.settings.consumer_timeout;
        let now = self.now;
        let mut overdue = Vec::new();
        let mut any = false;
        for (id, connection) in &self.connections {
            for (number, channel) in &connection.channels {
                for (tag, held) in &channel.unsettled {
                    any = true;
                    if held.consumer.is_some() && held.since + limit <= now {
                        overdue.push((*id, *number, *tag, held.queue.clone()));
                    }
                }
            }
        }
        for (id, channel, tag, queue) in overdue {
            match (self.settings.series, self.kind_of(&queue)) {
                (Series::V4_3, Some(Kind::Quorum)) => self.revoke(id, channel, tag),
                (Series::V4_3, _) => {}
                (Series::V3_10 | Series::V4_0, _) => {
                    if self.channel(id, channel).is_some() {
                        let text = format!(
                            "PRECONDITION_FAILED - delivery acknowledgement on channel {channel} \
                             timed out. Timeout value used: {} ms. This timeout value can be \
                             configured, see consumers doc guide to learn more",
                            limit.as_millis()
                        );
                        self.refuse(id, channel, 406, text);
                    }
                }
            }
        }
        if any {
            self.watch_consumers();
        }
    }

    /// Revokes a delivery and cancels its consumer.
    fn revoke(&mut self, id: ConnectionId, channel: ChannelId, tag: u64) {
        let Some(open) = self.channel(id, channel) else {
            return;
        };
        let Some(held) = open.unsettled.remove(&tag) else {
            return;
        };
        open.revoked.insert(tag);
        self.release(id, channel, &held.queue, held.consumer);
        let queue = held.queue.clone();
        if let Some(consumer) = held.consumer {
            self.unsubscribe(id, channel, consumer, &queue);
            self.cancel_by_broker(Subscriber {
                connection: id,
                channel,
                consumer,
            });
        }
        // A revocation does not increase the delivery count.
        self.requeue(held, Some(Settle::Nack));
        self.dispatch(&queue);
    }
}
