//! The thread that publishes the worker's replies to control requests, and its broadcasts to other workers.
//!
//! During a memory or disk alarm the broker blocks every connection that publishes, acknowledgements included. The
//! responder therefore opens a connection of its own, and closes it when requests stop coming.

use super::Notify;
use super::core::{Notice, Outbound};
use crossbeam_channel::{Receiver, Sender, bounded};
use std::thread;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_amqp::{OptionalConnection, Properties};
use wq_base::{Backoff, Fault, spawn};
use wq_queue::queues::{Auxiliary, QueueName};

/// How long the connection for replies stays open while it is unused. This is longer than the interval of
/// `worker status --watch`, whose requests therefore reuse the connection.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3);

/// Extra time, in round trips to the broker, for which the unused connection for replies stays open. With a distant
/// broker, repeated status requests arrive further apart, and should still find the connection open.
const IDLE_ROUND_TRIPS: u32 = 20;

const PUBLISH_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum number of attempts to publish one message. Retrying helps if the broker's limit on connections or
/// channels is reached, because other threads then close the ones that they can do without.
const ATTEMPTS: usize = 3;

/// The maximum number of replies and other messages that wait to be published. Further messages are dropped, and the
/// requester gets no reply from this worker.
const MAX_BACKLOG: usize = 256;

/// Starts the thread that publishes replies to control requests. The thread ends when the returned sender is dropped.
pub(super) fn start(
    connector: Connector,
    queue: &QueueName,
    notify: Notify,
) -> Result<Sender<Outbound>, Fault> {
    let (sender, outbound) = bounded(MAX_BACKLOG);
    let responder = Responder {
        connector,
        exchange: Auxiliary::ControlExchange.name(queue),
        notify,
        connection: OptionalConnection::default(),
    };

    spawn("responder", move || responder.run(&outbound))?;
    Ok(sender)
}

struct Responder {
    connector: Connector,
    exchange: String,
    notify: Notify,
    /// The connection for publishing. Its channel is kept between messages as the connection's spare channel.
    connection: OptionalConnection,
}

impl Responder {
    fn run(mut self, outbound: &Receiver<Outbound>) {
        while let Ok(first) = outbound.recv() {
            self.perform(first);
            while let Ok(message) = outbound.recv_timeout(self.idle_timeout()) {
                self.perform(message);
            }
            self.disconnect();
        }
    }

    fn idle_timeout(&self) -> Duration {
        IDLE_TIMEOUT + self.connector.options.route.time_for(IDLE_ROUND_TRIPS)
    }

    fn perform(&mut self, message: Outbound) {
        match message {
            Outbound::Reply {
                to,
                reply,
                is_optional,
            } => {
                if is_optional && self.connection.get(&self.connector).is_err() {
                    return;
                }

                let properties = Properties::default().with_correlation_id(to.correlation_id);
                self.publish("", &to.routing_key, &properties, &reply.encode());
            }
            Outbound::Broadcast(request) => {
                let exchange = self.exchange.clone();
                self.publish(&exchange, "", &Properties::default(), &request.encode());
                self.disconnect();
            }
            // A failure to connect in advance is ignored. It is reported later if it prevents a reply.
            Outbound::Connect if self.connector.options.route.is_slow() => {
                let _ = self.connection.get(&self.connector);
            }
            Outbound::Connect => {}
            Outbound::Disconnect => self.disconnect(),
            Outbound::AcknowledgeStop => {
                self.disconnect();
                (self.notify)(Notice::StopAcknowledged);
            }
        }
    }

    fn publish(&mut self, exchange: &str, key: &str, properties: &Properties, body: &[u8]) {
        let mut backoff = Backoff::default();
        for _ in 0..ATTEMPTS {
            let result = self.connection.get(&self.connector).and_then(|connection| {
                let channel = connection.channel()?;
                let channel = connection.spare.insert(channel);
                let mut burst = channel.burst(PUBLISH_TIMEOUT);
                burst.publish_through(exchange, key, properties.clone(), body)
            });

            let Err(fault) = result else {
                return;
            };

            self.disconnect();
            if !fault.is_transient() {
                return;
            }

            (self.notify)(Notice::Failed(fault));
            thread::sleep(backoff.step());
        }
    }

    fn disconnect(&mut self) {
        if let Some(connection) = std::mem::take(&mut self.connection).current() {
            // Dropping the channel closes it, which waits until the broker has routed the messages published on it.
            connection.spare = None;
        }
    }
}
