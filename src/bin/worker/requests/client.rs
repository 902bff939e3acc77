//! Sends requests to the workers of a queue.

use super::broadcast::{Broadcast, BroadcastOutcome, CONFIRM_TIMEOUT, Replies, Timing};
use super::headcount::{Headcount, LostNode};
use super::message::{Reply, Request};
use super::status::WorkerStatus;
use super::timeouts::Distance;
use std::time::{Duration, Instant};
use work_queue::amqp::connector::Connector;
use work_queue::amqp::{Connection, OptionalConnection, Properties, check_name};
use work_queue::base::{Fault, is_interrupted};
use work_queue::queues::{Auxiliary, QueueName};

/// How long an alarm is reported without asking again. Each attempt leaves a blocked connection on
/// the broker until its heartbeat fails.
const ALARM_RECHECK: Duration = Duration::from_secs(5);

/// The outcome of one broadcast.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// One reply per worker, ordered by host and pid.
    pub replies: Vec<Reply>,
    /// Consumers and workers that did not reply: frozen, older, foreign or without permission.
    pub silent: u64,
    /// A cluster node that is down, with the further silent consumers that were probably connected to it.
    pub lost_node: Option<LostNode>,
    /// The work queue could not be counted, so further consumers may exist.
    pub is_uncounted: bool,
    /// A task was waiting, or a worker or consumer left, during the survey. A task may then be missing from both
    /// the replies and the later counts.
    pub saw_movement: bool,
    /// The broker's memory or disk alarm, escaped. No request gets through during an alarm.
    pub alarm: Option<String>,
}

impl Survey {
    /// The status of each worker that replied.
    pub fn workers(&self) -> impl Iterator<Item = &WorkerStatus> {
        self.replies.iter().map(|reply| &reply.status)
    }

    /// Returns the number of consumers that did not reply and may still be alive.
    pub fn unreached(&self) -> u64 {
        let doubtful = self.lost_node.filter(|node| !node.is_certain);
        self.silent + doubtful.map_or(0, |node| node.consumers)
    }
}

/// Sends requests over a connection of its own, since an alarm blocks a connection that publishes.
pub struct Client {
    connector: Connector,
    queue: QueueName,
    connection: OptionalConnection,
    /// The last alarm, and when it was seen.
    alarm: Option<(String, Instant)>,
    is_hurried: bool,
    skips_unlisted: bool,
}

impl Client {
    /// Creates a client that connects on first use, and again after a failure.
    pub fn new(connector: Connector, queue: QueueName) -> Self {
        Self {
            connector,
            queue,
            connection: OptionalConnection::default(),
            alarm: None,
            is_hurried: false,
            skips_unlisted: false,
        }
    }

    /// Starts with a connection that is already open.
    pub fn with_connection(mut self, connection: Connection) -> Self {
        self.connection = OptionalConnection::new(connection);
        self
    }

    /// Makes surveys return sooner, at the risk of missing workers while a cluster node is frozen.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Stops counting the workers that neither consume nor listen. Their queue is usually missing, so
    /// each count leaves an error in the broker's log.
    pub fn leave_unlisted_to_caller(&mut self) {
        self.skips_unlisted = true;
    }

    /// Returns the client's connection, for other requests between broadcasts.
    pub fn connection(&mut self) -> Result<&mut Connection, Fault> {
        let connection = self.connection.get(&self.connector)?;
        connection.hide_latency();
        Ok(connection)
    }

    /// Sends `request`, and expects no reply.
    pub fn notify(&mut self, request: &Request) -> Result<(), Fault> {
        let exchange = Auxiliary::ControlExchange.name(&self.queue);
        self.publish(&exchange, "", Properties::default(), &request.encode())
    }

    /// Publishes a message, and waits for its confirm.
    pub fn publish(
        &mut self,
        exchange: &str,
        key: &str,
        properties: Properties,
        body: &[u8],
    ) -> Result<(), Fault> {
        let connection = self.connection()?;
        let sent = connection.publish_through(exchange, key, properties, body, CONFIRM_TIMEOUT);
        // An alarm or a frozen node may have blocked the connection.
        sent.map(drop).inspect_err(|_| self.connection.discard())
    }

    /// Sends `request` to all workers. Returns when all have replied, or when no reply has arrived for `timeout`.
    /// Far from the broker, [`Distance::reply_timeout`] extends the timeout.
    pub fn broadcast(&mut self, request: &Request, timeout: Duration) -> Result<Survey, Fault> {
        let route = self.connector.options.route.clone();
        let sent = route.within_channel_limit(|| self.send(request, Replies::All, timeout));
        sent.unwrap_or_else(|| {
            self.connection.discard();
            self.send(request, Replies::All, timeout)
        })
    }

    /// Like [`Client::broadcast`], but returns with the first reply.
    pub fn ask_any(&mut self, request: &Request, timeout: Duration) -> Result<Survey, Fault> {
        self.send(request, Replies::First, timeout)
    }

    fn send(
        &mut self,
        request: &Request,
        replies: Replies,
        timeout: Duration,
    ) -> Result<Survey, Fault> {
        let queue = self.queue.clone();
        let interrupt = self.connector.options.when_interrupted.clone();
        let headcount = Headcount::new(self.skips_unlisted);
        let timing = Timing {
            replies,
            timeout,
            distance: Distance {
                round_trip: self.connection()?.round_trip(),
                connect_time: self.connector.options.route.connect_time(),
            },
            is_hurried: self.is_hurried,
        };
        let mut broadcast = Broadcast::new(&queue, request, timing, headcount, &interrupt);
        self.alarm
            .take_if(|(_, seen)| seen.elapsed() > ALARM_RECHECK);
        // If the queue's name is too long to derive a valid exchange name, no worker can be listening.
        if self.alarm.is_none() && check_name(&Auxiliary::ControlExchange.name(&queue)).is_ok() {
            let connection = self.connection()?;
            match broadcast.run(connection) {
                Ok(BroadcastOutcome::Finished) => {}
                Ok(BroadcastOutcome::Alarm(reason)) => {
                    self.connection.discard();
                    self.alarm = Some((reason, Instant::now()));
                }
                Err(_) if is_interrupted(&interrupt) => return Err(Fault::interrupted()),
                Err(fault) => return Err(connection.diagnose(fault)),
            }
        } else {
            broadcast.headcount.update(self.connection()?, &queue)?;
        }
        let lost_node = broadcast.lost_node();
        let silent = broadcast.missing() - lost_node.map_or(0, |node| node.consumers);
        let is_uncounted = !broadcast.headcount.has_counted_consumers();
        let saw_movement = broadcast.saw_movement();
        let mut replies: Vec<Reply> = broadcast.replies.into_values().collect();
        replies.sort_by_cached_key(|reply| (reply.status.host.clone(), reply.status.pid));
        let alarm = self.alarm.as_ref().map(|(reason, _)| reason.clone());
        Ok(Survey {
            replies,
            silent,
            lost_node,
            is_uncounted,
            saw_movement,
            alarm,
        })
    }
}
