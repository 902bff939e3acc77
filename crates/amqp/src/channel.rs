//! A channel: publishing and acknowledging.

use crate::delivery::{Ack, AckMode, AckToken, Delivery, coalesce_acks};
use crate::errors::explain;
use crate::kill_switch::{Guard, KillSwitch};
use crate::name::check_name;
use crate::{BACKGROUND_RPC_TIMEOUT, CLOSE_TIMEOUT, Properties, RPC_TIMEOUT};
use amiquip::Publish;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use wq_base::{Fault, spawn};

/// The number that the next channel of this process gets. Deliveries carry their channel's number, so that a delivery
/// tag is never used on the wrong channel.
static NEXT_EPOCH: AtomicU64 = AtomicU64::new(0);

/// The number of published messages that are combined into one write to the socket. The number is limited because the
/// I/O thread of the AMQP library amiquip is paused while the messages are collected, so all their AMQP frames (usually
/// three per message) must fit into that thread's input queue.
const MESSAGES_PER_WRITE: usize = 32;

/// An open channel. Dropping it closes it.
pub struct Channel {
    /// The underlying channel of the AMQP library amiquip, or `None` once the channel is closed.
    client: Option<amiquip::Channel>,
    pub(super) kill_switch: Arc<KillSwitch>,
    epoch: u64,
    /// The unacknowledged deliveries by tag, without their bodies and properties.
    pub(super) unsettled: RefCell<BTreeMap<u64, amiquip::Delivery>>,
    /// How many acknowledgements and requeues were sent since a consumer was last cancelled.
    pub(super) settlements: Cell<usize>,
    /// The acknowledgement mode of the current consumer.
    pub(super) ack_mode: Cell<AckMode>,
    /// Whether this channel is for background work, which means that its requests have a long timeout.
    pub(super) is_background: bool,
    /// Whether dropping the channel returns before the broker has closed it.
    pub(super) closes_in_background: bool,
}

impl Channel {
    pub(super) fn new(client: amiquip::Channel, kill_switch: Arc<KillSwitch>) -> Self {
        Self {
            client: Some(client),
            kill_switch,
            epoch: NEXT_EPOCH.fetch_add(1, Ordering::Relaxed),
            unsettled: RefCell::default(),
            settlements: Cell::new(0),
            ack_mode: Cell::new(AckMode::Manual),
            is_background: false,
            closes_in_background: false,
        }
    }

    /// Marks the channel as used for background work, so that its requests get a long timeout and ignore the user's
    /// interrupt. Otherwise a slow request would abort the whole connection, which other channels share.
    pub fn into_background(mut self) -> Self {
        self.is_background = true;
        self
    }

    /// Runs `requests` with the normal request timeout, even if this is a background channel, whose timeout is
    /// otherwise much longer.
    pub fn with_usual_timeout<T>(&self, requests: impl FnOnce() -> T) -> T {
        let _guard = self.kill_switch.guard_with_grace(RPC_TIMEOUT, RPC_TIMEOUT);
        requests()
    }

