//! Connects to a broker, with failover between its nodes and exponential backoff.

use crate::{Connection, OpenOptions, connect_errors};
use crossbeam_channel::{Receiver, RecvTimeoutError, unbounded};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use wq_base::{Backoff, Endpoint, Fault, Kind, Password, duration, jittered, lock, spawn};

/// How long to keep trying while the broker cannot be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryFor {
    /// Retry without a time limit.
    Forever,
    /// Retry for at most this duration.
    AtMost(Duration),
}

impl FromStr for RetryFor {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text == "forever" {
            return Ok(Self::Forever);
        }

        let limit = duration(text).map_err(|error| format!("{error}; or `forever`"))?;
        Ok(Self::AtMost(limit))
    }
}

impl fmt::Display for RetryFor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Forever => f.write_str("forever"),
            Self::AtMost(limit) => humantime::format_duration(*limit).fmt(f),
        }
    }
}

/// The nodes of a broker and the policy for connecting to them.
#[derive(Clone, Debug)]
pub struct Connector {
    /// The nodes of one broker. Never empty.
    pub endpoints: Vec<Endpoint>,
    /// The settings for each attempt to connect.
    pub options: OpenOptions,
    /// How long to keep retrying while the broker cannot be reached.
    pub retry_for: RetryFor,
    /// The password file, which is reread for each connection because the password may be rotated.
    pub password_file: Option<PathBuf>,
    /// Whether any login has succeeded yet.
    pub has_connected: Arc<AtomicBool>,
    /// The address of the cluster node that responded most recently, which all clones of the connector try first.
    /// Without this preference, each new connection could first wait for a frozen node until `--connect-timeout`
    /// expires.
    pub preferred_node: Arc<Mutex<Option<String>>>,
}

/// A progress event from [`Connector::connect_on_thread`].
#[allow(clippy::large_enum_variant, reason = "one of them exists at a time")]
pub enum Connecting {
    /// An attempt to connect failed and will be retried.
    Retrying(Fault),
    /// The connection is open.
    Done(Connection),
    /// Connecting failed permanently.
    Failed(Fault),
}

/// How long to retry a refused login if an earlier login succeeded. The period outlasts the usual temporary causes:
/// Kubernetes takes up to two minutes to update a rotated password file, and a directory service (such as LDAP)
/// restarts in less time.
const LOGIN_RETRY_PERIOD: Duration = Duration::from_mins(5);

/// The shortest wait before a refused login is retried. More frequent attempts could lock the account.
const MIN_LOGIN_BACKOFF: Duration = Duration::from_secs(1);
const MAX_LOGIN_BACKOFF: Duration = Duration::from_secs(30);

/// How much longer than usual a cluster node may take to accept a connection and still count as responsive.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Decides how long to wait between attempts to connect, and when to give up.
struct RetrySchedule {
    retry_for: RetryFor,
    started: Instant,
    backoff: Backoff,
    login_backoff: Backoff,
    /// When the current series of refused logins began.
    refused_since: Option<Instant>,
}

impl RetrySchedule {
    fn new(retry_for: RetryFor) -> Self {
        Self {
            retry_for,
            started: Instant::now(),
            backoff: Backoff::default(),
            login_backoff: Backoff::new(MIN_LOGIN_BACKOFF, MAX_LOGIN_BACKOFF),
            refused_since: None,
        }
    }

    /// Returns the wait before the next attempt, or `None` if `retry_for` has expired.
    fn wait_after_transient_fault(&mut self) -> Option<Duration> {
        let remaining = self.remaining();
        self.refused_since = None;
        jittered_within(self.backoff.step(), remaining)
    }

    /// Returns the wait before the next login, or `None` if `retry_for` or `LOGIN_RETRY_PERIOD` has expired.
    fn wait_after_refused_login(&mut self) -> Option<Duration> {
        let remaining = self.remaining();
        let refused_since = self.refused_since.get_or_insert_with(Instant::now);
        let remaining_for_login = LOGIN_RETRY_PERIOD.saturating_sub(refused_since.elapsed());
        jittered_within(
            self.login_backoff.step(),
            remaining.min(remaining_for_login),
        )
    }

    /// Returns how much of `retry_for` is left.
    fn remaining(&self) -> Duration {
        match self.retry_for {
            RetryFor::Forever => Duration::MAX,
            RetryFor::AtMost(limit) => limit.saturating_sub(self.started.elapsed()),
        }
    }
}

