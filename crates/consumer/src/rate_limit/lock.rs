//! A fair lock among the workers of a queue, built on a queue with a single active consumer.
//!
//! The broker activates consumers in the order in which they started, so the active consumer holds
//! the lock. It learns this by receiving a token. Tokens are only ever requeued, so a worker that
//! dies loses none, and a memory or disk alarm does not block the lock.

use crossbeam_channel::{Receiver, TryRecvError, never};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::convert::Infallible;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::{
    AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Consuming, Prefetch, Properties,
};
use wq_base::{Fault, Kind};
use wq_queue::queues::{Auxiliary, RATE_TOKENS, WorkQueue};

const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a worker that waits for the `--rate` lock checks that the lock's queue still has its tokens (the messages
/// whose delivery grants the lock). They may have been purged or have expired.
const TOKEN_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How often the holder of the `--rate` lock requeues its token (the unacknowledged message that grants the lock) and
/// receives a token again. Otherwise the broker's acknowledgement timeout would expire.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(30);

/// How many recent measurements go into the estimate of the time that handing over the lock takes.
const ROUND_TRIP_SAMPLES: usize = 9;

pub(super) struct Lock<'a> {
    connection: &'a Connection,
    channel: Channel,
    queue: String,
    round_trips: RefCell<VecDeque<Duration>>,
    fastest_join: Cell<Duration>,
}

impl<'a> Lock<'a> {
    /// Declares the queue that implements the lock. If the queue is empty, fills it with the token messages whose
    /// delivery grants the lock.
    pub(super) fn open(connection: &'a mut Connection, work: &WorkQueue) -> Result<Self, Fault> {
        let queue = Auxiliary::Rate.name(&work.name);

        // The queue is declared even if it exists, because only a declaration verifies that it is a "single active
        // consumer" queue. Without that setting, every worker would hold the lock at once.
        let channel = connection.channel()?;
        let found = channel.declare(&queue, &Auxiliary::Rate.arguments(&work.name))?;
        connection.spare = Some(channel);

        if found.ready == 0 {
            supply_tokens(connection, &queue)?;
        }

        let channel = connection.channel()?;
        Ok(Self {
            connection,
            channel,
            queue,
            round_trips: RefCell::default(),
            fastest_join: Cell::new(Duration::MAX),
        })
    }

    /// Joins the line of workers that wait for the lock.
    pub(super) fn join(&self) -> Result<Ticket<'_>, Fault> {
        let options = ConsumeOptions::new(Prefetch::from(1));
        let started = Instant::now();
        let consumer = self
            .channel
            .consume(self.connection, &self.queue, options)?;
        self.fastest_join
            .set(self.fastest_join.get().min(started.elapsed()));

        Ok(Ticket {
            lock: self,
            consumer,
            token: None,
            renewal: Instant::now(),
        })
    }

    /// Whether another worker is waiting for the lock.
    pub(super) fn is_contended(&self) -> Result<bool, Fault> {
        Ok(self.channel.inspect(&self.queue)?.consumers > 1)
    }

    /// Returns the network's round-trip time to the broker: half the duration of the fastest [`Self::join`], which
    /// takes two round trips. Unlike [`Self::round_trip`], this value is known after the first `join`, and a busy host
    /// does not inflate it.
    pub(super) fn latency(&self) -> Duration {
        self.fastest_join.get() / 2
    }

    /// Estimates how long it takes to hand the lock to the next worker, as the median of recent round trips. The mean
    /// would be too high after an outlier. The lock would then be released too early, and the workers would exceed
    /// `--rate`.
    pub(super) fn round_trip(&self) -> Duration {
        let mut samples = Vec::from(self.round_trips.borrow().clone());
        samples.sort_unstable();
        samples
            .get(samples.len().saturating_sub(1) / 2)
            .copied()
            .unwrap_or_default()
    }

    fn record_round_trip(&self, time: Duration) {
        let mut samples = self.round_trips.borrow_mut();
        samples.truncate(ROUND_TRIP_SAMPLES - 1);
        samples.push_front(time);
    }

    fn lost(&self, what: &str) -> Fault {
        Fault::new(Kind::Lost, format!("queue `{}` was {what}", self.queue))
    }
}

