//! Publisher confirms, returned messages and connection blocking.

use crate::channel::Channel;
use crate::consuming::Consuming;
use crate::delivery::Delivery;
use crate::errors::explain;
use crate::{Connection, Properties};
use amiquip::{ConnectionBlockedNotification, ConsumerMessage, Return};
use crossbeam_channel::{Receiver, never, select};
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_base::{Fault, Kind, WhenInterrupted, escape};

/// The broker's confirm of a published message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirm {
    /// The broker has taken responsibility for the message.
    Ack,
    /// The broker could not accept the message.
    Nack,
}

/// A broker event that concerns publishing on a channel.
#[derive(Debug, PartialEq, Eq)]
pub enum PublishEvent {
    /// The broker confirmed one or more messages.
    Settled {
        /// The message's sequence number on its channel, starting at 1.
        tag: u64,
        /// Whether the confirm also covers all earlier messages.
        multiple: bool,
        /// Whether the broker accepted (ack) or refused (nack) the messages.
        confirm: Confirm,
    },
    /// The broker returned a message that it could not route to any queue. The broker still confirms such a message
    /// with an ack, which arrives after this event.
    Returned {
        /// The message's routing key.
        queue: String,
        /// The message's `message_id`.
        id: Option<String>,
        /// The broker's reply text, escaped.
        reason: String,
    },
    /// The broker has blocked publishing, for the given (escaped) reason.
    Blocked(String),
    /// The broker accepts messages again.
    Unblocked,
}

/// The event that ended [`Confirms::wait`].
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "values are short-lived")]
pub enum ConfirmsEvent<T> {
    /// The broker confirmed or returned a message, or it blocked or unblocked publishing.
    Event(PublishEvent),
    /// A delivery to the reply consumer (see [`Confirms::receive_replies_from`]).
    Reply(Delivery),
    /// The broker cancelled the consumer that receives replies, because its queue was deleted or is moving.
    ConsumerCancelled,
    /// An item arrived on the `inbox` receiver that the caller passed in. `None` means that the receiver is
    /// disconnected.
    Inbox(Option<T>),
    /// The channel or the connection is gone.
    Closed,
    /// The user has interrupted the program.
    Interrupted,
    /// The deadline has passed.
    Timeout,
}

/// What became of the messages of [`Connection::publish_all`].
enum Outcome {
    Acked {
        is_routed: bool,
    },
    /// A message has no ack, and the broker is blocking the connection for this reason.
    Blocked(String),
    /// The broker sent a nack, or no confirm before the deadline.
    NotAccepted,
    /// The channel or the connection is gone.
    Closed,
}

impl Outcome {
    /// Returns this failure, or [`Self::Blocked`] if the broker is blocking the connection, which explains the failure.
    fn or_blocked(self, blocked_reason: Option<String>) -> Self {
        blocked_reason.map_or(self, Self::Blocked)
    }
}

/// The receiving end of a channel's publisher confirms.
pub struct Confirms<'a> {
    channel: &'a Channel,
    receiver: Receiver<amiquip::Confirm>,
    returns: Receiver<Return>,
    blocked: Receiver<ConnectionBlockedNotification>,
    /// A publisher confirm that has been received but not yet reported to the caller. It waits here so that any
    /// messages that the broker returned as unroutable before the confirm are reported first.
    held_confirm: Option<amiquip::Confirm>,
    /// The incoming messages of the consumer that receives replies to the published messages. If the channel has no
    /// such consumer, nothing ever arrives here.
    replies: Receiver<ConsumerMessage>,
    /// Whether the broker has cancelled the consumer of replies, and the caller has not been told yet.
    is_consumer_cancelled: bool,
    /// Why the broker closed the channel, if amiquip reported the reason to the consumer of replies.
    cause: Option<Fault>,
}

impl Channel {
    /// Enables publisher confirms on this channel, without waiting for the broker's reply.
    pub fn confirms(&self, connection: &Connection) -> Result<Confirms<'_>, Fault> {
        let client = self.client()?;
        let confirms = client.listen_for_publisher_confirms().map_err(explain)?;
        let returns = client.listen_for_returns().map_err(explain)?;

        // Delay the next write briefly, so that the request to enable confirms shares a network packet with any publish
        // that follows immediately. This saves work, because an extra packet costs the broker as much as a message.
        self.kill_switch.wire.gate.close();
        client.enable_publisher_confirms_nowait().map_err(explain)?;

        Ok(Confirms {
            channel: self,
            receiver: confirms,
            returns,
            blocked: connection.blocked.clone(),
            held_confirm: None,
            replies: never(),
            is_consumer_cancelled: false,
            cause: None,
        })
    }
}

