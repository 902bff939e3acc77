//! The AMQP methods that clients and the broker exchange.

use crate::declaration::Declaration;
pub use crate::declaration::ReplyMode;
use std::fmt;
use std::rc::Rc;
use wq_amqp::Properties;
use wq_queue::task::Task;

/// The broker's identifier for a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u32);

/// A channel of a connection.
pub type ChannelId = u16;

/// A consumer tag, chosen by the client.
pub type ConsumerTag = u32;

/// A method that a client sends on a channel.
#[derive(Clone, Debug)]
pub enum Request {
    Open,
    Close,
    /// `queue.declare`
    Declare(Declaration),
    Delete(String),
    Purge(String),
    /// `confirm.select`
    Confirms(ReplyMode),
    Publish(Publish),
    /// `basic.qos` for new consumers; 0 is unlimited.
    Prefetch(u16),
    Consume {
        queue: String,
        consumer: ConsumerTag,
        ack_mode: AckMode,
    },
    Cancel(ConsumerTag),
    /// `basic.get` with manual acknowledgement.
    Get(String),
    Settle {
        tag: u64,
        multiple: bool,
        how: Settle,
    },
}

/// A message published through the default exchange.
#[derive(Clone)]
pub struct Publish {
    pub to: String,
    pub mandatory: bool,
    pub task: Rc<Task>,
}

impl Publish {
    /// A persistent, mandatory message with no other properties.
    pub fn plain(to: &str, body: &str) -> Self {
        let body = body.as_bytes().to_vec().into();
        let properties = Properties::persistent();
        Self {
            to: to.to_owned(),
            mandatory: true,
            task: Rc::new(Task { body, properties }),
        }
    }
}

impl fmt::Debug for Publish {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { to, task, .. } = self;
        let id = task.id();
        let size = task.body.len();
        write!(f, "{:.60} {id} of {size} bytes to {to}", task.line())
    }
}

/// A consumer's acknowledgement mode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AckMode {
    Manual,
    /// `no_ack`
    Auto,
}

/// How a delivery is settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Settle {
    Ack,
    /// `basic.nack` with `requeue`
    Nack,
    /// `basic.reject` with `requeue`
    Reject,
}

/// A method that the broker sends on a channel or connection.
#[derive(Clone, Debug)]
pub enum Reply {
    Opened,
    Closed,
    Declared {
        ready: u64,
        consumers: u64,
    },
    Deleted {
        messages: u64,
    },
    Purged,
    ConfirmsOn,
    Confirmed {
        tag: u64,
        multiple: bool,
        confirm: ConfirmKind,
    },
    Returned {
        code: u16,
        text: &'static str,
        to: String,
        task: Rc<Task>,
    },
    PrefetchSet,
    Consuming(ConsumerTag),
    CancelOk(ConsumerTag),
    /// The broker cancelled the consumer.
    Cancelled(ConsumerTag),
    Delivered {
        consumer: ConsumerTag,
        tag: u64,
        redelivered: bool,
        task: Rc<Task>,
        /// Identifies the message. A real broker does not expose this number.
        serial: u64,
    },
    Got(Option<(u64, bool, Rc<Task>)>),
    ChannelClosed {
        code: u16,
        text: String,
    },
    ConnectionClosed {
        code: u16,
        text: String,
    },
    Blocked,
    Unblocked,
}

/// The kind of a publisher confirm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfirmKind {
    Ack,
    Nack,
}
