//! Sends requests to the workers of a queue.

use super::broadcast::{Broadcast, BroadcastOutcome, CONFIRM_TIMEOUT, Replies, Timing};
use super::headcount::{Headcount, LostNode};
use super::message::{Reply, WorkerRequest};
use super::status::WorkerStatus;
use super::timeouts::Distance;
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{Connection, OptionalConnection, Properties, check_name};
use wq_base::{Fault, Limit, is_interrupted};
use wq_queue::queues::{Auxiliary, QueueName};

/// How long to send no further request after the broker has blocked one with a memory or disk alarm. The pause is
/// needed because each attempt leaves a blocked connection on the broker, until its heartbeat times out.
const ALARM_RECHECK: Duration = Duration::from_secs(5);

/// The outcome of one request to all workers of a queue: their replies, and what is known about missing replies.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    /// One reply per worker, ordered by host and pid.
    pub replies: Vec<Reply>,
    /// The number of consumers and workers that did not reply. They may be frozen, of an older
    /// release, other programs, or without permission.
    pub silent: u64,
    /// A cluster node that is down, if any, with the number of consumers that did not reply because
    /// they were probably connected to it. Those consumers are not included in `silent`.
    pub lost_node: Option<LostNode>,
    /// Whether counting the work queue's consumers has failed. If so, more replies may be missing than `silent` says.
    pub is_uncounted: bool,
    /// Whether a task was waiting, or a worker or consumer left, while the replies were collected. A task
    /// may then be missing from both the workers' replies and the queue counts that are read afterwards.
    pub saw_movement: bool,
    /// The reason for the broker's memory or disk alarm, if there is one, escaped for display. No
    /// request reaches the workers during an alarm.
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

/// Sends requests to the workers of a queue. It uses a connection of its own, because the broker
/// blocks any connection that publishes during a memory or disk alarm.
pub struct Client {
    connector: Connector,
    queue: QueueName,
    connection: OptionalConnection,
    /// The reason for the broker's last memory or disk alarm, and when it was seen.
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

    /// Makes the client use `connection`, which is already open, instead of connecting on first use.
    pub fn with_connection(mut self, connection: Connection) -> Self {
        self.connection = OptionalConnection::new(connection);
        self
    }

    /// Shortens the wait for the broker to confirm each request, at the risk of missing workers
    /// while a cluster node is frozen.
    pub fn hurry(&mut self) {
        self.is_hurried = true;
    }

    /// Stops this client from counting the workers that neither consume tasks nor listen for requests, for a caller
    /// that counts them itself. Counting twice is worth avoiding: the queue on which such workers register is usually
    /// missing, and each attempt to count it then leaves an error in the broker's log.
    pub(crate) fn leave_unlisted_to_caller(&mut self) {
        self.skips_unlisted = true;
    }

    /// Returns the client's connection, connecting if necessary, so that the caller can use it between requests.
    pub fn connection(&mut self) -> Result<&mut Connection, Fault> {
        let connection = self.connection.get(&self.connector)?;
        connection.hide_latency();
        Ok(connection)
    }

    /// Closes the client's connection. The next request opens another.
    pub fn disconnect(&mut self) {
        self.connection = OptionalConnection::default();
    }

    /// Sends `request` to all workers, and expects no reply.
    pub fn notify(&mut self, request: &WorkerRequest) -> Result<(), Fault> {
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
        // After a failure the connection is discarded, because an alarm or a frozen node may have blocked it.
        sent.map(drop).inspect_err(|_| self.connection.discard())
    }

    /// Sends `request` to all workers. Returns when all have replied, or when no reply has arrived
    /// for `timeout`. [`Distance::reply_timeout`] extends that timeout to allow for network latency.
    pub fn broadcast(
        &mut self,
        request: &WorkerRequest,
        timeout: Duration,
    ) -> Result<Survey, Fault> {
        let route = self.connector.options.route.clone();
        let sent = route.within_channel_limit(|| self.send(request, Replies::All, timeout));

        // Another connection may have found the limit first, while this one was already sending requests together.
        match sent {
            Some(Ok(survey)) => Ok(survey),
            Some(Err(fault)) if fault.limit() != Some(Limit::Channels) => Err(fault),
            _ => {
                self.connection.discard();
                self.send(request, Replies::All, timeout)
            }
        }
    }

    /// Like [`Client::broadcast`], but returns with the first reply.
    pub(crate) fn ask_any(
        &mut self,
        request: &WorkerRequest,
        timeout: Duration,
    ) -> Result<Survey, Fault> {
        self.send(request, Replies::First, timeout)
    }

    /// Sends `request` to all workers, waits for the wanted `replies`, and returns them with what is known about the
    /// missing ones. `timeout` limits the wait for each further reply.
    fn send(
        &mut self,
        request: &WorkerRequest,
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

        self.forget_stale_alarm();

        // The request can reach workers unless the broker has an alarm, or the queue's name is too long to derive a
        // valid exchange name. If it cannot, the consumers are merely counted.
        let can_reach_workers =
            self.alarm.is_none() && check_name(&Auxiliary::ControlExchange.name(&queue)).is_ok();
        if can_reach_workers {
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

        Ok(self.survey_of(broadcast))
    }

    /// Forgets the broker's alarm after [`ALARM_RECHECK`], so that the next request shows whether it has ended.
    fn forget_stale_alarm(&mut self) {
        let is_stale = self
            .alarm
            .as_ref()
            .is_some_and(|(_, seen)| seen.elapsed() > ALARM_RECHECK);
        if is_stale {
            self.alarm = None;
        }
    }

    /// Summarizes a finished `broadcast`.
    fn survey_of(&self, broadcast: Broadcast<'_>) -> Survey {
        let lost_node = broadcast.lost_node();
        let silent = broadcast.missing() - lost_node.map_or(0, |node| node.consumers);
        let is_uncounted = !broadcast.headcount.has_counted_consumers();
        let saw_movement = broadcast.saw_movement();

        let mut replies: Vec<Reply> = broadcast.replies.into_values().collect();
        replies.sort_by_cached_key(|reply| (reply.status.host.clone(), reply.status.pid));
        let alarm = self.alarm.as_ref().map(|(reason, _)| reason.clone());
        Survey {
            replies,
            silent,
            lost_node,
            is_uncounted,
            saw_movement,
            alarm,
        }
    }
}
