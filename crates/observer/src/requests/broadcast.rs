//! One request to all workers, and the collection of their replies by direct reply-to.

use super::headcount::{Headcount, LostNode, Replied, Routing};
use super::message::{Reply, WorkerRequest};
use super::status::WorkerStatus;
use super::timeouts::{Awaited, Distance};
use crossbeam_channel::never;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};
use wq_amqp::{
    AckMode, Channel, Confirms, ConfirmsEvent, Connection, ConsumeOptions, Consuming,
    DIRECT_REPLY_TO, Prefetch, Properties, PublishEvent,
};
use wq_base::{Fault, Kind, WhenInterrupted};
use wq_queue::queues::{Auxiliary, QueueName};

/// How long to wait without a reply before the request is sent again, for workers that have only just started.
const REPEAT_INTERVAL: Duration = Duration::from_millis(200);

const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the broker to confirm a request to the workers. The time must exceed seven seconds: if a
/// worker's queue is on a frozen or switched-off cluster node, RabbitMQ 4.3 first tries that long to reach the node
/// (`net_setuptime`) before it routes the first request of a channel.
pub(super) const CONFIRM_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for the broker to confirm a request to the workers if speed matters more than reaching them all, as
/// in `worker status`. It is not used once a cluster node is known not to respond; the reply timeout is used then.
const HURRIED_CONFIRM_TIMEOUT: Duration = Duration::from_secs(3);

/// The maximum number of replies that are kept for one request. Any further worker counts as not having replied.
const MAX_REPLIES: usize = 10_000;

/// The maximum time for collecting the replies to one request. Without it, the wait would never end
/// while new workers keep arriving, as when a supervisor restarts them after `worker stop`.
const MAX_DURATION: Duration = Duration::from_secs(30);

/// The maximum number of times that all workers are asked to reply to one request. They are asked anew whenever a
/// worker leaves, so without a limit, workers that keep leaving would prolong the request without end.
const MAX_ROUNDS: u32 = 5;

/// Whether a request to the workers waits for all their replies, or only for the first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Replies {
    All,
    /// Wait only for the first reply. This is for requests that not every worker replies to.
    First,
}

/// Which replies a request to all workers waits for, and for how long.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub replies: Replies,
    /// How long to wait for the next reply if the worker is near the broker. Time for the network latency is added.
    pub timeout: Duration,
    pub distance: Distance,
    pub is_hurried: bool,
}

pub(super) enum BroadcastOutcome {
    Finished,
    Alarm(String),
}

/// Why the wait after one copy of the request has ended.
enum WaitEnd {
    /// No further reply is needed.
    Complete,
    /// The broker blocks publishers, for this reason.
    Alarm(String),
    /// The confirm or a reply is still missing.
    TimedOut,
}

/// One attempt (round) to get a reply from every worker, with the workers that have replied in it. When a worker
/// leaves, a new round starts from zero, because the number of replies so far can no longer be compared with the
/// broker's count of workers ([`Headcount`]).
struct Round {
    number: u32,
    /// The correlation ID of this round's requests. A worker replies once per ID, however often the
    /// request is repeated.
    id: String,
    worker_ids: BTreeSet<String>,
    replied: Replied,
}

impl Round {
    fn new(number: u32) -> Self {
        Self {
            number,
            id: uuid::Uuid::now_v7().to_string(),
            worker_ids: BTreeSet::new(),
            replied: Replied::default(),
        }
    }
}

/// One request to all workers of a queue, and their replies so far.
pub(super) struct Broadcast<'a> {
    queue: &'a QueueName,
    round: Round,
    body: Vec<u8>,
    is_refresh: bool,
    timing: Timing,
    started: Instant,
    was_confirmed: bool,
    /// The time from which the reply timeout is measured. It is reset by each new reply, and by the broker's first
    /// confirm of the request.
    last_reply: Instant,
    interrupt: &'a WhenInterrupted,
    pub headcount: Headcount,
    /// The first reply of each worker, by worker ID.
    pub replies: BTreeMap<String, Reply>,
}

impl<'a> Broadcast<'a> {
    pub(super) fn new(
        queue: &'a QueueName,
        request: &WorkerRequest,
        timing: Timing,
        headcount: Headcount,
        interrupt: &'a WhenInterrupted,
    ) -> Self {
        Self {
            queue,
            round: Round::new(1),
            body: request.encode(),
            is_refresh: matches!(request, WorkerRequest::Refresh { .. }),
            timing,
            started: Instant::now(),
            was_confirmed: false,
            last_reply: Instant::now(),
            interrupt,
            headcount,
            replies: BTreeMap::new(),
        }
    }