/// Adds jitter to `delay` and limits it to `remaining`. Returns `None` if no time remains.
fn jittered_within(delay: Duration, remaining: Duration) -> Option<Duration> {
    if remaining.is_zero() {
        return None;
    }
    Some(jittered(delay).min(remaining))
}

impl Connector {
    /// Returns a connector that tries each node only once, for callers that schedule their own retries.
    pub fn without_retries(&self) -> Self {
        Self {
            retry_for: RetryFor::AtMost(Duration::ZERO),
            ..self.clone()
        }
    }

    /// Connects to the first available node of the broker, and silently retries transient failures until `retry_for`
    /// expires.
    pub fn connect(&self) -> Result<Connection, Fault> {
        self.connect_with(None, Ok, |_| {})
    }

    /// Connects on a new thread after `delay`, with jitter so that clients that were disconnected
    /// together do not reconnect together. The node `avoid` is tried last.
    ///
    /// # Errors
    /// `Kind::Unreachable` if the thread cannot be spawned.
    pub fn connect_on_thread(
        self,
        avoid: Option<String>,
        delay: Duration,
    ) -> Result<Receiver<Connecting>, Fault> {
        let (sender, events) = unbounded();

        spawn("connector", move || {
            if !delay.is_zero() {
                // Wait before connecting, so that a broker that accepts connections and then drops them is not flooded
                // with attempts.
                let _ = self.options.when_interrupted.recv_timeout(jittered(delay));
            }

            let connected = self.connect_with(avoid.as_deref(), Ok, |fault| {
                let _ = sender.send(Connecting::Retrying(fault.clone()));
            });
            let _ = sender.send(connected.map_or_else(Connecting::Failed, Connecting::Done));
        })?;

        Ok(events)
    }

    /// Connects to the first available node and runs `operation` on the connection. Transient
    /// failures of either step, such as a queue whose node is restarting, are retried until
    /// `retry_for` expires.
    ///
    /// The node at `avoid`, which has just failed or stalled, is tried last. `on_retry` is called
    /// before the first retry and whenever the kind of fault changes.
    ///
    /// # Errors
    /// Returns a permanent fault immediately, and otherwise the fault of the last attempt.
    pub fn connect_with<T>(
        &self,
        avoid: Option<&str>,
        mut operation: impl FnMut(Connection) -> Result<T, Fault>,
        mut on_retry: impl FnMut(&Fault),
    ) -> Result<T, Fault> {
        let mut schedule = RetrySchedule::new(self.retry_for);
        let mut reported_kind = None;

        loop {
            let (fault, wait) = match self.attempt(avoid, &mut operation) {
                AttemptOutcome::Done(value) => return Ok(value),
                AttemptOutcome::Permanent(fault) => return Err(fault),
                // Retry immediately: the next connection sends its requests one at a time, so it needs fewer channels.
                AttemptOutcome::FoundChannelLimit => continue,
                AttemptOutcome::Transient(fault) => (fault, schedule.wait_after_transient_fault()),
                AttemptOutcome::RefusedLogin(fault) => (fault, schedule.wait_after_refused_login()),
            };
            let Some(wait) = wait else {
                // The time for retries is used up.
                return Err(fault);
            };

            if reported_kind != Some(fault.kind) {
                on_retry(&fault);
                reported_kind = Some(fault.kind);
            }

            // Sleep until the next attempt, unless the user interrupts.
            match self.options.when_interrupted.recv_timeout(wait) {
                Err(RecvTimeoutError::Timeout) => {}
                Ok(()) | Err(RecvTimeoutError::Disconnected) => {
                    return Err(connect_errors::cancelled());
                }
            }
        }
    }

    /// Connects once, and runs `operation` on the connection.
    fn attempt<T>(
        &self,
        avoid: Option<&str>,
        operation: impl FnOnce(Connection) -> Result<T, Fault>,
    ) -> AttemptOutcome<T> {
        let connection = match self.try_each_node(avoid) {
            Ok(connection) => connection,
            Err(fault) if fault.is_transient() => return AttemptOutcome::Transient(fault),
            Err(fault) if self.may_retry_login(&fault) => {
                return AttemptOutcome::RefusedLogin(fault);
            }
            Err(fault) => return AttemptOutcome::Permanent(fault),
        };

        let route = &self.options.route;
        let knew_channel_limit = route.lacks_channels();
        match operation(connection) {
            Ok(value) => AttemptOutcome::Done(value),
            Err(_) if !knew_channel_limit && route.lacks_channels() => {
                AttemptOutcome::FoundChannelLimit
            }
            Err(fault) if fault.is_transient() => AttemptOutcome::Transient(fault),
            Err(fault) => AttemptOutcome::Permanent(fault),
        }
    }

