//! An independent AMQP client that declares queues, publishes and counts messages for a test.

use super::{Broker, unique, wait_for, wait_until};
use amiquip::{
    AmqpProperties, AmqpValue, Channel, Confirm, Connection, FieldTable, Publish,
    QueueDeclareOptions, QueueDeleteOptions,
};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The kind of queue to declare before a test.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// A transient queue, which RabbitMQ 4.3 and later may refuse.
    NotDurable,
    Quorum,
    /// A priority queue with this maximum priority.
    Priorities(i8),
    /// Delivers to one of its consumers at a time.
    SingleActiveConsumer,
    /// Refuses publishes beyond this many messages.
    Full(i64),
}

/// A test's own connection and queue.
pub struct Admin {
    connection: RefCell<Connection>,
    /// The queue's name. The queue and its auxiliary queues are deleted on drop.
    pub queue: String,
}

impl Admin {
    /// Connects to `broker` and picks a unique queue name, without declaring the queue.
    pub fn new(broker: &Broker, what: &str) -> Self {
        Self {
            connection: RefCell::new(Connection::insecure_open(&broker.url).unwrap()),
            queue: unique(what),
        }
    }

    /// Connects to `broker` and declares a uniquely named queue.
    pub fn with_queue(broker: &Broker, what: &str, kind: Kind) -> Self {
        Self::try_queue(broker, what, kind).unwrap()
    }

    /// Like [`Self::with_queue`], but returns the error if the broker refuses the declaration.
    pub fn try_queue(broker: &Broker, what: &str, kind: Kind) -> amiquip::Result<Self> {
        let admin = Self::new(broker, what);
        let mut arguments = FieldTable::new();
        match kind {
            Kind::Plain | Kind::NotDurable => {}
            Kind::Quorum => {
                let value = AmqpValue::LongString("quorum".to_owned());
                arguments.insert("x-queue-type".to_owned(), value);
            }
            Kind::Priorities(most) => {
                arguments.insert("x-max-priority".to_owned(), AmqpValue::ShortShortInt(most));
            }
            Kind::SingleActiveConsumer => {
                let name = "x-single-active-consumer".to_owned();
                arguments.insert(name, AmqpValue::Boolean(true));
            }
            Kind::Full(length) => {
                arguments.insert("x-max-length".to_owned(), AmqpValue::LongLongInt(length));
                let value = AmqpValue::LongString("reject-publish".to_owned());
                arguments.insert("x-overflow".to_owned(), value);
            }
        }
        let options = QueueDeclareOptions {
            durable: !matches!(kind, Kind::NotDurable),
            arguments,
            ..QueueDeclareOptions::default()
        };
        let channel = admin.channel();
        let declared = channel.queue_declare(&admin.queue, options).map(drop);
        drop(channel);
        declared.map(|()| admin)
    }

    /// Declares the test's queue as our commands do.
    pub fn declare(&self) {
        self.declare_named(&self.queue);
    }

    /// Declares a queue as our commands do.
    pub fn declare_named(&self, queue: &str) {
        self.declare_with(queue, FieldTable::new());
    }

    /// Declares a durable queue with these arguments.
    pub fn declare_with(&self, queue: &str, arguments: FieldTable) {
        let options = QueueDeclareOptions {
            durable: true,
            arguments,
            ..QueueDeclareOptions::default()
        };
        self.channel().queue_declare(queue, options).unwrap();
    }

    /// Binds the test's queue to `exchange`.
    pub fn bind(&self, exchange: &str, key: &str) {
        let channel = self.channel();
        let bound = channel.queue_bind(&self.queue, exchange, key, FieldTable::new());
        bound.unwrap();
    }

    /// Publishes a message to `exchange`, and waits for its confirm.
    pub fn publish_through(&self, exchange: &str, key: &str, body: &str) {
        let channel = self.channel();
        channel.enable_publisher_confirms().unwrap();
        let confirms = channel.listen_for_publisher_confirms().unwrap();

        let publish = Publish::new(body.as_bytes(), key);
        channel.basic_publish(exchange, publish).unwrap();
        let confirm = confirms.recv_timeout(super::DEADLINE).unwrap();
        assert!(matches!(confirm, Confirm::Ack(_)), "{confirm:?}");
    }

