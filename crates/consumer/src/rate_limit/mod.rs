//! `--rate`: spaces out the starts of all workers of a queue.
//!
//! A worker may start tasks only while it holds the queue's `lock`, and keeps the lock for one interval after each
//! start. This needs no leader and no shared clock, and idle time allows no burst of starts later. A thread with
//! its own connection takes the turns and sends permits to the event loop.

mod lock;

use crate::core::Input;
use crate::inbox::{Incoming, Outbox};
use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded, unbounded};
use lock::{Lock, Ticket};
use std::convert::Infallible;
use std::thread;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_amqp::connector::Connector;
use wq_base::{Backoff, Fault, Kind, spawn};
use wq_queue::queues::WorkQueue;

/// How long a worker with more tasks to start keeps the `--rate` lock, in round trips to the broker. Handing the lock
/// over takes one round trip, so handovers cost only a small share of the time even if the broker is far away.
const TURN_ROUND_TRIPS: u32 = 80;

/// The lower and upper bound on how long a worker keeps the `--rate` lock (the right to start tasks) in one turn. The
/// upper bound ensures that a worker that has lost contact with the broker stops starting tasks before the broker,
/// after two missed heartbeats, gives the lock to another worker.
const MIN_TURN: Duration = Duration::from_millis(100);
const MAX_TURN: Duration = Duration::from_secs(5);

/// The lower and upper bound on how long a permit to start a task under `--rate` is valid (otherwise a hundredth of the
/// interval between starts). Permits expire because a late start could come too close to the next worker's start. They
/// must not expire too soon, because each expired permit wastes a whole interval.
const MIN_PERMIT_LIFETIME: Duration = Duration::from_millis(100);
const MAX_PERMIT_LIFETIME: Duration = Duration::from_secs(1);

/// The longest heartbeat interval of the connection that holds the `--rate` lock. It is short because a frozen worker
/// keeps the lock until the broker has missed two heartbeats.
const MAX_HEARTBEAT: Duration = Duration::from_secs(3);

/// How often the broker may refuse to set up the `--rate` lock because of one of its limits, before the worker gives
/// up. Room may become free, because workers give up their optional connections and queues when they learn of a limit.
const MAX_LIMIT_REFUSALS: usize = 10;

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The event loop's handle to the thread that grants permits to start tasks under `--rate`.
pub(crate) struct RateLimiter {
    interval: Duration,
    /// The error that keeps the rate limiter's thread from granting permits; `None` while it works.
    pub outage: Option<Fault>,
    requests: Sender<()>,
    /// Dropping this sender stops the rate limiter's thread.
    _stop: Sender<Infallible>,
    /// A channel that disconnects when the rate limiter's thread has exited.
    exited: Receiver<Infallible>,
}

impl RateLimiter {
    /// Starts the thread that grants permits under `--rate`. The thread sends [`Input::Failed`] if it cannot set up the
    /// lock that the workers share.
    pub(crate) fn start(
        interval: Duration,
        queue: &WorkQueue,
        connector: &Connector,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        let mut connector = connector.without_retries();
        // This connection uses heartbeats even through an SSH tunnel. A host that stops responding must lose the
        // `--rate` lock, or no other worker could start a task.
        connector.options.is_supervised = false;
        connector.options.heartbeat = connector.options.heartbeat.min(MAX_HEARTBEAT);

        let (request_sender, requests) = unbounded();
        let (stop_sender, stop) = bounded(0);
        let (alive, exited) = bounded(0);
        let mut pacer = Pacer {
            interval,
            queue: queue.clone(),
            requests,
            stop,
            outbox,
            has_request: false,
            next_start: Instant::now(),
            has_warned: false,
            has_set_up_lock: false,
        };
        spawn("rate limit", move || {
            pacer.run(&connector);
            // This disconnects `exited`, which shows that the thread has ended.
            drop(alive);
        })?;

        Ok(Self {
            interval,
            outage: None,
            requests: request_sender,
            _stop: stop_sender,
            exited,
        })
    }

    /// Requests permission to start one task. The reply is an [`Input::Permit`].
    pub(crate) fn request(&self) {
        // A failure to send is ignored, because the thread exits early only after it has reported its own error.
        let _ = self.requests.send(());
    }

    pub(crate) fn max_time_to_close(&self) -> Duration {
        self.interval + CLOSE_TIMEOUT
    }

    /// Stops the rate limiter's thread. The returned channel disconnects when the interval after the last start is
    /// over.
    pub(crate) fn close(self) -> Receiver<Infallible> {
        self.exited
    }
}

/// Whether the worker had to wait for the `--rate` lock, which suggests that other workers want the lock next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contention {
    Alone,
    Shared,
}