    /// Whether to log in again after `fault`. A refused login is retried only if an earlier login has succeeded.
    fn may_retry_login(&self, fault: &Fault) -> bool {
        self.has_connected.load(Ordering::Relaxed) && fault.kind != Kind::Interrupted
    }

    /// Tries to connect to the broker's nodes in order, and makes later connections start with the first node that
    /// responds promptly. Does nothing if there is only one node.
    pub fn prefer_responsive_node(&self) {
        if self.endpoints.len() > 1 {
            let first = self.endpoints.iter().find(|node| self.responds(node));
            *self.preferred_node() = first.map(Endpoint::address);
        }
    }

    fn preferred_node(&self) -> MutexGuard<'_, Option<String>> {
        lock(&self.preferred_node)
    }

    /// Whether `node` responds promptly to a connection attempt. A refused login also counts as a response.
    fn responds(&self, node: &Endpoint) -> bool {
        let options = OpenOptions {
            timeout: self
                .options
                .timeout
                .min(PROBE_TIMEOUT + self.options.route.time_for(2)),
            ..self.options.clone()
        };

        match crate::open(node, &options) {
            Ok(mut connection) => {
                let _ = connection.close();
                true
            }
            Err(fault) => fault.kind != Kind::Unreachable || fault.is_limit(),
        }
    }

    /// Tries each node once and returns the first connection that opens. The preferred node is tried
    /// first, and the node at `avoid` last.
    fn try_each_node(&self, avoid: Option<&str>) -> Result<Connection, Fault> {
        let mut failures: Vec<Fault> = Vec::new();
        let password = self.password();

        let preferred = self.preferred_node().clone();
        let mut endpoints = self.endpoints.clone();
        endpoints.sort_by_key(|endpoint| {
            let address = Some(endpoint.address());
            let is_avoided = address.as_deref() == avoid;
            let is_preferred = address == preferred;
            // `false` sorts first.
            (is_avoided, !is_preferred)
        });

        for mut endpoint in endpoints {
            if let Some(password) = &password {
                endpoint.password = password.clone();
            }

            match crate::open(&endpoint, &self.options) {
                Ok(mut connection) => {
                    connection.other_nodes = self
                        .endpoints
                        .iter()
                        .filter(|other| other.address() != endpoint.address())
                        .cloned()
                        .collect();

                    self.has_connected.store(true, Ordering::Relaxed);
                    *self.preferred_node() = Some(endpoint.address());
                    return Ok(connection);
                }
                Err(fault) if fault.is_transient() => failures.push(fault),
                Err(fault) => return Err(fault),
            }
        }

        Err(no_node_reachable(&failures))
    }

    /// Rereads the password file. Returns `None` if there is no such file, or if it is unreadable or a pipe. The caller
    /// then keeps the initial password.
    fn password(&self) -> Option<Password> {
        let path = self.password_file.as_ref()?;
        if !path.is_file() {
            return None;
        }
        Password::read(path).ok()
    }
}

/// The outcome of one attempt to connect and to run an operation on the connection.
enum AttemptOutcome<T> {
    Done(T),
    /// The operation has run into the broker's limit on channels, which was unknown until then.
    FoundChannelLimit,
    Transient(Fault),
    /// The login has failed, although an earlier login succeeded.
    RefusedLogin(Fault),
    Permanent(Fault),
}

/// Combines the failures of all nodes into one fault.
fn no_node_reachable(failures: &[Fault]) -> Fault {
    let texts: Vec<String> = failures.iter().map(ToString::to_string).collect();
    let fault = Fault::new(Kind::Unreachable, texts.join("; "));

    // If a node refused the connection because it has reached a limit on connections, attach that node's reply to
    // the error. The reply tells callers to close the connections that they can do without.
    let limited = failures.iter().find(|failure| failure.is_limit());
    match limited.and_then(Fault::reply) {
        Some(reply) => fault.with_reply(reply.clone()),
        None => fault,
    }
}