    /// The broker's count of ready and unacknowledged tasks.
    pub fn unsettled(&self, broker: &Broker) -> u32 {
        broker.messages(&self.queue)
    }

    /// Waits until `count` tasks are ready or unacknowledged.
    pub fn wait_for_unsettled(&self, broker: &Broker, count: u32) {
        wait_for(&format!("{count} unsettled in {}", self.queue), || {
            (self.unsettled(broker) == count).then_some(())
        });
    }

    /// Waits until `queue` is empty. Fails the test if it does not exist.
    pub fn expect_empty(&self, queue: &str) {
        wait_for(&format!("{queue} to be empty"), || {
            let channel = self.channel();
            let declared = channel.queue_declare_passive(queue).unwrap();
            (declared.declared_message_count() == Some(0)).then_some(())
        });
    }

    pub(super) fn channel(&self) -> Channel {
        self.connection.borrow_mut().open_channel(None).unwrap()
    }

    /// How many tasks are ready in the test's queue.
    pub fn ready(&self) -> u32 {
        self.ready_in(&self.queue)
    }

    /// How many messages are ready in `queue`; none if there is no such queue.
    pub fn ready_in(&self, queue: &str) -> u32 {
        let channel = self.channel();
        let ready = channel
            .queue_declare_passive(queue)
            .map(|queue| queue.declared_message_count().unwrap_or_default());
        ready.unwrap_or_default()
    }

    /// Waits until the test's queue has `count` consumers.
    pub fn wait_for_consumers(&self, count: u32) {
        self.wait_for_consumers_of(&self.queue, count);
    }

    pub fn wait_for_consumers_of(&self, queue: &str, count: u32) {
        wait_for(&format!("{count} consumers of {queue}"), || {
            let channel = self.channel();
            let declared = channel.queue_declare_passive(queue).ok()?;
            (declared.declared_consumer_count() == Some(count)).then_some(())
        });
    }

    /// Waits until `count` tasks are ready.
    pub fn wait_for_ready(&self, count: u32) {
        self.wait_for_ready_in(&self.queue, count);
    }

    /// Waits until `count` messages are ready in `queue`.
    pub fn wait_for_ready_in(&self, queue: &str, count: u32) {
        wait_until(&format!("{count} ready in {queue}"), || {
            match self.ready_in(queue) {
                found if found == count => Ok(()),
                found => Err(found),
            }
        });
    }

    /// Publishes persistent messages without other properties to the test's queue.
    pub fn publish(&self, bodies: &[&str]) {
        self.publish_to(&self.queue, bodies);
    }

    /// Publishes persistent messages without other properties to `queue`.
    pub fn publish_to(&self, queue: &str, bodies: &[&str]) {
        let persistent = AmqpProperties::default().with_delivery_mode(2);
        let messages = bodies.iter().map(|body| (*body, persistent.clone()));
        self.publish_all(queue, messages);
    }

    /// Publishes bodies with properties.
    pub fn publish_all<'a>(
        &self,
        queue: &str,
        messages: impl Iterator<Item = (&'a str, AmqpProperties)>,
    ) {
        let channel = self.channel();
        channel.enable_publisher_confirms().unwrap();
        let confirms = channel.listen_for_publisher_confirms().unwrap();
        let mut count = 0;
        for (body, properties) in messages {
            let publish = Publish::with_properties(body.as_bytes(), queue, properties);
            channel.basic_publish("", publish).unwrap();
            count += 1;
        }
        // A quorum queue may lose what is not confirmed when the channel closes.
        let mut waiting: BTreeSet<u64> = (1..=count).collect();
        while !waiting.is_empty() {
            let (Confirm::Ack(done) | Confirm::Nack(done)) =
                confirms.recv_timeout(super::DEADLINE).unwrap();
            let tag = done.delivery_tag;
            waiting.retain(|open| *open != tag && !(done.multiple && *open < tag));
        }
        channel.close().unwrap();
    }

