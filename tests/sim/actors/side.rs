//! Queue declarations on separate channels. A refusal closes its channel, which must not affect
//! publishing.

use super::channel_fault;
use crate::world::World;
use std::collections::BTreeMap;
use std::time::Duration;
use wq_amqp::{Argument, QueueArguments};
use wq_base::Fault;
use wq_broker_model::Time;
use wq_broker_model::declaration::{Arguments, Declaration, DeclareKind, ReplyMode, Value};
use wq_broker_model::method::{ChannelId, ConnectionId, Reply, Request};
use wq_queue::queues::{DeclareMode, DeclareRequest};

/// How long a request may take before the connection is dropped.
pub const RPC_TIMEOUT: Duration = Duration::from_secs(30);

/// The number and deadline of each pending request, by channel.
#[derive(Default)]
pub struct SideChannels(BTreeMap<ChannelId, (u64, Time)>);

impl SideChannels {
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// When the earliest pending request times out.
    pub fn deadline(&self) -> Option<Time> {
        self.0.values().map(|(_, deadline)| *deadline).min()
    }

    /// Sends a declaration on a new channel.
    pub fn ask(
        &mut self,
        world: &mut World,
        (wire, channel): (ConnectionId, ChannelId),
        number: u64,
        ask: DeclareRequest,
    ) {
        let declare_kind = match &ask.what {
            DeclareMode::Passive => DeclareKind::Passive,
            DeclareMode::Declare(arguments) | DeclareMode::Create(arguments) => {
                declare_kind(arguments)
            }
        };
        world.send(wire, channel, Request::Open);
        let declaration = Declaration {
            queue: ask.queue,
            declare_kind,
            reply_mode: ReplyMode::Wanted,
        };
        world.send(wire, channel, Request::Declare(declaration));
        self.0.insert(channel, (number, world.now + RPC_TIMEOUT));
    }

    /// Handles a reply on a side channel. Returns the number and result of the completed request.
    pub fn on_reply(
        &mut self,
        world: &mut World,
        (wire, channel): (ConnectionId, ChannelId),
        reply: &Reply,
    ) -> Option<(u64, Result<(), Fault>)> {
        let answer = match reply {
            Reply::Declared { .. } => Ok(()),
            Reply::ChannelClosed { code, text } => Err(channel_fault(*code, text.clone())),
            _ => return None,
        };
        let (number, _) = self.0.remove(&channel)?;
        if answer.is_ok() {
            world.send(wire, channel, Request::Close);
        }
        Some((number, answer))
    }
}

/// A durable declaration with `arguments`.
pub fn declare_kind(arguments: &QueueArguments) -> DeclareKind {
    let arguments = arguments.0.iter().map(|(name, value)| {
        let value = match value {
            Argument::Text(text) => Value::Text(text.clone()),
            Argument::Number(number) => Value::Number(*number),
            Argument::Flag(flag) => Value::Text(flag.to_string()),
        };
        ((*name).to_owned(), value)
    });
    DeclareKind::Durable(Arguments(arguments.collect()))
}

/// Queue arguments that set `x-queue-type` to `kind`, if given.
pub fn typed(kind: Option<&str>) -> Arguments {
    let none = Arguments::default();
    kind.map_or(none.clone(), |kind| none.with_text("x-queue-type", kind))
}
