//! `--rate`: spaces out the starts of all workers of a queue.
//!
//! A worker may start tasks only while it holds the queue's `lock`, and keeps the lock for one interval after each
//! start. This needs no leader and no shared clock, and idle time allows no burst of starts later. A thread with
//! its own connection takes the turns and sends permits to the event loop.

mod lock;

use super::core::Input;
use super::inbox::{Incoming, Outbox};
use crossbeam_channel::{Receiver, Sender, TryRecvError, bounded, unbounded};
use lock::{Lock, Ticket};
use std::convert::Infallible;
use std::thread;
use std::time::{Duration, Instant};
use work_queue::amqp::Connection;
use work_queue::amqp::connector::Connector;
use work_queue::base::{Backoff, Fault, Kind, spawn};
use work_queue::queues::WorkQueue;

/// A worker with more tasks keeps the lock for this many round trips. A handover takes one round trip, and so costs
/// little of the rate even if the broker is far away.
const TURN_ROUND_TRIPS: u32 = 80;

/// The bounds on the length of such a turn. A worker that is cut off must end its turn before the
/// broker has missed two heartbeats and passes the lock on.
const MIN_TURN: Duration = Duration::from_millis(100);
const MAX_TURN: Duration = Duration::from_secs(5);

/// The bounds on the lifetime of a permit, which is otherwise a hundredth of the interval. A permit that the event
/// loop handles too late is void, because the start could come too close to the next worker's start. A void permit
/// costs a whole interval.
const MIN_PERMIT_LIFETIME: Duration = Duration::from_millis(100);
const MAX_PERMIT_LIFETIME: Duration = Duration::from_secs(1);

/// The longest heartbeat interval of the lock's connection. It is short because a frozen worker keeps the lock
/// until the broker has missed two heartbeats.
const MAX_HEARTBEAT: Duration = Duration::from_secs(3);

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The event loop's handle to the thread.
pub struct RateLimiter {
    interval: Duration,
    /// Why no turn can be taken, as last reported by the thread.
    pub outage: Option<Fault>,
    requests: Sender<()>,
    /// Dropping this sender stops the thread.
    _stop: Sender<Infallible>,
    /// Disconnects when the thread has exited.
    exited: Receiver<Infallible>,
}

impl RateLimiter {
    /// Starts the thread. It sends [`Input::Failed`] if the lock cannot be set up.
    pub fn start(
        interval: Duration,
        queue: &WorkQueue,
        connector: &Connector,
        outbox: Outbox,
    ) -> Result<Self, Fault> {
        let mut connector = connector.without_retries();
        // A silent host must lose its turn, or no worker could start a task.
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
            has_worked: false,
        };
        spawn("rate limit", move || {
            pacer.run(&connector);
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

    /// Requests one [`Input::Permit`].
    pub fn request(&self) {
        // The thread exits early only after it has reported a failure.
        let _ = self.requests.send(());
    }

    pub fn max_time_to_close(&self) -> Duration {
        self.interval + CLOSE_TIMEOUT
    }

    /// Stops the thread. The returned channel disconnects when the current interval is over.
    pub fn close(self) -> Receiver<Infallible> {
        self.exited
    }
}

/// Whether the worker had to wait for its turn, which suggests that other workers want the next turn.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Contention {
    Alone,
    Shared,
}

/// The state of the thread.
struct Pacer {
    interval: Duration,
    queue: WorkQueue,
    requests: Receiver<()>,
    stop: Receiver<Infallible>,
    outbox: Outbox,
    /// A request was received and has no permit yet.
    has_request: bool,
    /// The end of the interval after this worker's last permit.
    next_start: Instant,
    /// The current interruption has been reported.
    has_warned: bool,
    /// The lock was set up at least once.
    has_worked: bool,
}

impl Pacer {
    /// Grants permits until the worker stops, reconnecting after each failure.
    fn run(&mut self, connector: &Connector) {
        let mut backoff = Backoff::default();
        let mut limit_retries = 10;
        while self.stop.try_recv() == Err(TryRecvError::Empty) {
            let Err(fault) =
                connector.connect_with(None, |connection| self.serve(connection), |_| {})
            else {
                return;
            };
            // Optional features give up their connections and queues when they learn of a limit.
            let may_pass = if fault.is_limit() {
                self.outbox.send(Incoming::LimitReached(fault.clone()));
                limit_retries -= 1;
                limit_retries > 0
            } else {
                fault.is_transient()
            };
            if fault.kind == Kind::Interrupted {
                return;
            }
            if !may_pass && !self.has_worked {
                let text = format!("cannot set up --rate: {fault}");
                self.outbox
                    .input(Input::Failed(Fault::new(fault.kind, text)));
                return;
            }
            if !std::mem::replace(&mut self.has_warned, true) {
                self.outbox.warn(format!(
                    "no task starts while --rate is unavailable: {fault}; retrying"
                ));
            }
            self.outbox.send(Incoming::RateOutage(Some(fault)));
            let _ = self.stop.recv_timeout(backoff.step());
        }
    }

