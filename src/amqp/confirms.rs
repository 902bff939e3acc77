//! Waits for what the broker says of published messages.

use super::channel::Channel;
use super::consuming::{Consuming, Delivery};
use super::{Connection, Properties};
use crate::base::{Fault, Kind, WhenCancelled, escape};
use amiquip::{ConnectionBlockedNotification, ConsumerMessage, Return};
use crossbeam_channel::{Receiver, never, select};
use std::time::{Duration, Instant};

/// What the broker said of a publish.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirm {
    /// The broker has taken responsibility for it.
    Ack,
    /// The broker could not take it.
    Nack,
}

/// News of what was published on a channel.
#[derive(Debug, PartialEq, Eq)]
pub enum PublishNews {
    /// A verdict on the publish with this tag, or with `multiple` on all up to it.
    Settled {
        /// The publish's number on its channel, from 1.
        tag: u64,
        /// Whether it includes all before it.
        multiple: bool,
        /// The verdict.
        verdict: Confirm,
    },
    /// No queue took the message with this id. It comes before the message's confirm, which is
    /// still an ack.
    Returned {
        /// The queue that it was sent to.
        queue: String,
        /// The message's `message_id`.
        id: Option<String>,
        /// The broker's words, escaped.
        reason: String,
    },
    /// The broker takes no publishes for now; the reason, escaped.
    Blocked(String),
    /// The broker takes publishes again.
    Unblocked,
}

/// What [`Confirms::wait`] waited for.
#[derive(Debug)]
#[allow(clippy::large_enum_variant, reason = "none is kept")]
pub enum Waited<T> {
    /// News of a publish.
    News(PublishNews),
    /// What the consumer of [`Confirms::listen_to`] received.
    Answer(Delivery),
    /// The broker ended that consumer: its queue is gone, or moves.
    ConsumerCancelled,
    /// Something came in on the other channel; `None`: its senders are gone.
    Inbox(Option<T>),
    /// The channel or the connection is gone.
    Closed,
    /// The user wants to stop.
    Cancelled,
    /// The deadline has passed.
    Timeout,
}

/// The receiving end of a channel's publisher confirms.
pub struct Confirms<'a> {
    channel: &'a Channel,
    verdicts: Receiver<amiquip::Confirm>,
    returns: Receiver<Return>,
    blocked: Receiver<ConnectionBlockedNotification>,
    /// A confirm that was taken, while returns that belong before it may be waiting.
    taken: Option<amiquip::Confirm>,
    /// What a consumer on the same channel receives; never ready where there is none.
    answers: Receiver<ConsumerMessage>,
    /// The broker has ended that consumer, which was not told yet.
    is_cancelled: bool,
    /// Why the channel ended, where that consumer was told.
    cause: Option<Fault>,
}

impl Channel {
    /// Switches publisher confirms on, without waiting for the answer.
    pub fn confirms(&self, connection: &Connection) -> Result<Confirms<'_>, Fault> {
        let client = self.client()?;
        let verdicts = client.listen_for_publisher_confirms()?;
        let returns = client.listen_for_returns()?;
        // `confirm.select` leaves with what is published at once, if anything is: the broker spends as much on
        // a packet as on a message.
        self.watchdog.observed.gate.close();
        client.enable_publisher_confirms_nowait()?;
        Ok(Confirms {
            channel: self,
            verdicts,
            returns,
            blocked: connection.blocked.clone(),
            taken: None,
            answers: never(),
            is_cancelled: false,
            cause: None,
        })
    }
}

impl Connection {
    /// Publishes one message to a queue, and returns when the broker has taken responsibility for it. Whether there
    /// is such a queue.
    ///
    /// # Errors
    /// [`Kind::NotTaken`] where it does not within `limit`.
    pub fn publish(
        &mut self,
        queue: &str,
        properties: Properties,
        body: &[u8],
        limit: Duration,
    ) -> Result<bool, Fault> {
        self.publish_through("", queue, properties, body, limit)
    }

