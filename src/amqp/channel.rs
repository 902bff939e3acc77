//! A channel: publishing and acknowledging.

use super::consuming::{AckMode, AckToken, Delivery, acknowledge};
use super::name::check_name;
use super::watch::{Guard, Watchdog};
use super::{ASIDE_LIMIT, CLOSE_LIMIT, Properties, RPC_LIMIT};
use crate::base::Fault;
use amiquip::Publish;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Numbers the channels of this process, so that a delivery tag is never used on another one.
static NEXT_EPOCH: AtomicU64 = AtomicU64::new(0);

/// How many messages leave together: their frames, mostly three each, must have room on the way to the thread
/// that sends them, which waits meanwhile.
const TOGETHER: usize = 32;

/// An open channel. Dropping it closes it.
pub struct Channel {
    /// `None` only once it is closed.
    client: Option<amiquip::Channel>,
    pub(super) watchdog: Arc<Watchdog>,
    epoch: u64,
    /// What is to be settled, by tag; bodies and properties are taken out.
    pub(super) unsettled: RefCell<BTreeMap<u64, amiquip::Delivery>>,
    /// Who settles what comes now.
    pub(super) settlement: Cell<AckMode>,
    /// Nobody waits for its answers.
    pub(super) is_aside: bool,
}

impl Channel {
    pub(super) fn new(client: amiquip::Channel, watchdog: Arc<Watchdog>) -> Self {
        Self {
            client: Some(client),
            watchdog,
            epoch: NEXT_EPOCH.fetch_add(1, Ordering::Relaxed),
            unsettled: RefCell::default(),
            settlement: Cell::new(AckMode::ByUs),
            is_aside: false,
        }
    }

    /// For a thread that nobody waits for: what is not answered there for long, or when the user wants to stop, costs
    /// nobody the connection.
    pub fn aside(mut self) -> Self {
        self.is_aside = true;
        self
    }

