//! Publishing: validation, routing, storage and confirms.

use crate::confirms::Confirms;
use crate::declaration::Kind;
use crate::message::Message;
use crate::method::{ChannelId, ConfirmKind, ConnectionId, Publish, Reply};
use crate::queue::{NEW_MESSAGE_OFFSET, State};
use crate::timers::Due;
use crate::{Broker, DIRECT_REPLY_TO, Permissions, Series};
use std::rc::Rc;
use std::time::Duration;
use wq_queue::task::Task;

/// The maximum frame payload at the default frame size.
pub const FRAME_MAX: usize = 131_072 - 8;

/// The number of bytes by which RabbitMQ lets a frame exceed the maximum.
const FRAME_TOLERANCE: usize = 8;

/// How long a request waits for a quorum queue's leader. Measured with 3.10.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(65);

/// The prefix of direct reply-to addresses. The remainder identifies the requester's channel.
pub const DIRECT_REPLY_PREFIX: &str = "amq.rabbitmq.reply-to.";

/// The result of routing a message.
enum Routing {
    /// The message is stored in this queue at this position.
    Stored(String, u64),
    /// The message was delivered as a direct reply.
    Delivered,
    Unroutable,
    Refused,
    /// The queue has no leader, so the message is nacked after [`LEADER_TIMEOUT`].
    Stuck,
}

impl Broker {
    pub(super) fn publish(&mut self, id: ConnectionId, channel: ChannelId, publish: &Publish) {
        let size = publish.task.properties.header_len();
        if size > FRAME_MAX + FRAME_TOLERANCE {
            let text = format!(
                "FRAME_ERROR - type 2, all octets = <<>>: {{frame_too_large,{size},{FRAME_MAX}}}"
            );
            self.close_with_error(id, 501, &text);
            return;
        }
        if self.settings.permissions == Permissions::NoWrite {
            let (code, text) = self.forbidden("write access", "exchange 'amq.default'");
            self.refuse(id, channel, code, text);
            return;
        }
        let body = publish.task.body.len();
        let max = self.settings.max_message_size;
        if let Some((_, code)) = self.settings.fatal_body.filter(|(most, _)| body > *most) {
            return self.close_with_error(id, code, "a body that this broker cannot bear");
        }
        if body > max {
            let text = format!(
                "PRECONDITION_FAILED - message size {body} is larger than configured max size {max}"
            );
            self.refuse(id, channel, 406, text);
            return;
        }
        let routing = if let Some(requester) = publish.to.strip_prefix(DIRECT_REPLY_PREFIX) {
            let Some(routing) = self.reply(requester, publish) else {
                return self.close_with_error(id, 541, "INTERNAL_ERROR");
            };
            routing
        } else {
            let Some(task) = self.with_reply_address(id, channel, &publish.task) else {
                let text = "PRECONDITION_FAILED - fast reply consumer does not exist";
                return self.refuse(id, channel, 406, text.to_owned());
            };
            self.store(id, publish, task)
        };
        self.decide(id, channel, publish, routing);
    }

    fn decide(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        publish: &Publish,
        routing: Routing,
    ) {
        let confirms = self
            .channel(id, channel)
            .and_then(|channel| channel.confirms.as_mut());
        let tag = confirms.map(Confirms::published);
        if matches!(routing, Routing::Unroutable) && publish.mandatory {
            let returned = Reply::Returned {
                code: 312,
                text: "NO_ROUTE",
                to: publish.to.clone(),
                task: Rc::clone(&publish.task),
            };
            self.send(id, channel, returned);
        }
        let at_once = Duration::from_micros(self.random.below(3) * 500);
        let (confirm, stored, after) = match routing {
            Routing::Stored(queue, position) => {
                let after = self.confirm_delay(&queue);
                (ConfirmKind::Ack, Some((queue, position)), after)
            }
            Routing::Delivered | Routing::Unroutable => (ConfirmKind::Ack, None, at_once),
            Routing::Refused => (ConfirmKind::Nack, None, at_once),
            Routing::Stuck => (ConfirmKind::Nack, None, LEADER_TIMEOUT),
        };
        let touched = stored.as_ref().map(|(queue, _)| queue.clone());
        // Outside confirm mode the tag is 0, which matches no publish.
        let due = Due::Decided {
            connection: id,
            channel,
            tag: tag.unwrap_or(0),
            confirm,
            stored,
        };
        self.timers.schedule(self.now + after, due);
        if let Some(queue) = touched {
            self.dispatch(&queue);
        }
    }

    /// Draws a confirm latency, in steps of half a millisecond so that some confirms coincide.
    fn confirm_delay(&mut self, queue: &str) -> Duration {
        let most =
            u64::try_from(self.settings.confirm_within.as_micros() / 500).unwrap_or(u64::MAX);
        let delay = Duration::from_micros(500 * self.random.below(most + 1));
        let elected = self.queues.get(queue).and_then(|queue| queue.elected);
        delay + elected.map_or(Duration::ZERO, |at| at.saturating_sub(self.now))
    }

    /// Rewrites a direct `reply_to` to the address of the publishing channel. Returns `None` if the
    /// task needs a reply consumer and the channel has none.
    fn with_reply_address(
        &mut self,
        id: ConnectionId,
        channel: ChannelId,
        task: &Rc<Task>,
    ) -> Option<Rc<Task>> {
        let direct = task
            .properties
            .clone()
            .with_reply_to(DIRECT_REPLY_TO.to_owned());
        if direct != task.properties {
            return Some(Rc::clone(task));
        }
        self.channel(id, channel)?.direct?;
        let address = Requester { id, channel }.address();
        Some(Rc::new(Task {
            body: task.body.clone(),
            properties: direct.with_reply_to(address),
        }))
    }

