//! Message properties and headers.

use amiquip::{AmqpProperties, AmqpValue, FieldTable};
use amq_protocol::protocol::basic::gen_properties;
use std::cell::RefCell;
use std::hash::{Hash, Hasher};

/// `delivery_mode` of a message that survives a restart of the broker.
const PERSISTENT: u8 = 2;

/// RabbitMQ's pseudo-queue for direct reply-to, which delivers replies straight to the requesting
/// channel.
pub const DIRECT_REPLY_TO: &str = "amq.rabbitmq.reply-to";

/// The properties and headers of a message. Unknown properties and headers are preserved when a task is
/// republished.
#[derive(Clone, Debug, Default, PartialEq)]
#[must_use]
pub struct Properties(AmqpProperties);

impl Properties {
    /// Creates properties with only the persistent delivery mode set.
    pub fn persistent() -> Self {
        Self(AmqpProperties::default().with_delivery_mode(PERSISTENT))
    }

    /// Wraps amiquip's properties. Outside the `amqp` module, only property tests call this function.
    pub fn new(inner: AmqpProperties) -> Self {
        Self(inner)
    }

    pub(super) fn into_inner(self) -> AmqpProperties {
        self.0
    }

    /// Returns the `message_id` property.
    pub fn id(&self) -> Option<&str> {
        self.0.message_id().as_deref()
    }

    /// Sets `message_id`, which must not exceed 255 bytes.
    pub fn with_id(self, id: String) -> Self {
        Self(self.0.with_message_id(id))
    }

    /// Returns the `timestamp` property, in seconds since 1970.
    pub fn timestamp(&self) -> Option<u64> {
        *self.0.timestamp()
    }

    /// Sets `timestamp`, in seconds since 1970.
    pub fn with_timestamp(self, seconds: u64) -> Self {
        Self(self.0.with_timestamp(seconds))
    }

    /// Returns the `priority` property.
    pub fn priority(&self) -> Option<u8> {
        *self.0.priority()
    }

    /// Sets `priority`.
    pub fn with_priority(self, priority: u8) -> Self {
        Self(self.0.with_priority(priority))
    }

    /// Sets `expiration`: milliseconds until the broker may discard the message.
    pub fn with_expiration(self, milliseconds: u128) -> Self {
        Self(self.0.with_expiration(milliseconds.to_string()))
    }

    /// Copies `expiration` from `other`, if it is set there.
    pub fn with_expiration_of(self, other: &Self) -> Self {
        match other.0.expiration() {
            Some(expiration) => Self(self.0.with_expiration(expiration.clone())),
            None => self,
        }
    }

    /// Sets `content_type`, which must not exceed 255 bytes.
    pub fn with_content_type(self, content_type: String) -> Self {
        Self(self.0.with_content_type(content_type))
    }

    /// Returns the value of the header `name` as text, if the value is a string, number or boolean.
    pub fn header(&self, name: &str) -> Option<String> {
        self.raw_header(name).and_then(as_text)
    }

    pub(super) fn raw_header(&self, name: &str) -> Option<&AmqpValue> {
        self.0.headers().as_ref()?.get(name)
    }

    /// Returns the name and text of each header whose value is a string, number or boolean.
    pub fn headers(&self) -> impl Iterator<Item = (&str, String)> {
        let headers = self.0.headers().iter().flatten();
        headers.filter_map(|(name, value)| Some((name.as_str(), as_text(value)?)))
    }

    /// Sets a header to a string. The name has at most 255 bytes.
    pub fn with_header(self, name: &str, value: String) -> Self {
        let mut headers: FieldTable = self.0.headers().clone().unwrap_or_default();
        headers.insert(name.to_owned(), AmqpValue::LongString(value));
        Self(self.0.with_headers(headers))
    }

    /// Returns a copy of the properties for publishing the message again, with persistent delivery. Omits the
    /// expiration (the task was consumed in time), the broker's own headers, `CC` (which would route extra copies) and
    /// `user_id` (which the broker accepts only from that user).
    pub fn for_republish(&self) -> Self {
        let old = &self.0;
        let mut new = AmqpProperties::default().with_delivery_mode(PERSISTENT);

        macro_rules! keep {
            ($($field:ident $with:ident),*) => {
                $(if let Some(value) = old.$field() { new = new.$with(value.clone()); })*
            };
        }
        keep!(
            content_type with_content_type,
            content_encoding with_content_encoding,
            priority with_priority,
            correlation_id with_correlation_id,
            reply_to with_reply_to,
            message_id with_message_id,
            timestamp with_timestamp,
            type_ with_type_,
            app_id with_app_id,
            cluster_id with_cluster_id
        );

        if let Some(headers) = old.headers() {
            let mut headers = headers.clone();
            headers.retain(|name, _| !is_broker_header(name));
            new = new.with_headers(headers);
        }

        Self(new)
    }