impl Connection {
    /// Publishes one message and waits for its confirm. Returns `false` if the queue does not
    /// exist.
    ///
    /// # Errors
    /// [`Kind::NotAccepted`] if the broker does not accept the message within `timeout`.
    pub fn publish(
        &mut self,
        queue: &str,
        properties: Properties,
        body: &[u8],
        timeout: Duration,
    ) -> Result<bool, Fault> {
        self.publish_through("", queue, properties, body, timeout)
    }

    /// Like [`Connection::publish`], but through `exchange` with the routing key `queue`. Returns whether
    /// the broker routed the message to a queue.
    pub fn publish_through(
        &mut self,
        exchange: &str,
        queue: &str,
        properties: Properties,
        body: &[u8],
        timeout: Duration,
    ) -> Result<bool, Fault> {
        self.publish_all(exchange, queue, [(properties, body)], timeout)
    }

    /// Like [`Connection::publish_through`], for several `messages`. After an error, any of them may be in the queue.
    pub fn publish_all<'m>(
        &mut self,
        exchange: &str,
        queue: &str,
        messages: impl IntoIterator<Item = (Properties, &'m [u8])>,
        timeout: Duration,
    ) -> Result<bool, Fault> {
        let channel = self.channel()?;
        let mut confirms = channel.confirms(self)?;

        let mut burst = channel.burst(timeout);
        let mut tags = BTreeSet::new();
        for (tag, (properties, body)) in (1..).zip(messages) {
            burst.publish_through(exchange, queue, properties, body)?;
            tags.insert(tag);
        }
        drop(burst);

        let outcome = confirms.wait_for_all(tags, Instant::now() + timeout);
        drop(confirms);

        match outcome {
            Outcome::Acked { is_routed } => Ok(is_routed),
            Outcome::Blocked(reason) => {
                // While the broker blocks the connection, the channel cannot be closed, so abort the connection
                // instead.
                self.abort();
                let text = format!("the broker accepts no messages for now ({reason})");
                Err(Fault::new(Kind::NotAccepted, text))
            }
            Outcome::NotAccepted => {
                // This closes the channel. The reason does not matter, because the message has already failed.
                let _ = channel.close_reason();
                Err(unconfirmed(Kind::NotAccepted, queue))
            }
            Outcome::Closed => {
                let reason = channel.close_reason();
                Err(reason.unwrap_or_else(|| unconfirmed(Kind::Lost, queue)))
            }
        }
    }
}