    fn guard(&self, limit: Duration) -> Guard<'_> {
        if self.is_aside {
            self.watchdog.guard_until(ASIDE_LIMIT, ASIDE_LIMIT)
        } else {
            self.watchdog.guard(limit)
        }
    }

    /// Takes in what came over this channel.
    pub(super) fn received(&self, mut delivery: amiquip::Delivery) -> Delivery {
        let tag = delivery.delivery_tag();
        let received = Delivery {
            body: std::mem::take(&mut delivery.body),
            properties: Properties::new(std::mem::take(&mut delivery.properties)),
            exchange: std::mem::take(&mut delivery.exchange),
            redelivered: delivery.redelivered,
            token: AckToken {
                channel: self.epoch,
                tag,
            },
        };
        if self.settlement.get() == AckMode::ByUs {
            self.unsettled.borrow_mut().insert(tag, delivery);
        }
        received
    }

    /// Its number, which is also in its deliveries' tokens.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Whether a delivery is still to be settled.
    pub fn has_unsettled(&self) -> bool {
        !self.unsettled.borrow().is_empty()
    }

    /// The client library's channel.
    pub(super) fn client(&self) -> amiquip::Result<&amiquip::Channel> {
        let client = self.client.as_ref();
        client.ok_or(amiquip::Error::ClientClosedChannel)
    }

    /// Runs a request that waits for its answer.
    pub(super) fn request<'a, T>(
        &'a self,
        call: impl FnOnce(&'a amiquip::Channel) -> amiquip::Result<T>,
    ) -> Result<T, Fault> {
        let _guard = self.guard(RPC_LIMIT);
        self.watchdog.observed.gate.open();
        Ok(self.client().and_then(call)?)
    }

    /// Takes one message from `queue`, if there is one.
    pub fn get(&self, queue: &str) -> Result<Option<Delivery>, Fault> {
        check_name(queue)?;
        let got = self.request(|channel| channel.basic_get(queue, false))?;
        Ok(got.map(|got| self.received(got.delivery)))
    }

    /// Acknowledges deliveries, with as few frames as possible: the broker forgets them. What is settled, or came over
    /// another channel, is left alone. An error means that none of them may be taken for
    /// acknowledged.
    pub fn ack_all(&self, tokens: impl IntoIterator<Item = AckToken>) -> Result<(), Fault> {
        let own = tokens
            .into_iter()
            .filter(|token| token.channel == self.epoch);
        let frames = acknowledge(&mut self.unsettled.borrow_mut(), own.map(|token| token.tag));
        let _guard = self.watchdog.guard_sending(RPC_LIMIT);
        for (delivery, multiple) in frames {
            if multiple {
                delivery.ack_multiple(self.client()?)?;
            } else {
                delivery.ack(self.client()?)?;
            }
        }
        Ok(())
    }

    /// Gives a delivery back: the broker hands it out again, marked as redelivered.
    pub fn requeue(&self, token: AckToken) -> Result<(), Fault> {
        if token.channel != self.epoch {
            return Ok(());
        }
        let Some(delivery) = self.unsettled.borrow_mut().remove(&token.tag) else {
            return Ok(());
        };
        let _guard = self.watchdog.guard_sending(RPC_LIMIT);
        Ok(delivery.nack(self.client()?, true)?)
    }

    /// Gives back this delivery and all before it that are not settled, in one frame. Returns how many
    /// they are.
    pub fn requeue_up_to(&self, last: AckToken) -> Result<usize, Fault> {
        let mut unsettled = self.unsettled.borrow_mut();
        let later = unsettled.split_off(&(last.tag + 1));
        let mut settled = std::mem::replace(&mut *unsettled, later);
        let count = settled.len();
        let _guard = self.watchdog.guard_sending(RPC_LIMIT);
        if let Some((_, last)) = settled.pop_last() {
            last.nack_multiple(self.client()?, true)?;
        }
        Ok(count)
    }

    /// Guards several publishes: within each `limit` some bytes must leave. They leave together.
    pub fn burst(&self, limit: Duration) -> Burst<'_> {
        Burst {
            channel: self,
            count: 0,
            _guard: self.watchdog.guard(limit),
        }
    }

    /// Closes the channel and tells why the broker had closed it, if it had.
    pub fn why_closed(mut self) -> Option<Fault> {
        let client = self.client.take()?;
        let _guard = self.watchdog.guard(CLOSE_LIMIT);
        client.close().err().map(Fault::from)
    }
}

impl Drop for Channel {
    fn drop(&mut self) {
        // It waits for the broker's answer.
        let client = self.client.take();
        let _guard = self.guard(CLOSE_LIMIT);
        drop(client);
    }
}

/// Publishes under one watch.
pub struct Burst<'a> {
    channel: &'a Channel,
    count: usize,
    _guard: Guard<'a>,
}

impl Burst<'_> {
    /// Publishes to the queue `to` through the default exchange, `mandatory`: what no queue takes comes
    /// back. Returns as soon as the message is handed over for sending, which takes time only where
    /// tens of megabytes are unsent.
    pub fn publish(&mut self, to: &str, properties: Properties, body: &[u8]) -> Result<(), Fault> {
        self.publish_through("", to, properties, body)
    }

    /// Like [`Burst::publish`], but through `exchange` with the routing key `to`.
    pub fn publish_through(
        &mut self,
        exchange: &str,
        to: &str,
        properties: Properties,
        body: &[u8],
    ) -> Result<(), Fault> {
        check_name(exchange)?;
        check_name(to)?;
        let publish = Publish {
            mandatory: true,
            ..Publish::with_properties(body, to, properties.into_inner())
        };
        let gate = &self.channel.watchdog.observed.gate;
        if self.count % TOGETHER == 0 {
            if self.count > 0 {
                // What was handed over before may leave.
                gate.open();
            }
            gate.close();
        }
        self.count += 1;
        Ok(self.channel.client()?.basic_publish(exchange, publish)?)
    }
}

impl Drop for Burst<'_> {
    fn drop(&mut self) {
        if self.count > 0 {
            self.channel.watchdog.observed.gate.open();
        }
    }
}