    /// Like [`Self::for_republish`], for a copy that replaces a dead letter in its queue. Keeps the headers in which the
    /// broker has recorded the letter's origin.
    pub fn for_renewal(&self) -> Self {
        let copy = self.for_republish();
        let Some(mut headers) = self.0.headers().clone() else {
            return copy;
        };

        headers.retain(|name, _| !is_broker_header(name) || is_death_header(name));
        Self(copy.0.with_headers(headers))
    }

    /// Removes a header.
    pub fn without_header(self, name: &str) -> Self {
        let Some(mut headers) = self.0.headers().clone() else {
            return self;
        };

        headers.remove(name);
        Self(self.0.with_headers(headers))
    }

    /// Sets `correlation_id`, which must not exceed 255 bytes.
    pub fn with_correlation_id(self, correlation_id: String) -> Self {
        Self(self.0.with_correlation_id(correlation_id))
    }

    /// Sets `reply_to`, which must not exceed 255 bytes.
    pub fn with_reply_to(self, reply_to: String) -> Self {
        Self(self.0.with_reply_to(reply_to))
    }

    /// Returns the `correlation_id` property.
    pub fn correlation_id(&self) -> Option<&str> {
        self.0.correlation_id().as_deref()
    }

    /// Returns the `reply_to` property, which names the destination of the result.
    pub fn reply_to(&self) -> Option<&str> {
        self.0.reply_to().as_deref()
    }

    /// Returns the properties for a reply to this message. They contain only this message's `correlation_id`.
    pub fn for_reply(&self) -> Self {
        let id = self.0.correlation_id().clone();
        id.map_or_else(Self::default, |id| Self::default().with_correlation_id(id))
    }

    /// Sets the persistent delivery mode, so that the message survives a broker restart.
    pub fn with_persistence(self) -> Self {
        Self(self.0.with_delivery_mode(PERSISTENT))
    }

    /// Returns the size of the AMQP content header frame's payload for these properties, capped at `HEADER_MAX` bytes.
    /// Callers must check the size, because the frame cannot be split and amiquip does not check it.
    pub fn header_len(&self) -> usize {
        /// The number of bytes that precede the properties in an AMQP content header: class, weight and body size.
        const FIXED: usize = 2 + 2 + 8;
        ENCODE_BUFFER.with_borrow_mut(|buffer| {
            let encoded = gen_properties((&mut buffer[..], FIXED), &self.0);
            encoded.map_or(HEADER_MAX, |(_, len)| len)
        })
    }
}

impl Hash for Properties {
    fn hash<H: Hasher>(&self, state: &mut H) {
        ENCODE_BUFFER.with_borrow_mut(|buffer| {
            // Encoding cannot overflow the buffer, because the broker has delivered these properties in a single frame.
            if let Ok((encoded, len)) = gen_properties((&mut buffer[..], 0), &self.0) {
                encoded[..len].hash(state);
            }
        });
    }
}

/// A size in bytes that exceeds every broker's limit for a message's encoded properties and headers.
const HEADER_MAX: usize = 16 << 20;

thread_local! {
    /// A scratch buffer for encoding properties.
    static ENCODE_BUFFER: RefCell<Vec<u8>> = RefCell::new(vec![0; HEADER_MAX]);
}

/// Whether the broker sets or interprets this header.
fn is_broker_header(name: &str) -> bool {
    name.eq_ignore_ascii_case("CC")
        || name.eq_ignore_ascii_case("BCC")
        || is_death_header(name)
        || ["x-delivery-count", "x-acquired-count"].contains(&name)
}

/// Whether the broker adds this header when it dead-letters a message.
fn is_death_header(name: &str) -> bool {
    name == "x-death" || name.starts_with("x-first-death-") || name.starts_with("x-last-death-")
}

/// Formats a string, number or boolean as text. Returns `None` for any other type of value.
fn as_text(value: &AmqpValue) -> Option<String> {
    macro_rules! text_of {
        ($($kind:ident)*) => {
            match value {
                $(AmqpValue::$kind(value) => Some(value.to_string()),)*
                _ => None,
            }
        };
    }
    text_of!(LongString Boolean ShortShortInt ShortShortUInt ShortInt ShortUInt LongInt LongUInt
        LongLongInt Float Double Timestamp)
}

#[cfg(test)]
mod tests;