    /// Consumes one message from the test's queue, and returns its body and properties.
    pub fn get(&self) -> Option<(Vec<u8>, AmqpProperties)> {
        self.get_from(&self.queue)
    }

    /// Consumes one message from `queue`, and returns its body and properties.
    pub fn get_from(&self, queue: &str) -> Option<(Vec<u8>, AmqpProperties)> {
        let channel = self.channel();
        let got = channel.basic_get(queue, true).unwrap()?;
        Some((got.delivery.body, got.delivery.properties))
    }

    /// Gets one task and requeues it, which marks it as redelivered.
    pub fn nack(&self) {
        let channel = self.channel();
        let got = channel.basic_get(&self.queue, false).unwrap().unwrap();
        got.nack(&channel, true).unwrap();
        channel.close().unwrap();
    }

    /// Rejects the first message of `queue`, so that the broker dead-letters it. This ends a delay early.
    pub fn dead_letter_first(&self, queue: &str) {
        let channel = self.channel();
        let got = channel.basic_get(queue, false).unwrap().unwrap();
        got.reject(&channel, false).unwrap();
        channel.close().unwrap();
    }

    /// Consumes all messages and returns their bodies.
    pub fn bodies(&self) -> Vec<Vec<u8>> {
        let got = std::iter::from_fn(|| self.get());
        got.map(|(body, _)| body).collect()
    }

    /// Deletes the test's queue.
    pub fn delete(&self) {
        self.delete_queue(&self.queue);
    }

    /// Publishes a task that requests its result in the queue `reply_to`.
    pub fn publish_with_reply_to(&self, body: &str, reply_to: &str) {
        self.publish_with(
            body,
            AmqpProperties::default().with_reply_to(reply_to.to_owned()),
        );
    }

    /// Publishes a task with these properties.
    pub fn publish_with(&self, body: &str, properties: AmqpProperties) {
        let publish = Publish::with_properties(body.as_bytes(), &self.queue, properties);
        let channel = self.channel();
        channel.basic_publish("", publish).unwrap();
        channel.close().unwrap();
    }

    /// Consumes the dead letters in `queue`, and returns each body with its error.
    pub fn dead_letters(&self, queue: &str) -> Vec<(String, Option<String>)> {
        let channel = self.channel();
        let mut letters = Vec::new();
        while let Some(got) = channel.basic_get(queue, true).unwrap() {
            let body = String::from_utf8(got.delivery.body).unwrap();
            let headers = headers(&got.delivery.properties);
            letters.push((body, headers.get("task-error").cloned()));
        }
        letters
    }

    /// Deletes any queue.
    pub fn delete_queue(&self, queue: &str) {
        if let Ok(channel) = self.connection.borrow_mut().open_channel(None) {
            let _ = channel.queue_delete(queue, QueueDeleteOptions::default());
        }
    }
}

impl Drop for Admin {
    fn drop(&mut self) {
        for suffix in [
            "",
            ".dead",
            ".cancelled",
            ".history",
            ".index.delays",
            ".index.results",
        ] {
            self.delete_queue(&format!("{}{suffix}", self.queue));
        }
        if let Ok(channel) = self.connection.borrow_mut().open_channel(None) {
            let _ = channel.exchange_delete(format!("{}.cancelled", self.queue), false);
            let _ = channel.exchange_delete(format!("{}.control", self.queue), false);
        }
    }
}

/// The headers that are strings.
pub(super) fn headers(properties: &AmqpProperties) -> BTreeMap<String, String> {
    let headers = properties.headers().clone().unwrap_or_default();
    let texts = headers.into_iter().filter_map(|(name, value)| match value {
        AmqpValue::LongString(text) => Some((name, text)),
        _ => None,
    });
    texts.collect()
}