/// Publishes the tokens (the messages whose delivery grants the lock) to `queue`. If the broker refuses a token but the
/// queue already has some, that is no error: when several workers start together, the policy `overflow: reject-publish`
/// may refuse the surplus tokens.
fn supply_tokens(connection: &mut Connection, queue: &str) -> Result<(), Fault> {
    for _ in 0..RATE_TOKENS {
        if let Err(fault) =
            connection.publish(queue, Properties::persistent(), b"", PUBLISH_TIMEOUT)
        {
            let is_full = fault.kind == Kind::NotAccepted
                && connection.is_alive()
                && connection.channel()?.inspect(queue)?.ready > 0;
            return if is_full { Ok(()) } else { Err(fault) };
        }
    }
    Ok(())
}

/// A worker's place in the line for the lock and, once acquired, the lock itself.
pub(super) struct Ticket<'a> {
    lock: &'a Lock<'a>,
    consumer: Consuming<'a>,
    token: Option<AckToken>,
    renewal: Instant,
}

impl Ticket<'_> {
    /// Waits for the lock. Returns `false` if `stop` disconnects first.
    pub(super) fn acquire(&mut self, stop: &Receiver<Infallible>) -> Result<bool, Fault> {
        loop {
            match self.consumer.wait(stop, TOKEN_CHECK_INTERVAL) {
                ConsumerEvent::Ended(fault) => return Err(fault),
                ConsumerEvent::Cancelled => return Err(self.lock.lost("deleted or moved")),
                _ if stop.try_recv() == Err(TryRecvError::Disconnected) => return Ok(false),
                ConsumerEvent::Delivery(delivery) => {
                    self.token = Some(delivery.token);
                    self.renewal = Instant::now() + RENEWAL_INTERVAL;
                    return Ok(true);
                }
                ConsumerEvent::Timeout | ConsumerEvent::Inbox(_) => {
                    if self.lock.channel.inspect(&self.lock.queue)?.ready == 0 {
                        return Err(self.lock.lost("emptied"));
                    }
                }
            }
        }
    }

    /// Fails if the broker is known to have taken the lock away.
    pub(super) fn fail_if_lost(&mut self) -> Result<(), Fault> {
        match self.consumer.wait(&never::<Infallible>(), Duration::ZERO) {
            ConsumerEvent::Ended(fault) => Err(fault),
            ConsumerEvent::Cancelled => Err(self.lock.lost("deleted or moved")),
            _ => Ok(()),
        }
    }

    /// Returns when the lock must be renewed, by a call of [`Self::hold_until`], or else released with
    /// [`Self::release_at`].
    pub(super) fn renewal_due_at(&self) -> Instant {
        self.renewal
    }

    /// Sleeps until `deadline` without losing the lock.
    pub(super) fn hold_until(&mut self, deadline: Instant) -> Result<(), Fault> {
        while self.renewal < deadline {
            thread::sleep(self.renewal.saturating_duration_since(Instant::now()));
            self.requeue_token()?;
            self.acquire(&never())?;
        }
        thread::sleep(deadline.saturating_duration_since(Instant::now()));
        Ok(())
    }

    /// Passes the lock to the next worker in line at `deadline`.
    pub(super) fn release_at(mut self, deadline: Instant) -> Result<(), Fault> {
        // The handover is timed from `deadline`, because waking up late delays it just as the network does.
        let started = deadline.max(Instant::now());
        self.hold_until(deadline)?;
        self.consumer.cancel()?;
        self.lock.record_round_trip(started.elapsed());

        self.requeue_token()
    }

    fn requeue_token(&mut self) -> Result<(), Fault> {
        match self.token.take() {
            Some(token) => self.lock.channel.requeue(token),
            None => Ok(()),
        }
    }
}