/// One period for which the worker holds the `--rate` lock.
struct Turn {
    contention: Contention,
    /// How long the turn lasts at first, and how long each extension lasts.
    length: Duration,
    end: Instant,
}

/// The state of the thread that grants permits to start tasks under `--rate`.
struct Pacer {
    interval: Duration,
    queue: WorkQueue,
    requests: Receiver<()>,
    stop: Receiver<Infallible>,
    outbox: Outbox,
    /// Whether the event loop has requested a permit to start a task, and has not received it yet.
    has_request: bool,
    /// The earliest time for the next start: one `--rate` interval after this worker's last permit.
    next_start: Instant,
    /// Whether the user has been warned about the current failure of the rate limiter.
    has_warned: bool,
    /// Whether the `--rate` lock has been set up successfully at least once.
    has_set_up_lock: bool,
}

impl Pacer {
    /// Grants permits to start tasks until the worker stops, reconnecting after each failure.
    fn run(&mut self, connector: &Connector) {
        let mut backoff = Backoff::default();
        let mut limit_refusals = 0;
        while self.stop.try_recv() == Err(TryRecvError::Empty) {
            // `serve` grants the permits, and returns `Ok` only when the worker stops.
            let served = connector.connect_with(None, |connection| self.serve(connection), |_| {});
            let Err(fault) = served else {
                return;
            };

            if fault.is_limit() {
                self.outbox.send(Incoming::LimitReached(fault.clone()));
                limit_refusals += 1;
            }
            if fault.kind == Kind::Interrupted {
                return;
            }

            if self.should_give_up(&fault, limit_refusals) {
                let text = format!("cannot set up --rate: {fault}");
                self.outbox
                    .input(Input::Failed(Fault::new(fault.kind, text)));
                return;
            }

            self.report_outage(fault);
            let _ = self.stop.recv_timeout(backoff.step());
        }
    }

    /// Whether to stop reconnecting after `fault`. The broker's limits have caused `limit_refusals` faults so far.
    fn should_give_up(&self, fault: &Fault, limit_refusals: usize) -> bool {
        // Once the lock has worked, retry after any failure.
        if self.has_set_up_lock {
            return false;
        }

        if fault.is_limit() {
            limit_refusals >= MAX_LIMIT_REFUSALS
        } else {
            !fault.is_transient()
        }
    }

    /// Tells the event loop that `fault` keeps permits from being granted. Warns the user once per outage.
    fn report_outage(&mut self, fault: Fault) {
        if !self.has_warned {
            self.has_warned = true;
            self.outbox.warn(format!(
                "no task starts while --rate is unavailable: {fault}; retrying"
            ));
        }
        self.outbox.send(Incoming::RateOutage(Some(fault)));
    }

    fn serve(&mut self, mut connection: Connection) -> Result<(), Fault> {
        let served = self.take_turns(&mut connection);
        served.map_err(|fault| connection.diagnose(fault))?;
        // An error in closing is ignored: a clean close only keeps a warning out of the broker's log.
        let _ = connection.close();
        Ok(())
    }

    /// Repeatedly acquires the `--rate` lock, grants the requested permits and passes the lock on, until the worker
    /// stops.
    fn take_turns(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let lock = Lock::open(connection, &self.queue)?;
        self.outbox.send(Incoming::RateOutage(None));

        // A ticket is a place in the line for the lock. The end of one turn may already take the ticket for the next
        // turn.
        let mut next_ticket = None;
        while self.await_request_or_stop() {
            let mut ticket = match next_ticket.take() {
                Some(ticket) => ticket,
                None => lock.join()?,
            };
            self.has_set_up_lock = true;

            let Some(contention) = self.acquire(&lock, &mut ticket)? else {
                break;
            };
            // Any outage is over, so the next one deserves a new warning.
            self.has_warned = false;

            self.grant_turn(&lock, &mut ticket, contention)?;

            let round_trip = lock.round_trip();
            if self.should_rejoin_early(&ticket, round_trip) {
                next_ticket = Some(lock.join()?);
            }

            // The lock is released one round trip early, so that the release reaches the broker just as the interval
            // ends.
            ticket.release_at(self.before_next_start(round_trip))?;
        }
        Ok(())
    }

    /// Waits until a request for a permit is pending. Returns `false` if the worker stops first.
    fn await_request_or_stop(&mut self) -> bool {
        if !self.has_request {
            self.has_request = self.requests.recv().is_ok();
        }
        self.has_request
    }

