//! What is asked on channels of its own, not on the one that is published on: a refusal closes the
//! channel, and must not touch the others.

use super::channel_fault;
use crate::broker::Time;
use crate::broker::declaration::{Answer, Arguments, Declaration, Value, Wish};
use crate::broker::method::{ChannelId, ConnectionId, Reply, Request};
use crate::world::World;
use std::collections::BTreeMap;
use std::time::Duration;
use work_queue::amqp::{Argument, QueueArguments};
use work_queue::base::Fault;
use work_queue::queues::{Ask, What};

/// How long a request may take before the connection is given up.
pub const RPC_LIMIT: Duration = Duration::from_secs(30);

/// The questions under way, by channel: the number of each, and when it has taken too long.
#[derive(Default)]
pub struct Side(BTreeMap<ChannelId, (u64, Time)>);

impl Side {
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// When a question has taken too long.
    pub fn deadline(&self) -> Option<Time> {
        self.0.values().map(|(_, deadline)| *deadline).min()
    }

    /// Asks on a new channel.
    pub fn ask(
        &mut self,
        world: &mut World,
        (wire, channel): (ConnectionId, ChannelId),
        number: u64,
        ask: Ask,
    ) {
        let wish = match &ask.what {
            What::Look => Wish::Passive,
            What::Declare(arguments) | What::Make(arguments) => wish(arguments),
        };
        world.send(wire, channel, Request::Open);
        let declaration = Declaration {
            queue: ask.queue,
            wish,
            answer: Answer::Wanted,
        };
        world.send(wire, channel, Request::Declare(declaration));
        self.0.insert(channel, (number, world.now + RPC_LIMIT));
    }

    /// What the broker says on one of these channels: the question's number, and its answer.
    pub fn heard(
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

/// A declaration with these arguments.
pub fn wish(arguments: &QueueArguments) -> Wish {
    let arguments = arguments.0.iter().map(|(name, value)| {
        let value = match value {
            Argument::Text(text) => Value::Text(text.clone()),
            Argument::Number(number) => Value::Number(*number),
            Argument::Flag(flag) => Value::Text(flag.to_string()),
        };
        ((*name).to_owned(), value)
    });
    Wish::Durable(Arguments(arguments.collect()))
}

/// The arguments of a queue of this type, if one is stated.
pub fn typed(kind: Option<&str>) -> Arguments {
    let none = Arguments::default();
    kind.map_or(none.clone(), |kind| none.with_text("x-queue-type", kind))
}
