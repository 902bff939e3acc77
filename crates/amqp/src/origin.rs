//! Where a message came from: the exchange and routing key that it was published with, and the queues that have
//! dead-lettered it.
//!
//! A copy of a message goes straight to its queue, so only headers can carry the original exchange and key.

use crate::{Delivery, Properties};
use amiquip::{AmqpValue, FieldTable};

const EXCHANGE: &str = "task-exchange";
const ROUTING_KEY: &str = "task-routing-key";

/// A named exchange, and the routing key with which a message was published to it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub exchange: String,
    pub routing_key: String,
}

impl Origin {
    /// Returns `None` for the default exchange, whose routing key is only the name of a queue.
    fn new(exchange: &str, routing_key: &str) -> Option<Self> {
        (!exchange.is_empty()).then(|| Self {
            exchange: exchange.to_owned(),
            routing_key: routing_key.to_owned(),
        })
    }

    /// Returns the origin that the headers of `properties` record.
    pub fn of(properties: &Properties) -> Option<Self> {
        Some(Self {
            exchange: properties.header(EXCHANGE)?,
            routing_key: properties.header(ROUTING_KEY)?,
        })
    }

    pub fn record_in(self, properties: Properties) -> Properties {
        properties
            .with_header(EXCHANGE, self.exchange)
            .with_header(ROUTING_KEY, self.routing_key)
    }

    pub fn remove_from(properties: Properties) -> Properties {
        properties
            .without_header(EXCHANGE)
            .without_header(ROUTING_KEY)
    }
}

/// Records the origin of `delivery` in its headers.
pub fn record_delivery(mut delivery: Delivery) -> Delivery {
    let Some(origin) = Origin::new(&delivery.exchange, &delivery.routing_key) else {
        return delivery;
    };

    // When the broker dead-letters one of our copies, the delivery has only the key of that copy.
    let properties = &delivery.properties;
    let is_dead_lettered_copy = Origin::of(properties).is_some() && !deaths(properties).is_empty();
    if !is_dead_lettered_copy {
        delivery.properties = origin.record_in(delivery.properties);
    }
    delivery
}

/// The broker's record that it has dead-lettered a message.
#[derive(Clone, Debug)]
pub struct Death {
    /// The queue that the message has left.
    pub queue: String,
    /// How the message had reached that queue.
    pub origin: Option<Origin>,
}

/// Returns the entries of the header `x-death`, the latest first.
pub fn deaths(properties: &Properties) -> Vec<Death> {
    let Some(AmqpValue::FieldArray(entries)) = properties.raw_header("x-death") else {
        return Vec::new();
    };
    entries.iter().filter_map(parse_death).collect()
}

fn parse_death(entry: &AmqpValue) -> Option<Death> {
    let AmqpValue::FieldTable(fields) = entry else {
        return None;
    };
    Some(Death {
        queue: text(fields.get("queue")?)?.to_owned(),
        origin: parse_origin(fields),
    })
}

fn parse_origin(fields: &FieldTable) -> Option<Origin> {
    let AmqpValue::FieldArray(keys) = fields.get("routing-keys")? else {
        return None;
    };
    // Any further keys come from the header `CC`.
    Origin::new(text(fields.get("exchange")?)?, text(keys.first()?)?)
}

fn text(value: &AmqpValue) -> Option<&str> {
    match value {
        AmqpValue::LongString(text) => Some(text),
        _ => None,
    }
}