    /// Waits for the `--rate` lock, and returns whether other workers compete for it. Returns `None` if the worker
    /// stops first.
    fn acquire(&self, lock: &Lock, ticket: &mut Ticket) -> Result<Option<Contention>, Fault> {
        let asked_at = Instant::now();
        let is_acquired = ticket.acquire(&self.stop)?;
        if !is_acquired {
            return Ok(None);
        }

        // A lock that is granted almost at once was not held by another worker.
        if asked_at.elapsed() < lock.latency() / 2 {
            Ok(Some(Contention::Alone))
        } else {
            Ok(Some(Contention::Shared))
        }
    }

    /// Waits for the event loop to request another permit. Returns whether it has done so early enough to join the line
    /// again before the lock is released. The two round trips of joining then overlap with the rest of the interval.
    fn should_rejoin_early(&mut self, ticket: &Ticket, round_trip: Duration) -> bool {
        let request_deadline = self.before_next_start(4 * round_trip);
        let is_requested = self.wait_for_request(request_deadline, ticket);

        let join_deadline = self.before_next_start(3 * round_trip);
        is_requested && Instant::now() < join_deadline
    }

    /// Grants evenly spaced permits to start tasks while this worker holds the `--rate` lock. Returns when the event
    /// loop does not request the next permit in time, or when the worker has had the lock long enough.
    fn grant_turn(
        &mut self,
        lock: &Lock,
        ticket: &mut Ticket,
        contention: Contention,
    ) -> Result<(), Fault> {
        // Wait for the interval after this worker's own last start, which may not be over after a reconnect.
        ticket.hold_until(self.next_start)?;
        self.next_start = Instant::now();

        let length = (lock.latency() * TURN_ROUND_TRIPS).clamp(MIN_TURN, MAX_TURN);
        let mut turn = Turn {
            contention,
            length,
            end: self.next_start + length,
        };

        loop {
            ticket.fail_if_lost()?;
            let now = Instant::now();
            self.grant_permit(now);

            self.extend_if_used_up(&mut turn, lock, ticket, now)?;
            if self.next_start >= turn.end {
                return Ok(());
            }

            let deadline = self.request_deadline(&turn, lock, now);
            let is_requested = self.wait_for_request(deadline, ticket);
            if !is_requested {
                return Ok(());
            }
            thread::sleep(self.next_start.saturating_duration_since(Instant::now()));
        }
    }

    /// Sends the requested permit to the event loop, and plans the next start.
    fn grant_permit(&mut self, now: Instant) {
        let lifetime = (self.interval / 100).clamp(MIN_PERMIT_LIFETIME, MAX_PERMIT_LIFETIME);
        self.outbox.input(Input::Permit {
            expires: now + lifetime,
        });
        self.has_request = false;

        // Count from this start's planned time, not its actual time, to make up for small timer delays.
        let on_schedule = self.next_start + self.interval;
        // Making up for a large delay would cause a burst of starts.
        let earliest = now + self.interval / 2;
        self.next_start = on_schedule.max(earliest);
    }

    /// Extends a `turn` that ends before the next start, unless other workers compete for the lock. Releasing the lock
    /// and joining the line again would cost two more round trips.
    fn extend_if_used_up(
        &self,
        turn: &mut Turn,
        lock: &Lock,
        ticket: &Ticket,
        now: Instant,
    ) -> Result<(), Fault> {
        if self.next_start < turn.end {
            return Ok(());
        }

        let extended_end = now + turn.length;
        let may_extend = turn.contention == Contention::Alone
            && self.interval < turn.length
            && extended_end < ticket.renewal_due_at();
        if may_extend && !lock.is_contended()? {
            turn.end = extended_end;
        }
        Ok(())
    }

    /// Returns the time by which the event loop must request the next permit for `turn` to continue.
    fn request_deadline(&self, turn: &Turn, lock: &Lock, now: Instant) -> Instant {
        let deadline = match turn.contention {
            Contention::Alone => self.next_start + 3 * lock.latency(),
            Contention::Shared => {
                let handover = self.before_next_start(lock.round_trip());
                // The event loop always gets a moment for its request, even if the handover is due now.
                handover.max(now + lock.latency() / 4)
            }
        };
        deadline.min(turn.end)
    }

    /// Waits for the event loop to request a permit, until `deadline` or until the lock needs renewal. Returns whether
    /// there is a request.
    fn wait_for_request(&mut self, deadline: Instant, ticket: &Ticket) -> bool {
        if !self.has_request {
            self.has_request = self
                .requests
                .recv_deadline(deadline.min(ticket.renewal_due_at()))
                .is_ok();
        }
        self.has_request
    }

    fn before_next_start(&self, margin: Duration) -> Instant {
        self.next_start
            .checked_sub(margin)
            .unwrap_or(self.next_start)
    }
}
