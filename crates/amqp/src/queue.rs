//! Declares, inspects and deletes queues and exchanges.

use crate::Channel;
use crate::errors::explain;
use crate::name::check_name;
use amiquip::{
    AmqpValue, Exchange, ExchangeDeclareOptions, ExchangeType, FieldTable, QueueDeclareOptions,
    QueueDeleteOptions,
};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use wq_base::{Fault, milliseconds};

/// The routing key of the nonexistent binding that [`Channel::probe`] asks the broker to remove, as a harmless test of
/// permissions.
const PROBE_KEY: &str = "work-queue probe";

/// The optional arguments of a queue's declaration, by their names on the wire.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QueueArguments(pub BTreeMap<&'static str, Argument>);

/// The value of an optional argument of a queue or a consumer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// A string.
    Text(String),
    /// An integer.
    Number(i64),
    /// A boolean.
    Flag(bool),
}

/// A queue's counters, from `queue.declare-ok`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Declared {
    /// Messages that are ready for delivery.
    pub ready: u32,
    /// Active consumers.
    pub consumers: u32,
}

impl QueueArguments {
    /// Converts the arguments to amiquip's field table.
    pub(super) fn into_table(self) -> FieldTable {
        let fields = self.0.into_iter().map(|(name, value)| match value {
            Argument::Text(text) => (name.to_owned(), AmqpValue::LongString(text)),
            Argument::Number(number) => (name.to_owned(), AmqpValue::LongLongInt(number)),
            Argument::Flag(flag) => (name.to_owned(), AmqpValue::Boolean(flag)),
        });
        fields.collect()
    }

    /// Adds a string argument.
    pub fn with_text(mut self, name: &'static str, value: &str) -> Self {
        self.0.insert(name, Argument::Text(value.to_owned()));
        self
    }

    /// Adds an integer argument.
    pub fn with_number(mut self, name: &'static str, value: i64) -> Self {
        self.0.insert(name, Argument::Number(value));
        self
    }

    /// Adds a boolean argument with the value `true`.
    pub fn with_flag(mut self, name: &'static str) -> Self {
        self.0.insert(name, Argument::Flag(true));
        self
    }

    /// Adds a duration argument in whole milliseconds.
    pub fn with_milliseconds(self, name: &'static str, time: Duration) -> Self {
        self.with_number(name, i64::try_from(milliseconds(time)).unwrap_or(i64::MAX))
    }
}

/// An exchange's type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ExchangeKind {
    /// Routes by the whole routing key.
    Direct,
    /// Routes each message to all queues that are bound to the exchange.
    Fanout,
}

impl Channel {
    /// Declares a durable queue and waits for the reply.
    pub fn declare(&self, queue: &str, arguments: &QueueArguments) -> Result<Declared, Fault> {
        check_name(queue)?;
        self.request(|channel| Ok(counters(&channel.queue_declare(queue, durable(arguments))?)))
    }

    /// Declares a durable queue without waiting for the reply. A refusal closes the channel, so the next blocking call
    /// fails and [`Channel::close_reason`] returns the reason.
    pub fn declare_nowait(&self, queue: &str, arguments: &QueueArguments) -> Result<(), Fault> {
        check_name(queue)?;
        let client = self.client()?;
        client
            .queue_declare_nowait(queue, durable(arguments))
            .map(drop)
            .map_err(explain)
    }

    /// Declares the durable exchange `name` and deletes it, in one round trip. If a user already has an exchange of
    /// that name, it is not deleted: this declaration sets the `internal` flag, so it conflicts with an ordinary
    /// exchange, and the broker closes the channel before it reaches the deletion.
    pub fn declare_and_delete_exchange(&self, name: &str) -> Result<(), Fault> {
        check_name(name)?;
        self.request(|channel| declare_internal_exchange(channel, name)?.delete(true))
    }

    /// Declares a durable exchange and deletes it again, without waiting for the replies. If the broker refuses, it
    /// closes the channel.
    pub fn declare_and_delete_exchange_nowait(&self, name: &str) -> Result<(), Fault> {
        check_name(name)?;
        declare_internal_exchange(self.client()?, name)
            .map_err(explain)?
            .delete_nowait(true)
            .map_err(explain)
    }

    /// Declares a queue that is exclusive to this connection and deleted with it. Fails with the reply code 405 if
    /// another connection owns the queue.
    pub fn declare_exclusive(&self, queue: &str) -> Result<(), Fault> {
        self.declare_exclusive_with(queue, &QueueArguments::default())
    }

    /// Declares an exclusive queue with `arguments`.
    pub fn declare_exclusive_with(
        &self,
        queue: &str,
        arguments: &QueueArguments,
    ) -> Result<(), Fault> {
        check_name(queue)?;

        let options = QueueDeclareOptions {
            exclusive: true,
            arguments: arguments.clone().into_table(),
            ..QueueDeclareOptions::default()
        };
        self.request(|channel| channel.queue_declare(queue, options).map(drop))
    }

    /// Declares the durable exchange `name` with the type `kind`.
    pub fn declare_exchange(&self, name: &str, kind: ExchangeKind) -> Result<(), Fault> {
        check_name(name)?;

        let options = ExchangeDeclareOptions {
            durable: true,
            ..ExchangeDeclareOptions::default()
        };
        let kind = match kind {
            ExchangeKind::Direct => ExchangeType::Direct,
            ExchangeKind::Fanout => ExchangeType::Fanout,
        };

        self.request(|channel| channel.exchange_declare(kind, name, options).map(drop))
    }