    fn guard(&self, timeout: Duration) -> Guard<'_> {
        if self.is_background {
            self.kill_switch
                .guard_with_grace(BACKGROUND_RPC_TIMEOUT, BACKGROUND_RPC_TIMEOUT)
        } else {
            self.kill_switch.guard(timeout)
        }
    }

    /// Converts amiquip's delivery to this crate's type. With manual acknowledgement, the channel also remembers the
    /// delivery until it is acknowledged or requeued.
    pub(super) fn track_delivery(&self, mut delivery: amiquip::Delivery) -> Delivery {
        let tag = delivery.delivery_tag();
        let received = Delivery {
            body: std::mem::take(&mut delivery.body),
            properties: Properties::new(std::mem::take(&mut delivery.properties)),
            exchange: std::mem::take(&mut delivery.exchange),
            routing_key: std::mem::take(&mut delivery.routing_key),
            redelivered: delivery.redelivered,
            token: AckToken {
                channel: self.epoch,
                tag,
            },
        };

        if self.ack_mode.get() == AckMode::Manual {
            self.unsettled.borrow_mut().insert(tag, delivery);
        }

        received
    }

    /// Returns the channel's process-wide number, which is also part of each [`AckToken`].
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Whether any delivery on this channel has been neither acknowledged nor requeued.
    pub fn has_unsettled(&self) -> bool {
        !self.unsettled.borrow().is_empty()
    }

    /// Returns amiquip's channel, or an error if the channel is closed.
    pub(super) fn client(&self) -> Result<&amiquip::Channel, Fault> {
        let client = self.client.as_ref();
        client.ok_or_else(|| explain(amiquip::Error::ClientClosedChannel))
    }

    /// Runs the synchronous request `call`, and aborts the whole connection if `call` times out.
    pub(super) fn request<'a, T>(
        &'a self,
        call: impl FnOnce(&'a amiquip::Channel) -> amiquip::Result<T>,
    ) -> Result<T, Fault> {
        let _guard = self.guard(RPC_TIMEOUT);
        self.kill_switch.wire.gate.open();
        call(self.client()?).map_err(explain)
    }

    /// Acknowledges the deliveries of `tokens` in as few AMQP frames as possible. Ignores tokens that were already
    /// acknowledged or requeued, or that belong to another channel. After an error, treat all the deliveries as
    /// unacknowledged.
    pub fn ack_all(&self, tokens: impl IntoIterator<Item = AckToken>) -> Result<(), Fault> {
        let own = tokens
            .into_iter()
            .filter(|token| token.channel == self.epoch);
        let frames = coalesce_acks(&mut self.unsettled.borrow_mut(), own.map(|token| token.tag));
        self.settlements.update(|count| count + frames.len());

        let _guard = self.kill_switch.guard_sending(RPC_TIMEOUT);
        for Ack { delivery, multiple } in frames {
            if multiple {
                delivery.ack_multiple(self.client()?).map_err(explain)?;
            } else {
                delivery.ack(self.client()?).map_err(explain)?;
            }
        }
        Ok(())
    }

    /// Requeues a delivery. The broker delivers it again with the redelivered flag.
    pub fn requeue(&self, token: AckToken) -> Result<(), Fault> {
        if token.channel != self.epoch {
            return Ok(());
        }
        let Some(delivery) = self.unsettled.borrow_mut().remove(&token.tag) else {
            return Ok(());
        };
        self.settlements.update(|count| count + 1);

        let _guard = self.kill_switch.guard_sending(RPC_TIMEOUT);
        delivery.nack(self.client()?, true).map_err(explain)
    }

    /// Frees the memory of the deliveries between the first and the last of `tokens`, which must be in delivery order.
    /// The freed deliveries cannot be acknowledged afterwards, and only [`Self::requeue_up_to`] can requeue them.
    ///
    /// The first delivery stays recorded as unacknowledged. That keeps [`Self::ack_all`] from acknowledging "everything
    /// up to" a later delivery, which would include the freed deliveries. The caller must requeue the first delivery
    /// along with the others.
    pub fn forget_between(&self, tokens: &[AckToken]) {
        if let [_, between @ .., _] = tokens {
            let mut unsettled = self.unsettled.borrow_mut();
            for token in between.iter().filter(|token| token.channel == self.epoch) {
                unsettled.remove(&token.tag);
            }
        }
    }

    /// Requeues `last` and all earlier unacknowledged deliveries with a single `basic.nack`.
    pub fn requeue_up_to(&self, last: AckToken) -> Result<(), Fault> {
        let mut unsettled = self.unsettled.borrow_mut();
        let later = unsettled.split_off(&(last.tag + 1));
        let mut settled = std::mem::replace(&mut *unsettled, later);

        let _guard = self.kill_switch.guard_sending(RPC_TIMEOUT);
        if let Some((_, last)) = settled.pop_last() {
            self.settlements.update(|count| count + 1);
            last.nack_multiple(self.client()?, true).map_err(explain)?;
        }
        Ok(())
    }

    /// Starts a series of publishes that are combined into few writes to the socket. The connection is aborted if
    /// writing stalls for `timeout`.
    pub fn burst(&self, timeout: Duration) -> Burst<'_> {
        Burst {
            channel: self,
            published: 0,
            _guard: self.kill_switch.guard(timeout),
        }
    }

    /// Closes the channel without waiting for the broker.
    pub fn close_in_background(mut self) {
        self.closes_in_background = true;
    }

    /// Closes the channel and returns the broker's reason if the broker had already closed it.
    pub fn close_reason(mut self) -> Option<Fault> {
        let client = self.client.take()?;
        let _guard = self.kill_switch.guard(CLOSE_TIMEOUT);
        client.close().err().map(explain)
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // Dropping amiquip's channel waits for the broker's `close-ok`, so it needs a timeout or a thread of its own.
        let Some(client) = self.client.take() else {
            return;
        };

        if self.closes_in_background {
            let rest = Self::new(client, Arc::clone(&self.kill_switch)).into_background();
            let _ = spawn("close", move || drop(rest));
            return;
        }

        let _guard = self.guard(CLOSE_TIMEOUT);
        drop(client);
    }
}

/// A series of publishes that share one timeout and are combined into few writes to the socket.
pub struct Burst<'a> {
    channel: &'a Channel,
    /// The number of messages that have been published so far.
    published: usize,
    _guard: Guard<'a>,
}

impl Burst<'_> {
    /// Publishes to the queue `routing_key` through the default exchange, with `mandatory` set so that an
    /// unroutable message is returned. Blocks only while tens of megabytes are buffered.
    pub fn publish(
        &mut self,
        routing_key: &str,
        properties: Properties,
        body: &[u8],
    ) -> Result<(), Fault> {
        self.publish_through("", routing_key, properties, body)
    }

    /// Like [`Burst::publish`], but through `exchange` with the routing key `routing_key`.
    pub fn publish_through(
        &mut self,
        exchange: &str,
        routing_key: &str,
        properties: Properties,
        body: &[u8],
    ) -> Result<(), Fault> {
        check_name(exchange)?;
        check_name(routing_key)?;

        let publish = Publish {
            mandatory: true,
            ..Publish::with_properties(body, routing_key, properties.into_inner())
        };

        if self.published.is_multiple_of(MESSAGES_PER_WRITE) {
            self.start_next_write();
        }

        self.published += 1;
        self.channel
            .client()?
            .basic_publish(exchange, publish)
            .map_err(explain)
    }

    /// Lets the I/O thread write the messages that are queued so far. Then holds it back, so that the following
    /// messages share one write.
    fn start_next_write(&self) {
        let gate = &self.channel.kill_switch.wire.gate;
        if self.published > 0 {
            gate.open();
        }
        gate.close();
    }
}

impl Drop for Burst<'_> {
    fn drop(&mut self) {
        if self.published > 0 {
            self.channel.kill_switch.wire.gate.open();
        }
    }
}
