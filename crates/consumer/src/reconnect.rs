//! Opens the consuming connection in the background, and reopens it with backoff.

use crossbeam_channel::Receiver;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_amqp::connector::{Connecting, Connector, RetryFor};
use wq_base::{Backoff, Fault};

/// If a connection has lasted this long before it is lost, the backoff for reconnecting starts over.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// The worker reconnects for at least this long, however short `--retry-for` is.
const MIN_RETRY_TIME: Duration = Duration::from_secs(1);

pub(crate) struct Reconnector {
    connector: Connector,
    backoff: Backoff,
    /// The delay before the next attempt to connect.
    delay: Duration,
    /// The broker's address for the current or last connection, which was opened at `connected_at`.
    address: Option<String>,
    connected_at: Instant,
    /// The current period in which the worker has no consumer because it lost its connection, if any.
    outage: Option<Outage>,
}

struct Outage {
    since: Instant,
    /// Why the latest connection ended.
    cause: Fault,
}

impl Reconnector {
    pub(crate) fn new(connector: Connector) -> Self {
        Self {
            connector,
            backoff: Backoff::default(),
            delay: Duration::ZERO,
            address: None,
            connected_at: Instant::now(),
            outage: None,
        }
    }

    /// Returns the broker's address, or `None` before the first connection.
    pub(crate) fn address(&self) -> Option<&str> {
        self.address.as_deref()
    }

    /// Returns when the worker lost its connection, if no consumer has started since.
    pub(crate) fn lost_at(&self) -> Option<Instant> {
        self.outage.as_ref().map(|outage| outage.since)
    }

    /// Starts connecting on another thread. The broker node of the previous connection is tried last.
    pub(crate) fn start(&self) -> Result<Receiver<Connecting>, Fault> {
        self.connector
            .clone()
            .connect_on_thread(self.address.clone(), self.delay)
    }

    /// Returns the error to exit with if the worker has lost its connection, and has not started a new consumer within
    /// `--retry-for`. A new connection alone is not enough, because connecting can succeed while the broker node that
    /// holds the queue is down.
    pub(crate) fn fault_if_expired(&self) -> Option<Fault> {
        let outage = self.outage.as_ref()?;
        match self.connector.retry_for {
            RetryFor::AtMost(limit) if outage.since.elapsed() > limit.max(MIN_RETRY_TIME) => {
                Some(outage.cause.clone())
            }
            _ => None,
        }
    }

    /// Builds the warning for a failed connection attempt that will be repeated.
    pub(crate) fn retry_warning(&self, fault: &Fault) -> String {
        match self.connector.retry_for {
            _ if !fault.is_transient() => {
                format!("{fault}; retrying, because an earlier connection succeeded")
            }
            RetryFor::Forever => format!("{fault}; retrying until the broker answers"),
            limit @ RetryFor::AtMost(_) => format!("{fault}; retrying (--retry-for {limit})"),
        }
    }

    pub(crate) fn connected(&mut self, connection: &Connection) {
        self.address = Some(connection.address().to_owned());
        self.connected_at = Instant::now();
    }

    /// Records that a consumer has started. Returns how long the worker was disconnected, if it was.
    pub(crate) fn consuming(&mut self) -> Option<Duration> {
        self.outage.take().map(|outage| outage.since.elapsed())
    }

    pub(crate) fn disconnected(&mut self, cause: Fault) {
        if self.connected_at.elapsed() > STABLE_AFTER {
            self.backoff.reset();
            self.delay = Duration::ZERO;
        } else {
            // After a short-lived connection the delay grows, so that a broker that accepts connections and drops them
            // is not hammered.
            self.delay = self.backoff.step();
        }

        let since = self.lost_at().unwrap_or_else(Instant::now);
        self.outage = Some(Outage { since, cause });
    }
}