impl Confirms<'_> {
    /// Waits until `deadline` for the confirms of the messages with these `tags`.
    fn wait_for_all(&mut self, mut tags: BTreeSet<u64>, deadline: Instant) -> Outcome {
        let mut is_routed = true;
        let mut blocked_reason = None;

        while !tags.is_empty() {
            let event = match self.wait(&never::<()>(), &never(), deadline) {
                ConfirmsEvent::Event(event) => event,
                ConfirmsEvent::Closed => return Outcome::Closed.or_blocked(blocked_reason),
                // The deadline has passed. There is no inbox, interrupt or consumer that could cause another event.
                _ => return Outcome::NotAccepted.or_blocked(blocked_reason),
            };

            match event {
                PublishEvent::Settled {
                    confirm: Confirm::Nack,
                    ..
                } => {
                    return Outcome::NotAccepted.or_blocked(blocked_reason);
                }
                PublishEvent::Settled {
                    tag,
                    multiple: true,
                    ..
                } => tags.retain(|open| *open > tag),
                PublishEvent::Settled { tag, .. } => drop(tags.remove(&tag)),
                PublishEvent::Returned { .. } => is_routed = false,
                PublishEvent::Blocked(reason) => blocked_reason = Some(reason),
                PublishEvent::Unblocked => blocked_reason = None,
            }
        }
        Outcome::Acked { is_routed }
    }

    /// Makes later waits also return the deliveries of the consumer `consuming`, which must be on this
    /// channel and must outlive those waits.
    pub fn receive_replies_from(&mut self, consuming: &Consuming<'_>) {
        self.replies = consuming.messages.clone();
    }

    /// Waits for an event from the broker, an item in `inbox`, the user's interrupt or the deadline.
    pub fn wait<T>(
        &mut self,
        inbox: &Receiver<T>,
        when_interrupted: &WhenInterrupted,
        deadline: Instant,
    ) -> ConfirmsEvent<T> {
        loop {
            if let Some(event) = self.try_event() {
                return ConfirmsEvent::Event(event);
            }
            if std::mem::take(&mut self.is_consumer_cancelled) {
                return ConfirmsEvent::ConsumerCancelled;
            }

            // Nothing is pending, so block. A receiver from amiquip disconnects when the channel has closed.
            let timeout = deadline.saturating_duration_since(Instant::now());
            select! {
                recv(self.receiver) -> confirm => match confirm {
                    // `try_event` reports this confirm in the next iteration, after any returned message.
                    Ok(confirm) => self.held_confirm = Some(confirm),
                    Err(_) => return self.pending_event_or_closed(),
                },
                recv(self.blocked) -> event => match event {
                    Ok(event) => return ConfirmsEvent::Event(blocking_event(event)),
                    Err(_) => return self.pending_event_or_closed(),
                },
                recv(self.replies) -> message => {
                    if let Some(delivery) = self.convert_reply(message.ok()) {
                        return ConfirmsEvent::Reply(delivery);
                    }
                    // The consumer has ended, and `convert_reply` has recorded why. The next iteration reports a
                    // cancellation, after any pending event. Any other end means that the channel has closed.
                    if !self.is_consumer_cancelled {
                        return self.pending_event_or_closed();
                    }
                }
                recv(inbox) -> item => return ConfirmsEvent::Inbox(item.ok()),
                recv(when_interrupted) -> _ => return ConfirmsEvent::Interrupted,
                default(timeout) => return ConfirmsEvent::Timeout,
            }
        }
    }

    /// Returns what to report once the channel has closed. Confirms that arrived before the close are still valid, so
    /// they come first.
    fn pending_event_or_closed<T>(&mut self) -> ConfirmsEvent<T> {
        match self.try_event() {
            Some(event) => ConfirmsEvent::Event(event),
            None => ConfirmsEvent::Closed,
        }
    }

    /// Returns a pending broker event without blocking.
    pub fn try_event(&mut self) -> Option<PublishEvent> {
        if let Ok(event) = self.blocked.try_recv() {
            return Some(blocking_event(event));
        }

        // Fetch the next confirm before checking for returned (unroutable) messages. amiquip queues a returned message
        // before its confirm, but on a separate receiver, so only this order ensures that the return is reported first.
        if self.held_confirm.is_none() {
            self.held_confirm = self.receiver.try_recv().ok();
        }

        if let Ok(returned) = self.returns.try_recv() {
            return Some(PublishEvent::Returned {
                id: returned.properties.message_id().clone(),
                reason: escape(returned.reply_text.as_bytes()),
                queue: returned.routing_key,
            });
        }

        let (payload, confirm) = match self.held_confirm.take()? {
            amiquip::Confirm::Ack(payload) => (payload, Confirm::Ack),
            amiquip::Confirm::Nack(payload) => (payload, Confirm::Nack),
        };
        Some(PublishEvent::Settled {
            tag: payload.delivery_tag,
            multiple: payload.multiple,
            confirm,
        })
    }

    /// Returns the next delivery that the consumer of replies has received, if there is any. Does not block.
    pub fn try_reply(&mut self) -> Option<Delivery> {
        let message = self.replies.try_recv().ok()?;
        self.convert_reply(Some(message))
    }

    /// Extracts the delivery from a `message` for the consumer of replies. If the consumer has ended instead, records
    /// why and returns `None`.
    fn convert_reply(&mut self, message: Option<ConsumerMessage>) -> Option<Delivery> {
        let end = match self.channel.convert_message(message) {
            Ok(delivery) => return Some(delivery),
            Err(end) => end,
        };

        self.replies = never();
        self.is_consumer_cancelled = end.is_none();
        self.cause = end.filter(|fault| fault.reply().is_some());
        None
    }

    /// Returns why the broker closed the channel, if amiquip reported the reason to the consumer of replies. amiquip
    /// reports the reason only once, so this returns `None` if the reason went to another caller.
    pub fn take_cause(&mut self) -> Option<Fault> {
        // Discard the unread deliveries, because the reason for the close may be queued behind them.
        while self.try_reply().is_some() {}
        self.cause.take()
    }
}

fn unconfirmed(kind: Kind, queue: &str) -> Fault {
    let queue = escape(queue.as_bytes());
    let text = format!("the broker did not confirm a message to queue `{queue}`");
    Fault::new(kind, text)
}

fn blocking_event(event: ConnectionBlockedNotification) -> PublishEvent {
    match event {
        ConnectionBlockedNotification::Blocked(reason) => {
            PublishEvent::Blocked(escape(reason.as_bytes()))
        }
        ConnectionBlockedNotification::Unblocked => PublishEvent::Unblocked,
    }
}