    fn store(&mut self, id: ConnectionId, publish: &Publish, task: Rc<Task>) -> Routing {
        let Some(queue) = self.queues.get(&publish.to) else {
            return Routing::Unroutable;
        };
        match queue.state {
            State::NodeDown => return Routing::Unroutable,
            State::Dead => return Routing::Stuck,
            // A channel that knew the old leader gets a nack; others wait for the election.
            State::Electing if self.random.chance(50) => return Routing::Refused,
            State::Running | State::Electing => {}
        }
        if queue.is_full(self.policies.get(&publish.to).copied()) {
            return Routing::Refused;
        }
        let message = Message::new(task, Some(id));
        let position = self.put(&publish.to, message);
        Routing::Stored(publish.to.clone(), position)
    }

    /// Appends a message to an existing queue and returns its position.
    pub(super) fn put(&mut self, name: &str, message: Message) -> u64 {
        self.puts += 1;
        let number = self.puts;
        let now = self.now;
        let Some(queue) = self.queues.get_mut(name) else {
            return 0;
        };
        let position = queue.push(message, number, now);
        if let Some(ttl) = queue.arguments.message_ttl() {
            self.timers
                .schedule(now + ttl, Due::Expires(name.to_owned()));
        }
        position
    }

    /// Routes a direct reply. Returns `None` if the address causes an internal error.
    fn reply(&mut self, requester: &str, publish: &Publish) -> Option<Routing> {
        let series = self.settings.series;
        let Some(requester) = Requester::parse(requester) else {
            let is_read = match series {
                // These versions crash on a malformed address that resembles a valid one.
                Series::V3_10 | Series::V4_0 => !requester.contains('.'),
                Series::V4_3 => true,
            };
            return is_read.then_some(Routing::Unroutable);
        };
        self.deliver_reply(requester, publish);
        // Older versions report a direct reply as unroutable even if it was delivered.
        Some(match series {
            Series::V3_10 | Series::V4_0 => Routing::Unroutable,
            Series::V4_3 => Routing::Delivered,
        })
    }

    /// Delivers a direct reply if the requester is still consuming.
    fn deliver_reply(&mut self, requester: Requester, publish: &Publish) {
        let Requester { id, channel } = requester;
        let Some(found) = self.channel(id, channel) else {
            return;
        };
        let Some(consumer) = found.direct else {
            return;
        };
        let tag = found.next_tag();
        let delivered = Reply::Delivered {
            consumer,
            tag,
            redelivered: false,
            task: Rc::clone(&publish.task),
            serial: 0,
        };
        self.send(id, channel, delivered);
    }

    /// Records that a queue accepted or rejected a publish.
    pub(super) fn decided(
        &mut self,
        (id, channel): (ConnectionId, ChannelId),
        (tag, confirm): (u64, ConfirmKind),
        stored: Option<(String, u64)>,
    ) {
        if let Some((queue, position)) = stored {
            self.persist(&queue, position);
        }
        let confirms = self.channel(id, channel);
        if let Some(confirms) = confirms.and_then(|channel| channel.confirms.as_mut()) {
            confirms.settle(tag, confirm);
            self.to_confirm.push((id, channel));
        }
    }

    /// Marks a message as written to disk.
    pub(super) fn persist(&mut self, queue: &str, position: u64) {
        // Matches by serial number, because a requeue may have changed the position.
        let serial = position.saturating_sub(NEW_MESSAGE_OFFSET);
        let is_target = |message: &Message| message.serial == serial;
        if let Some(queue) = self.queues.get_mut(queue) {
            let mut ready = queue.ready.values_mut();
            if let Some(message) = ready.rfind(|message| is_target(message)) {
                message.is_persisted = true;
                return;
            }
        }
        let channels = self.connections.values_mut();
        let channels = channels.flat_map(|connection| connection.channels.values_mut());
        let mut unsettled = channels.flat_map(|channel| channel.unsettled.values_mut());
        let held = unsettled.find(|held| held.queue == queue && is_target(&held.message));
        if let Some(held) = held {
            held.message.is_persisted = true;
        }
    }

    /// Sends all decided confirms, coalesced where possible.
    pub(super) fn send_confirms(&mut self) {
        for (id, channel) in std::mem::take(&mut self.to_confirm) {
            let confirms = self.channel(id, channel);
            let confirms = confirms.and_then(|channel| channel.confirms.as_mut());
            for reply in confirms.map_or_default(Confirms::take_replies) {
                self.send(id, channel, reply);
            }
        }
    }

    /// Whether the queue currently accepts messages.
    pub(super) fn accepts(&self, name: &str) -> bool {
        let queue = self.queues.get(name);
        let policy = self.policies.get(name).copied();
        queue.is_some_and(|queue| queue.state == State::Running && !queue.is_full(policy))
    }

    /// The queue's type, if the queue exists.
    pub fn kind_of(&self, name: &str) -> Option<Kind> {
        self.queues.get(name).map(|queue| queue.kind)
    }
}

/// The channel that awaits a direct reply.
#[derive(Clone, Copy)]
pub(crate) struct Requester {
    pub id: ConnectionId,
    pub channel: ChannelId,
}

impl Requester {
    fn parse(text: &str) -> Option<Self> {
        let (id, channel) = text.split_once('.')?;
        let id = ConnectionId(id.parse().ok()?);
        let channel = channel.parse().ok()?;
        Some(Self { id, channel })
    }

    /// The channel's direct reply-to address.
    pub(crate) fn address(self) -> String {
        format!("{DIRECT_REPLY_PREFIX}{}.{}", self.id.0, self.channel)
    }
}