    /// Like [`Connection::publish`], but through `exchange` with the routing key `queue`.
    pub fn publish_through(
        &mut self,
        exchange: &str,
        queue: &str,
        properties: Properties,
        body: &[u8],
        limit: Duration,
    ) -> Result<bool, Fault> {
        let channel = self.channel()?;
        let mut confirms = channel.confirms(self)?;
        channel
            .burst(limit)
            .publish_through(exchange, queue, properties, body)?;
        let deadline = Instant::now() + limit;
        let mut is_there = true;
        let mut alarm = None;
        let is_lost = loop {
            match confirms.wait(&never::<()>(), &never(), deadline) {
                Waited::News(PublishNews::Settled { verdict, .. }) => {
                    if verdict == Confirm::Ack {
                        return Ok(is_there);
                    }
                    break false;
                }
                Waited::News(PublishNews::Returned { .. }) => is_there = false,
                Waited::News(PublishNews::Blocked(reason)) => alarm = Some(reason),
                Waited::News(PublishNews::Unblocked) => alarm = None,
                Waited::Closed => break true,
                _ => break false,
            }
        };
        drop(confirms);
        if let Some(reason) = alarm {
            // A blocked connection cannot close its channel.
            self.give_up();
            let text = format!("the broker accepts no messages for now ({reason})");
            return Err(Fault::new(Kind::NotTaken, text));
        }
        let told = channel.why_closed().filter(|_| is_lost);
        let kind = if is_lost { Kind::Lost } else { Kind::NotTaken };
        let text = format!(
            "the broker did not confirm a message to queue `{}`",
            escape(queue.as_bytes())
        );
        Err(told.unwrap_or_else(|| Fault::new(kind, text)))
    }
}

impl Confirms<'_> {
    /// Waits for what this consumer on the same channel receives, too. It must outlive the waiting.
    pub fn listen_to(&mut self, consuming: &Consuming<'_>) {
        self.answers = consuming.messages.clone();
    }

    /// Waits for what the broker says; or for something in `inbox`, the user's wish to stop, or the
    /// deadline.
    pub fn wait<T>(
        &mut self,
        inbox: &Receiver<T>,
        when_cancelled: &WhenCancelled,
        deadline: Instant,
    ) -> Waited<T> {
        loop {
            if let Some(news) = self.try_news() {
                return Waited::News(news);
            }
            if std::mem::take(&mut self.is_cancelled) {
                return Waited::ConsumerCancelled;
            }
            let limit = deadline.saturating_duration_since(Instant::now());
            let has_ended = select! {
                recv(self.verdicts) -> confirm => {
                    self.taken = confirm.ok();
                    self.taken.is_none()
                }
                recv(self.blocked) -> news => match news {
                    Ok(news) => return Waited::News(told(news)),
                    Err(_) => true,
                },
                recv(self.answers) -> message => match self.answer(message.ok()) {
                    Some(delivery) => return Waited::Answer(delivery),
                    None => !self.is_cancelled,
                },
                recv(inbox) -> item => return Waited::Inbox(item.ok()),
                recv(when_cancelled) -> _ => return Waited::Cancelled,
                default(limit) => return Waited::Timeout,
            };
            if has_ended {
                // Confirms that came before still count.
                return self.try_news().map_or(Waited::Closed, Waited::News);
            }
        }
    }

    /// News that is here already.
    pub fn try_news(&mut self) -> Option<PublishNews> {
        if let Ok(news) = self.blocked.try_recv() {
            return Some(told(news));
        }
        // amiquip queues a return before the confirm of the same message, but on another channel:
        // returns are looked at once a confirm was taken.
        self.taken = self.taken.take().or_else(|| self.verdicts.try_recv().ok());
        if let Ok(returned) = self.returns.try_recv() {
            return Some(PublishNews::Returned {
                id: returned.properties.message_id().clone(),
                reason: escape(returned.reply_text.as_bytes()),
                queue: returned.routing_key,
            });
        }
        let (payload, verdict) = match self.taken.take()? {
            amiquip::Confirm::Ack(payload) => (payload, Confirm::Ack),
            amiquip::Confirm::Nack(payload) => (payload, Confirm::Nack),
        };
        Some(PublishNews::Settled {
            tag: payload.delivery_tag,
            multiple: payload.multiple,
            verdict,
        })
    }

    /// A delivery to the consumer of [`Confirms::listen_to`] that is here already.
    pub fn try_answer(&mut self) -> Option<Delivery> {
        let message = self.answers.try_recv().ok()?;
        self.answer(Some(message))
    }

    /// `None`: the consumer has ended.
    fn answer(&mut self, message: Option<ConsumerMessage>) -> Option<Delivery> {
        let end = match self.channel.heard(message) {
            Ok(delivery) => return Some(delivery),
            Err(end) => end,
        };
        self.answers = never();
        self.is_cancelled = end.is_none();
        self.cause = end.filter(|fault| fault.reply().is_some());
        None
    }

    /// Why the channel ended, where the consumer of [`Confirms::listen_to`] was told. The client
    /// library tells it once.
    pub fn take_cause(&mut self) -> Option<Fault> {
        // It may not have been looked at yet.
        while self.try_answer().is_some() {}
        self.cause.take()
    }
}

fn told(news: ConnectionBlockedNotification) -> PublishNews {
    match news {
        ConnectionBlockedNotification::Blocked(reason) => {
            PublishNews::Blocked(escape(reason.as_bytes()))
        }
        ConnectionBlockedNotification::Unblocked => PublishNews::Unblocked,
    }
}