    /// Declares a durable queue that the broker deletes when its last consumer leaves.
    pub fn declare_auto_delete(
        &self,
        queue: &str,
        arguments: &QueueArguments,
    ) -> Result<(), Fault> {
        check_name(queue)?;

        let options = QueueDeclareOptions {
            auto_delete: true,
            ..durable(arguments)
        };
        self.request(|channel| channel.queue_declare(queue, options).map(drop))
    }

    /// Binds a queue to a fanout exchange.
    pub fn bind(&self, queue: &str, exchange: &str) -> Result<(), Fault> {
        check_name(queue)?;
        check_name(exchange)?;
        self.request(|channel| channel.queue_bind(queue, exchange, "", FieldTable::new()))
    }

    /// Tests whether the user has the *write* permission on the name `writable` and the *read* permission on the name
    /// `readable`, and whether a majority of the cluster's nodes is up. The test asks the broker to remove a
    /// nonexistent binding between exchanges of these names. That changes nothing, and the exchanges need not exist.
    pub fn probe(&self, writable: &str, readable: &str) -> Result<(), Fault> {
        check_name(writable)?;
        check_name(readable)?;
        self.request(|channel| {
            channel.exchange_unbind(writable, readable, PROBE_KEY, FieldTable::new())
        })
    }

    /// Tests permissions like [`Self::probe`], but without waiting for the reply. If the broker refuses the request, it
    /// closes the channel.
    pub fn probe_nowait(&self, writable: &str, readable: &str) -> Result<(), Fault> {
        check_name(writable)?;
        check_name(readable)?;
        let client = self.client()?;
        client
            .exchange_unbind_nowait(writable, readable, PROBE_KEY, FieldTable::new())
            .map_err(explain)
    }

    /// Deletes a queue, if it exists, and returns how many messages it held.
    pub fn delete(&self, queue: &str) -> Result<u32, Fault> {
        check_name(queue)?;
        self.request(|channel| channel.queue_delete(queue, QueueDeleteOptions::default()))
    }

    /// Declares an exchange passively. Fails with 404 if it does not exist.
    pub fn inspect_exchange(&self, name: &str) -> Result<(), Fault> {
        check_name(name)?;
        self.request(|channel| channel.exchange_declare_passive(name).map(drop))
    }

    /// Deletes the exchange `name`, unless something is bound to it. Returns whether the exchange is gone. If it is
    /// not, the broker closes the channel.
    pub fn delete_unbound_exchange(&self, name: &str) -> Result<bool, Fault> {
        check_name(name)?;
        match self.request(|channel| channel.exchange_delete(name, true)) {
            Ok(()) => Ok(true),
            Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(false),
            Err(fault) => Err(fault),
        }
    }

    /// Discards a queue's ready messages and returns their number.
    pub fn purge(&self, queue: &str) -> Result<u32, Fault> {
        check_name(queue)?;
        self.request(|channel| channel.queue_purge(queue))
    }

    /// Deletes a queue without waiting.
    pub fn delete_nowait(&self, queue: &str) -> Result<(), Fault> {
        check_name(queue)?;
        let options = QueueDeleteOptions::default();
        self.client()?
            .queue_delete_nowait(queue, options)
            .map_err(explain)
    }

    /// Deletes a queue unless it has ready messages.
    pub fn delete_empty(&self, queue: &str) -> Result<(), Fault> {
        check_name(queue)?;

        let options = QueueDeleteOptions {
            if_empty: true,
            ..QueueDeleteOptions::default()
        };
        self.request(|channel| channel.queue_delete(queue, options).map(drop))
    }

    /// Passively declares `queue` and returns its counts. The broker may wrongly report zeros: see
    /// [`Self::count`].
    pub fn inspect(&self, queue: &str) -> Result<Declared, Fault> {
        check_name(queue)?;

        let started = Instant::now();
        let counts =
            self.request(|channel| Ok(counters(&channel.queue_declare_passive(queue)?)))?;
        self.kill_switch.wire.round_trip.record(started.elapsed());

        Ok(counts)
    }
}

/// Returns the options for declaring a durable queue with `arguments`.
fn durable(arguments: &QueueArguments) -> QueueDeclareOptions {
    QueueDeclareOptions {
        durable: true,
        arguments: arguments.clone().into_table(),
        ..QueueDeclareOptions::default()
    }
}

/// Extracts the counters from the broker's reply.
fn counters(queue: &amiquip::Queue<'_>) -> Declared {
    Declared {
        ready: queue.declared_message_count().unwrap_or_default(),
        consumers: queue.declared_consumer_count().unwrap_or_default(),
    }
}

/// Declares a durable, internal exchange without waiting.
fn declare_internal_exchange<'a>(
    channel: &'a amiquip::Channel,
    name: &str,
) -> amiquip::Result<Exchange<'a>> {
    let options = ExchangeDeclareOptions {
        durable: true,
        internal: true,
        ..ExchangeDeclareOptions::default()
    };
    channel.exchange_declare_nowait(ExchangeType::Direct, name, options)
}
