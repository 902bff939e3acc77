//! Reaching a broker, and reaching it again.

use super::errors;
use crate::amqp::{self, Connection, OpenOptions};
use crate::base::{Backoff, Endpoint, Fault, Kind, Password, duration, jittered, spawn};
use crossbeam_channel::{Receiver, RecvTimeoutError, unbounded};
use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// How long to keep trying while the broker cannot be reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryFor {
    /// Until it answers.
    Forever,
    /// For this time, then give up.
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

/// How a broker is reached: its nodes, tried in turn, and for how long.
#[derive(Clone, Debug)]
pub struct Connector {
    /// The nodes of one broker. Never empty.
    pub endpoints: Vec<Endpoint>,
    /// What each attempt is made with.
    pub options: OpenOptions,
    /// How long to keep trying.
    pub retry_for: RetryFor,
    /// Read again for each connection, as certificates are: the password may change.
    pub password_file: Option<PathBuf>,
    /// Whether a broker has ever let us in.
    pub has_connected: Arc<AtomicBool>,
}

/// The state of an attempt.
#[allow(clippy::large_enum_variant, reason = "one of them exists at a time")]
pub enum Connecting {
    /// It failed, and is tried again.
    Retrying(Fault),
    /// A connection stands.
    Done(Connection),
    /// It is over.
    Failed(Fault),
}

/// How long a log-in is tried again that is refused after one has succeeded. A changed password reaches a
/// container's files within two minutes (Kubernetes), and a directory service is restarted in less.
const REFUSED_FOR: Duration = Duration::from_secs(5 * 60);

/// The waits between such tries. More could lock the account.
const FIRST_REFUSED: Duration = Duration::from_secs(1);
const MAX_REFUSED: Duration = Duration::from_secs(30);

impl Connector {
    /// Connects after about `pause`: jitter keeps clients that lost their connections together from
    /// returning together. The node `avoid` is tried last.
    ///
    /// # Errors
    /// `Kind::Unreachable` where no thread can be started for it.
    pub fn connect_on_thread(
        self,
        avoid: Option<String>,
        pause: Duration,
    ) -> Result<Receiver<Connecting>, Fault> {
        let (sender, steps) = unbounded();
        spawn("connector", move || {
            if !pause.is_zero() {
                // A broker that takes connections and drops them must not be hammered.
                let _ = self.options.when_cancelled.recv_timeout(jittered(pause));
            }
            let connected = self.begin(avoid.as_deref(), Ok, |fault| {
                let _ = sender.send(Connecting::Retrying(fault.clone()));
            });
            let _ = sender.send(connected.map_or_else(Connecting::Failed, Connecting::Done));
        })?;
        Ok(steps)
    }

    /// Connects to the first node that answers, trying all in turn until the time is up, and does what the
    /// connection is for with `begin`. What may pass there, as on a queue whose node restarts, is tried again
    /// as well.
    ///
    /// A node at the address `avoid` is tried last: it has just been lost, or was too slow.
    /// `retrying` is told the first time that another round is needed, and where the reason changes.
    ///
    /// # Errors
    /// At once where no further try can help; otherwise the failure of the last round.
    pub fn begin<T>(
        &self,
        avoid: Option<&str>,
        mut begin: impl FnMut(Connection) -> Result<T, Fault>,
        mut retrying: impl FnMut(&Fault),
    ) -> Result<T, Fault> {
        let started = Instant::now();
        let mut backoff = Backoff::default();
        let mut refusals = Backoff::new(FIRST_REFUSED, MAX_REFUSED);
        let mut refused = None;
        let mut told = None;
        loop {
            let (fault, may_pass) = match self.round(avoid) {
                Ok(connection) => match begin(connection) {
                    Ok(done) => return Ok(done),
                    Err(fault) => (fault, false),
                },
                Err(fault) => (fault, self.has_connected.load(Ordering::Relaxed)),
            };
            let mut left = match self.retry_for {
                RetryFor::Forever => Duration::MAX,
                RetryFor::AtMost(limit) => limit.saturating_sub(started.elapsed()),
            };
            let pause = if fault.is_transient() {
                refused = None;
                backoff.step()
            } else if may_pass && fault.kind != Kind::Interrupted {
                let since: &mut Instant = refused.get_or_insert_with(Instant::now);
                left = left.min(REFUSED_FOR.saturating_sub(since.elapsed()));
                refusals.step()
            } else {
                return Err(fault);
            };
            if left.is_zero() {
                return Err(fault);
            }
            let wait = jittered(pause).min(left);
            if told != Some(fault.kind) {
                retrying(&fault);
                told = Some(fault.kind);
            }
            match self.options.when_cancelled.recv_timeout(wait) {
                Err(RecvTimeoutError::Timeout) => {}
                Ok(()) | Err(RecvTimeoutError::Disconnected) => return Err(errors::cancelled()),
            }
        }
    }

    /// Tries each node once.
    fn round(&self, avoid: Option<&str>) -> Result<Connection, Fault> {
        let mut failures: Vec<Fault> = Vec::new();
        let password = self.password();
        let is_last = |endpoint: &&Endpoint| avoid == Some(endpoint.address().as_str());
        let first = self.endpoints.iter().filter(|endpoint| !is_last(endpoint));
        for endpoint in first.chain(self.endpoints.iter().filter(is_last)) {
            let mut endpoint = endpoint.clone();
            endpoint.password = password.clone().unwrap_or(endpoint.password);
            match amqp::open(&endpoint, &self.options) {
                Ok(connection) => {
                    self.has_connected.store(true, Ordering::Relaxed);
                    return Ok(connection);
                }
                Err(fault) if fault.is_transient() => failures.push(fault),
                Err(fault) => return Err(fault),
            }
        }
        let texts: Vec<String> = failures.iter().map(ToString::to_string).collect();
        let fault = Fault::new(Kind::Unreachable, texts.join("; "));
        // Callers release optional connections at a limit, so they must be able to detect one.
        let limited = failures.iter().find(|failure| failure.is_limit());
        Err(match limited.and_then(Fault::reply) {
            Some(reply) => fault.with_reply(reply.clone()),
            None => fault,
        })
    }

    /// What the password file holds now. While it cannot be read the last one counts, and always where
    /// it is a pipe.
    fn password(&self) -> Option<Password> {
        let path = self.password_file.as_ref()?;
        path.is_file().then(|| Password::read(path).ok())?
    }
}
