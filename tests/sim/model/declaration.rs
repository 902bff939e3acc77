//! Queue declarations and their equivalence check.

use crate::Series;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

/// A queue type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Classic,
    Quorum,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Classic => "classic",
            Self::Quorum => "quorum",
        }
    }
}

/// An argument's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    Text(String),
    Number(i64),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(text) => f.write_str(text),
            Self::Number(number) => write!(f, "{number}"),
        }
    }
}

/// `queue.declare`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declaration {
    pub queue: String,
    pub declare_kind: DeclareKind,
    /// Whether the client expects `declare-ok`.
    pub reply_mode: ReplyMode,
}

/// The kind of declaration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclareKind {
    /// Only checks that the queue exists.
    Passive,
    /// Declares a durable queue with these arguments.
    Durable(Arguments),
    /// Declares a non-durable queue.
    Transient,
}

/// Whether the client expects a reply to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyMode {
    Wanted,
    /// `nowait`
    Unwanted,
}

/// The optional arguments of a queue.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Arguments(pub BTreeMap<String, Value>);

impl Arguments {
    pub fn with_text(mut self, name: &str, value: &str) -> Self {
        let value = Value::Text(value.to_owned());
        self.0.insert(name.to_owned(), value);
        self
    }

    pub fn with_number(mut self, name: &str, value: i64) -> Self {
        self.0.insert(name.to_owned(), Value::Number(value));
        self
    }

    fn text(&self, name: &str) -> Option<&str> {
        match self.0.get(name)? {
            Value::Text(text) => Some(text),
            Value::Number(_) => None,
        }
    }

    fn number(&self, name: &str) -> Option<u64> {
        match self.0.get(name)? {
            Value::Number(number) => u64::try_from(*number).ok(),
            Value::Text(_) => None,
        }
    }

    /// The requested queue type, if any.
    pub fn kind(&self) -> Option<Kind> {
        match self.text("x-queue-type")? {
            "quorum" => Some(Kind::Quorum),
            _ => Some(Kind::Classic),
        }
    }

    pub fn message_ttl(&self) -> Option<Duration> {
        self.number("x-message-ttl").map(Duration::from_millis)
    }

    /// The queue to which expired messages are dead-lettered through the default exchange.
    pub fn dead_letters_to(&self) -> Option<&str> {
        self.text("x-dead-letter-exchange")
            .filter(|exchange| exchange.is_empty())?;
        self.text("x-dead-letter-routing-key")
    }

    pub fn delivery_limit(&self) -> Option<u64> {
        self.number("x-delivery-limit")
    }

    /// The queue length beyond which publishes are rejected.
    pub fn max_length(&self) -> Option<u64> {
        self.text("x-overflow")
            .filter(|overflow| *overflow == "reject-publish")?;
        self.number("x-max-length")
    }
}

/// The arguments that RabbitMQ compares, in its order.
const COMPARED: [&str; 9] = [
    "x-expires",
    "x-message-ttl",
    "x-dead-letter-exchange",
    "x-dead-letter-routing-key",
    "x-dead-letter-strategy",
    "x-max-length",
    "x-max-priority",
    "x-overflow",
    "x-delivery-limit",
];

/// RabbitMQ's error text if the `wanted` declaration conflicts with the `current` one.
pub fn mismatch(
    queue: &str,
    (kind, current): (Kind, &Arguments),
    (wanted_kind, wanted): (Kind, &Arguments),
    series: Series,
) -> Option<String> {
    let values = |argument: &str| (wanted.0.get(argument), current.0.get(argument));
    if wanted_kind != kind {
        // Since 4.0, an omitted type is reported as the default type.
        let [received, existing] =
            [wanted_kind, kind].map(|kind| Value::Text(kind.name().to_owned()));
        let values = match series {
            Series::V3_10 => values("x-queue-type"),
            Series::V4_0 | Series::V4_3 => (Some(&received), Some(&existing)),
        };
        return Some(inequivalent(queue, "x-queue-type", values));
    }
    let differs = |argument: &&str| {
        let (received, existing) = values(argument);
        received != existing
    };
    let argument = COMPARED.into_iter().find(differs)?;
    Some(inequivalent(queue, argument, values(argument)))
}

fn inequivalent(
    queue: &str,
    argument: &str,
    (received, current): (Option<&Value>, Option<&Value>),
) -> String {
    let describe: fn(Option<&Value>) -> String = match (received, current) {
        (Some(_), Some(_)) => |value| value.map_or_else(String::new, |value| format!("'{value}'")),
        _ => |value| match value {
            None => "none".to_owned(),
            // Our client sends numbers with 64 bits.
            Some(Value::Number(number)) => format!("the value '{number}' of type 'long'"),
            Some(Value::Text(text)) => format!("the value '{text}' of type 'longstr'"),
        },
    };
    format!(
        "PRECONDITION_FAILED - inequivalent arg '{argument}' for queue '{queue}' in vhost '/': \
         received {} but current is {}",
        describe(received),
        describe(current)
    )
}