    pub(super) fn run(&mut self, connection: &mut Connection) -> Result<BroadcastOutcome, Fault> {
        loop {
            match self.run_on_new_channel(connection) {
                // 404 means that no worker has declared the exchange for requests yet, so nobody has received this one.
                Err(fault) if fault.reply().is_some_and(|reply| reply.code == 404) => {}
                result => return result,
            }

            self.headcount.set_routing(Routing::Nowhere);
            if self.missing() == 0 || self.has_timed_out() {
                return Ok(BroadcastOutcome::Finished);
            }
            let _ = self.interrupt.recv_timeout(REPEAT_INTERVAL);
        }
    }

    fn run_on_new_channel(
        &mut self,
        connection: &mut Connection,
    ) -> Result<BroadcastOutcome, Fault> {
        let channel = OnceCell::new();
        let mut options = ConsumeOptions::new(Prefetch::Unlimited);
        options.ack_mode = AckMode::Automatic;

        let (counted, consumer) = connection.overlap(
            |connection| self.headcount.update(connection, self.queue),
            |connection| {
                let opened = connection.channel()?;
                channel
                    .get_or_init(|| opened)
                    .consume(connection, DIRECT_REPLY_TO, options)
            },
        );
        let consumer = counted.and(consumer)?;

        let outcome = self.ask(connection, &consumer);
        consumer.abandon();
        outcome
    }

    /// Repeats the request until all workers have replied to `consumer`, or the timeout expires.
    fn ask(
        &mut self,
        connection: &Connection,
        consumer: &Consuming<'_>,
    ) -> Result<BroadcastOutcome, Fault> {
        let channel = consumer.channel();
        let mut confirms = channel.confirms(connection)?;
        confirms.receive_replies_from(consumer);

        loop {
            self.publish(channel)?;
            let confirm_timeout = self.confirm_timeout(connection);
            match self.await_confirm_and_replies(&mut confirms, confirm_timeout)? {
                WaitEnd::Complete => return Ok(BroadcastOutcome::Finished),
                WaitEnd::Alarm(reason) => {
                    self.headcount.set_routing(Routing::Nowhere);
                    // Drop the connection, because during an alarm it can neither cancel its
                    // consumer nor close its channel.
                    connection.abort();
                    return Ok(BroadcastOutcome::Alarm(reason));
                }
                // Workers may have exited, so count them again before repeating.
                WaitEnd::TimedOut => self.recount_workers(connection)?,
            }

            if self.is_complete() || self.has_timed_out() {
                if self.headcount.routing() == Routing::Unconfirmed {
                    // The confirm is missing, probably because a cluster node is frozen. Drop the
                    // connection, since closing the channel would wait for that node too.
                    connection.abort();
                }
                return Ok(BroadcastOutcome::Finished);
            }
        }
    }

    fn confirm_timeout(&self, connection: &Connection) -> Duration {
        match self.headcount.routing() {
            // The broker has already rejected (nacked) this request once. It delivers a repeat to the reachable workers
            // at once, and only its next nack is slow to arrive, so wait only briefly.
            Routing::Nacked => self.repeat_interval(),
            _ if !self.timing.is_hurried => CONFIRM_TIMEOUT,
            _ if connection.has_stalls() => self.timeout(),
            _ => HURRIED_CONFIRM_TIMEOUT,
        }
    }

    /// Asks the broker again how many workers should reply, since some may have exited or stopped consuming.
    ///
    /// If the broker's counts have fallen, all workers must reply again. Otherwise the reply of a worker that has since
    /// exited, even a reply still in transit, would make up for a worker that has not replied. Repeating is safe
    /// because every request is idempotent.
    fn recount_workers(&mut self, connection: &Connection) -> Result<(), Fault> {
        if self.round.number == MAX_ROUNDS {
            return Ok(());
        }

        let missing_before = self.missing();
        self.headcount.update(connection, self.queue)?;
        if self.missing() < missing_before {
            self.round = Round::new(self.round.number + 1);
            self.last_reply = Instant::now();
        }
        Ok(())
    }

    fn publish(&self, channel: &Channel) -> Result<(), Fault> {
        let properties = Properties::default()
            .with_correlation_id(self.round.id.clone())
            .with_reply_to(DIRECT_REPLY_TO.to_owned());
        let exchange = Auxiliary::ControlExchange.name(self.queue);
        channel
            .burst(PUBLISH_TIMEOUT)
            .publish_through(&exchange, "", properties, &self.body)
    }

