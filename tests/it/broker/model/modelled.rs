//! Runs script steps against the broker model and collects the observations.

use super::claims::publish;
use super::{Fault, Published, Step, address};
use std::collections::BTreeMap;
use std::time::Duration;
use wq_broker_model::declaration::{Arguments, Kind};
use wq_broker_model::method::{ChannelId, ConfirmKind, ConnectionId, Reply, Request};
use wq_broker_model::random::Random;
use wq_broker_model::{Broker, Input, Settings, Time};

/// The virtual time for which each step collects observations.
const QUIET: Duration = Duration::from_secs(3);

/// How long the broker is down.
const DOWN: Duration = Duration::from_secs(1);

pub struct Modelled {
    broker: Broker,
    now: Time,
    /// The virtual time between two steps.
    pub quiet: Duration,
    clients: BTreeMap<ChannelId, ConnectionId>,
    published: BTreeMap<ConnectionId, Published>,
    /// The reply address of each delivery, by client and delivery tag.
    reply_addresses: BTreeMap<(ChannelId, u64), String>,
}

impl Modelled {
    pub fn new(settings: Settings) -> Self {
        Self {
            broker: Broker::new(settings, Random::new(1)),
            now: Time::ZERO,
            quiet: QUIET,
            clients: BTreeMap::new(),
            published: BTreeMap::new(),
            reply_addresses: BTreeMap::new(),
        }
    }

    /// Creates a classic queue without arguments.
    pub fn add_existing_queue(&mut self, queue: &str) {
        let none = Arguments::default();
        self.broker.create_queue(queue, Kind::Classic, none);
    }

    /// Runs a step and returns the observations of all clients.
    pub fn run(&mut self, step: &Step) -> Vec<String> {
        match step {
            Step::Send(client, request) => self.send(*client, request.clone()),
            Step::Reply(client, tag) => {
                let to = self.reply_addresses[&(*client, *tag)].clone();
                self.send(*client, publish(&to, super::REPLY_BODY));
            }
            Step::Disconnect(client) => {
                if let Some(id) = self.clients.remove(client) {
                    self.broker.receive(id, Input::End);
                }
            }
            Step::Fault(fault) => self.fault(*fault),
        }
        self.wait()
    }

    fn send(&mut self, client: ChannelId, request: Request) {
        let broker = &mut self.broker;
        let id = *self.clients.entry(client).or_insert_with(|| {
            let id = broker.open().unwrap();
            broker.receive(id, Input::Request(1, Request::Open));
            id
        });
        if matches!(request, Request::Publish(_)) {
            self.published.entry(id).or_default().publish();
        }
        self.broker.receive(id, Input::Request(1, request));
    }

    fn fault(&mut self, fault: Fault) {
        match fault {
            Fault::Killed => {
                self.broker.kill();
                self.clients.clear();
                self.start();
            }
            Fault::Restarted => {
                self.broker.stop();
                self.start();
            }
            Fault::Alarm => self.broker.raise_alarm(),
            Fault::AlarmOver => self.broker.clear_alarm(),
        }
    }

    fn start(&mut self) {
        self.now += DOWN;
        self.broker.advance(self.now);
        self.broker.start();
    }

    fn wait(&mut self) -> Vec<String> {
        let until = self.now + self.quiet;
        let mut seen = Vec::new();
        loop {
            self.broker.advance(self.now);
            for sent in self.broker.take_sent() {
                let client = self.clients.iter().find(|(_, id)| **id == sent.connection);
                let client = client.map_or(0, |(client, _)| *client);
                self.record_reply_address(client, &sent.reply);
                let observed = self.describe(sent.connection, &sent.reply).into_iter();
                seen.extend(observed.map(|text| format!("{client}: {text}")));
                if matches!(
                    sent.reply,
                    Reply::ChannelClosed { .. } | Reply::ConnectionClosed { .. }
                ) {
                    self.clients.remove(&client);
                }
            }
            match self.broker.next_due() {
                Some(due) if due <= until => self.now = self.now.max(due),
                _ => break,
            }
        }
        self.now = until;
        seen.sort();
        seen
    }

    fn record_reply_address(&mut self, client: ChannelId, reply: &Reply) {
        if let Reply::Delivered { tag, task, .. } = reply
            && let Some(to) = task.properties.reply_to()
        {
            self.reply_addresses.insert((client, *tag), to.to_owned());
        }
    }

    /// Formats a reply, omitting those that amiquip does not expose.
    fn describe(&mut self, id: ConnectionId, reply: &Reply) -> Vec<String> {
        let text = match reply {
            Reply::Opened
            | Reply::Closed
            | Reply::ConfirmsOn
            | Reply::PrefetchSet
            | Reply::Consuming(_)
            | Reply::CancelOk(_)
            | Reply::Purged => return Vec::new(),
            Reply::Confirmed {
                tag,
                multiple,
                confirm,
            } => {
                let what = match confirm {
                    ConfirmKind::Ack => "acked",
                    ConfirmKind::Nack => "nacked",
                };
                let published = self.published.entry(id).or_default();
                return published.settle(*tag, *multiple, what);
            }
            // The consumer count is omitted: quorum queues include cancelled consumers that have
            // unsettled deliveries.
            Reply::Declared { ready, .. } => format!("{ready} ready"),
            Reply::Deleted { messages } => format!("deleted with {messages}"),
            Reply::Returned {
                code,
                text,
                to,
                task,
            } => format!("returned {code} {text} {} {}", address(to), task.line()),
            Reply::Cancelled(_) => "cancelled".to_owned(),
            Reply::Got(None) => "got nothing".to_owned(),
            Reply::Delivered {
                tag,
                redelivered,
                task,
                ..
            }
            | Reply::Got(Some((tag, redelivered, task))) => {
                let headers = task.properties.headers();
                let headers = headers.map(|(name, value)| (name.to_owned(), value));
                super::delivery(*tag, *redelivered, &task.body, &headers.collect())
            }
            Reply::ChannelClosed { code, text } | Reply::ConnectionClosed { code, text } => {
                format!("closed {code} {text}")
            }
            Reply::Blocked => "blocked".to_owned(),
            Reply::Unblocked => "unblocked".to_owned(),
        };
        vec![text]
    }
}