    fn serve(&mut self, mut connection: Connection) -> Result<(), Fault> {
        let served = self.take_turns(&mut connection);
        served.map_err(|fault| connection.diagnose(fault))?;
        // A clean close only keeps a warning out of the broker's log.
        let _ = connection.close();
        Ok(())
    }

    /// Grants requests until the worker stops.
    fn take_turns(&mut self, connection: &mut Connection) -> Result<(), Fault> {
        let lock = Lock::open(connection, &self.queue)?;
        self.outbox.send(Incoming::RateOutage(None));
        let mut next_ticket = None;
        while self.has_request || self.requests.recv().is_ok() {
            self.has_request = true;
            let mut ticket = match next_ticket.take() {
                Some(ticket) => ticket,
                None => lock.join()?,
            };
            self.has_worked = true;
            let asked_at = Instant::now();
            if !ticket.acquire(&self.stop)? {
                break;
            }
            self.has_warned = false;
            let contention = if asked_at.elapsed() < lock.latency() / 2 {
                Contention::Alone
            } else {
                Contention::Shared
            };
            self.grant_turn(&lock, &mut ticket, contention)?;
            // The request that ends this turn must reach the broker as the interval ends.
            let round_trip = lock.round_trip();
            if self.wait_for_request(self.before_next_start(4 * round_trip), &ticket)
                && Instant::now() < self.before_next_start(3 * round_trip)
            {
                // Joining takes two round trips. Joining now lets them overlap with the rest of the interval.
                next_ticket = Some(lock.join()?);
            }
            ticket.release_at(self.before_next_start(round_trip))?;
        }
        Ok(())
    }

    /// Grants evenly spaced permits for as long as requests come in time and the turn lasts.
    fn grant_turn(
        &mut self,
        lock: &Lock,
        ticket: &mut Ticket,
        contention: Contention,
    ) -> Result<(), Fault> {
        // After a reconnect, this worker's own last interval may not be over.
        ticket.hold_until(self.next_start)?;
        self.next_start = Instant::now();
        let latency = lock.latency();
        let turn = (latency * TURN_ROUND_TRIPS).clamp(MIN_TURN, MAX_TURN);
        let lifetime = (self.interval / 100).clamp(MIN_PERMIT_LIFETIME, MAX_PERMIT_LIFETIME);
        let mut turn_end = self.next_start + turn;
        loop {
            ticket.verify()?;
            let now = Instant::now();
            self.outbox.input(Input::Permit {
                expires: now + lifetime,
            });
            self.has_request = false;
            // Small delays of the timer are made up for. Making up for larger delays would cause a burst.
            self.next_start = (self.next_start + self.interval).max(now + self.interval / 2);
            // Joining the line again would cost a lone worker two more round trips.
            let may_extend = contention == Contention::Alone
                && self.interval < turn
                && now + turn < ticket.renewal();
            if self.next_start >= turn_end && may_extend && !lock.is_contended()? {
                turn_end = now + turn;
            }
            let last_request = match contention {
                Contention::Alone => self.next_start + 3 * latency,
                // The event loop needs a moment for its request, even if the handover is due now.
                Contention::Shared => self
                    .before_next_start(lock.round_trip())
                    .max(now + latency / 4),
            };
            if self.next_start >= turn_end
                || !self.wait_for_request(last_request.min(turn_end), ticket)
            {
                return Ok(());
            }
            thread::sleep(self.next_start.saturating_duration_since(Instant::now()));
        }
    }

    /// Returns whether a request has arrived by `deadline`, or by the time the lock needs renewal.
    fn wait_for_request(&mut self, deadline: Instant, ticket: &Ticket) -> bool {
        if !self.has_request {
            self.has_request = self
                .requests
                .recv_deadline(deadline.min(ticket.renewal()))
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