    /// Receives the broker's confirm of the request and the workers' replies.
    fn await_confirm_and_replies(
        &mut self,
        confirms: &mut Confirms<'_>,
        confirm_timeout: Duration,
    ) -> Result<WaitEnd, Fault> {
        // The request has just been published and is not confirmed yet. A nack of an earlier copy stays on record.
        if self.headcount.routing() != Routing::Nacked {
            self.headcount.set_routing(Routing::Unconfirmed);
        }

        let mut deadline = Instant::now() + confirm_timeout;
        while !self.is_complete() {
            match confirms.wait(&never::<()>(), self.interrupt, deadline) {
                ConfirmsEvent::Reply(delivery) => {
                    let Some(reply) = Reply::decode(&delivery.body) else {
                        continue;
                    };
                    let has_enough_replies = self.on_reply(reply, &delivery.properties).is_break();
                    if has_enough_replies {
                        break;
                    }
                    deadline = self.deadline_after_reply(deadline);
                }
                ConfirmsEvent::Event(PublishEvent::Settled { confirm, .. }) => {
                    self.restart_timeout_at_first_confirm();
                    self.headcount.on_confirm(confirm);
                    deadline = Instant::now() + self.repeat_interval();
                }
                ConfirmsEvent::Event(PublishEvent::Blocked(reason)) => {
                    return Ok(WaitEnd::Alarm(reason));
                }
                // The broker has returned the request as unroutable, so no worker is listening.
                ConfirmsEvent::Event(PublishEvent::Returned { .. }) => {
                    self.headcount.set_routing(Routing::Nowhere);
                }
                ConfirmsEvent::Event(_) | ConfirmsEvent::Inbox(_) => {}
                ConfirmsEvent::Timeout => return Ok(WaitEnd::TimedOut),
                ConfirmsEvent::Interrupted => return Err(Fault::interrupted()),
                ConfirmsEvent::Closed | ConfirmsEvent::ConsumerCancelled => {
                    let lost = || Fault::new(Kind::Lost, "the connection to the broker was lost");
                    return Err(confirms.take_cause().unwrap_or_else(lost));
                }
            }
        }
        Ok(WaitEnd::Complete)
    }

    /// Stores `reply`, which has arrived with `properties`. Breaks if no further reply is wanted.
    fn on_reply(&mut self, reply: Reply, properties: &Properties) -> ControlFlow<()> {
        // A reply to an earlier round is kept, but does not count towards completing this round.
        let is_for_this_round = properties.correlation_id() == Some(&self.round.id);
        if is_for_this_round {
            self.count_reply(&reply.status);
        }
        self.store_reply(reply)
    }

    /// Returns when the next reply is due. A missing confirm keeps the `current` deadline, unless the request is
    /// hurried.
    fn deadline_after_reply(&self, current: Instant) -> Instant {
        let awaits_confirm = self.headcount.routing() == Routing::Unconfirmed;
        if awaits_confirm && !self.timing.is_hurried {
            current
        } else {
            self.last_reply + self.repeat_interval()
        }
    }

    /// The broker may have routed the request late, so the reply timeout starts anew at the first confirm.
    fn restart_timeout_at_first_confirm(&mut self) {
        if !self.was_confirmed {
            self.was_confirmed = true;
            self.last_reply = Instant::now();
        }
    }

    fn count_reply(&mut self, worker: &WorkerStatus) {
        if self.round.worker_ids.insert(worker.id.clone()) {
            self.last_reply = Instant::now();
            self.round.replied.workers += 1;
            self.round.replied.consumers += worker.consumers;
        }
    }

    /// Stores `reply` if it is the first of its worker. Returns `Break` if no further replies are wanted.
    fn store_reply(&mut self, reply: Reply) -> ControlFlow<()> {
        if self.replies.len() >= MAX_REPLIES {
            return ControlFlow::Break(());
        }
        if self.replies.contains_key(&reply.status.id) {
            return ControlFlow::Continue(());
        }

        self.last_reply = Instant::now();
        self.replies.insert(reply.status.id.clone(), reply);
        match self.timing.replies {
            Replies::All => ControlFlow::Continue(()),
            Replies::First => ControlFlow::Break(()),
        }
    }

    pub(super) fn lost_node(&self) -> Option<LostNode> {
        self.headcount.lost_node(self.round.replied)
    }

    pub(super) fn saw_movement(&self) -> bool {
        self.round.number > 1 || self.headcount.saw_ready_tasks
    }

    pub(super) fn missing(&self) -> u64 {
        self.headcount.missing(self.round.replied)
    }

    fn is_complete(&self) -> bool {
        self.headcount.routing() != Routing::Unconfirmed
            && self.headcount.is_complete(self.round.replied)
    }

    /// Returns how long to wait before repeating the request. The interval grows with the network
    /// latency to the broker, because a distant worker may have to connect before it replies.
    fn repeat_interval(&self) -> Duration {
        let Distance {
            round_trip,
            connect_time,
        } = self.timing.distance;
        REPEAT_INTERVAL + (connect_time + 2 * round_trip).min(8 * round_trip)
    }

    fn timeout(&self) -> Duration {
        let Timing {
            replies,
            timeout,
            distance,
            ..
        } = self.timing;
        let awaited = match (replies, self.headcount.awaited(self.round.replied)) {
            (Replies::All, Awaited::Worker) if self.is_refresh => Awaited::Reader,
            (Replies::All, awaited) => awaited,
            (Replies::First, _) => Awaited::Consumer,
        };
        distance.reply_timeout(timeout, awaited)
    }

    fn has_timed_out(&self) -> bool {
        self.last_reply.elapsed() >= self.timeout() || self.started.elapsed() >= MAX_DURATION
    }
}
