//! How a connection comes about, with a deadline over all of it.

use super::connection::Connection;
use super::errors;
use super::tls::{Peer, Session, Tls, TlsStream};
use super::watch::Watchdog;
use super::wire::{FRAME_MAX, GuardedStream, Transport};
use crate::base::{Endpoint, Fault, LogIn, Scheme, WhenCancelled, is_cancelled, within};
use amiquip::{Auth, ConnectionBlockedNotification, ConnectionOptions, ConnectionTuning};
use crossbeam_channel::Receiver;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::os::fd::AsRawFd as _;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Unsent bytes at which publishing waits: amiquip's default.
const HIGH_WATER: usize = 16 << 20;

/// What a connection is opened with.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// For all of it: name look-up, TCP, and the handshakes of TLS and AMQP.
    pub timeout: Duration,
    /// The broker is given up after two of these without a byte. Whole seconds from 1 to 65535
    /// pass over the wire; fractions are rounded up.
    pub heartbeat: Duration,
    /// What `amqps://` uses.
    pub tls: Tls,
    /// The name under which the broker lists the connection.
    pub connection_name: String,
    /// A queue that is expected to be there. The first channel looks for it as it opens, without
    /// a round trip of its own: where it is missing, the broker closes that channel with 404 and
    /// takes nothing that was published on it.
    pub expected_queue: Option<String>,
    /// Ends the attempt, and every call on the connection, when it is dropped.
    pub when_cancelled: WhenCancelled,
}

/// Frames that a channel may hand to the I/O thread before it waits. 16, amiquip's default, costs a
/// wake-up per frame; 0 deadlocks; 128 cost small tasks a quarter of their speed. Who publishes limits the bodies in
/// flight.
const FRAMES_IN_FLIGHT: usize = 512;

/// How long this machine is waited for without a thread, at each of its addresses.
const AT_ONCE: Duration = Duration::from_millis(20);

/// Opens a connection to `endpoint`. One attempt, over all addresses of its name.
///
/// # Errors
/// `Kind::Unreachable` where another try may help, `Kind::Refused` for credentials and vhosts,
/// `Kind::SetUp` where no try will help, `Kind::Interrupted` when cancelled.
pub fn open(endpoint: &Endpoint, options: &OpenOptions) -> Result<Connection, Fault> {
    let attempt = Attempt {
        endpoint,
        options,
        deadline: Instant::now() + options.timeout,
    };
    let tls = match endpoint.scheme {
        Scheme::Tcp => None,
        // First of all: files that cannot be used are told even where no broker answers. They may lie
        // where reading hangs.
        Scheme::Tls => {
            let server_name = endpoint.server_name.as_ref().unwrap_or(&endpoint.host);
            let peer = Peer::new(endpoint, server_name, &options.tls);
            let what = "the certificates could not be read";
            Some(attempt.in_background(what, move |_| Ok((peer.session()?, peer)))?)
        }
    };
    let limit = options.timeout;
    let is_near = matches!(endpoint.host.as_str(), "localhost" | "127.0.0.1" | "::1");
    // This machine mostly answers at once, and a thread takes as long as that.
    let near = is_near.then(|| dial(endpoint, AT_ONCE).ok()).flatten();
    // In the background each address may take as long as all of them: who waits for the result leaves before.
    let socket = match near {
        Some(socket) => socket,
        None => attempt.in_background(errors::NO_ANSWER, move |to| dial(to, 2 * limit))?,
    };
    attempt.handshake(socket, tls)
}

/// A connection to the first address that takes one, each within `limit`.
fn dial(endpoint: &Endpoint, limit: Duration) -> Result<TcpStream, Fault> {
    let addresses = (endpoint.host.as_str(), endpoint.port).to_socket_addrs();
    let addresses = addresses.map_err(|error| errors::unknown_host(endpoint, &error))?;
    let mut failures = Vec::new();
    for address in addresses {
        match TcpStream::connect_timeout(&address, limit) {
            Ok(socket) => return Ok(socket),
            Err(error) => failures.push((address, error)),
        }
    }
    Err(errors::unreached(endpoint, &failures))
}

/// One attempt to connect.
pub(super) struct Attempt<'a> {
    pub(super) endpoint: &'a Endpoint,
    pub(super) options: &'a OpenOptions,
    deadline: Instant,
}

impl Attempt<'_> {
    /// What `work` returns, which knows no time limit. Its thread is left behind when the time is up, or
    /// when the user wants no more. `missing` tells what did not come.
    fn in_background<T: Send + 'static>(
        &self,
        missing: &str,
        work: impl FnOnce(&Endpoint) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let endpoint = self.endpoint.clone();
        let when_cancelled = &self.options.when_cancelled;
        let done = within(self.left(), when_cancelled, move || work(&endpoint));
        done.unwrap_or_else(|| Err(errors::too_late(self, missing)))
    }

    /// The handshakes of TLS and AMQP.
    fn handshake(&self, socket: TcpStream, tls: Option<Session>) -> Result<Connection, Fault> {
        // Without it, a publish and its confirm take 43 ms instead of 0.4 ms on loopback.
        let ready = socket.set_nodelay(true).and_then(|()| socket.try_clone());
        let watchdog = Watchdog::begin(
            ready.map_err(|error| self.failed(&error))?,
            self.options.when_cancelled.clone(),
        )?;
        // amiquip's handshake knows an idle time limit only, which a peer that sends a byte a second
        // defeats, and TLS none.
        let guard = watchdog.guard(self.left());
        let opened = self.open(socket, tls, &watchdog);
        drop(guard);
        if watchdog.has_cut() {
            return Err(if is_cancelled(&self.options.when_cancelled) {
                errors::cancelled()
            } else {
                errors::too_late(self, errors::NO_ANSWER)
            });
        }
        let (client, blocked) = opened?;
        Ok(Connection {
            client: Arc::new(Mutex::new(Some(client))),
            is_owner: true,
            blocked,
            watchdog,
            address: self.endpoint.address(),
            spare: None,
            looks_for_queue: self.options.expected_queue.is_some(),
        })
    }

    fn open(
        &self,
        socket: TcpStream,
        tls: Option<Session>,
        watchdog: &Watchdog,
    ) -> Result<(amiquip::Connection, Receiver<ConnectionBlockedNotification>), Fault> {
        let (watched, observed) = (socket.as_raw_fd(), &watchdog.observed);
        let transport: Box<dyn Transport> = match tls {
            None => Box::new(socket),
            Some(session) => Box::new(TlsStream::handshake(session, socket, observed)?),
        };
        let is_set = watchdog.socket.set_nonblocking(true);
        is_set.map_err(|error| self.failed(&error))?;
        let stream = GuardedStream::new(transport, watched, self.options, Arc::clone(observed));
        let tuning = ConnectionTuning::default()
            .mem_channel_bound(FRAMES_IN_FLIGHT)
            .buffered_writes_high_water(HIGH_WATER)
            // 0, the default, stalls publishing for seconds against a slow broker.
            .buffered_writes_low_water(HIGH_WATER / 2);
        let opened = amiquip::Connection::insecure_open_stream(stream, self.log_in(), tuning);
        let opened = opened.and_then(|mut client| {
            let blocked = client.listen_for_connection_blocked()?;
            Ok((client, blocked))
        });
        opened.map_err(|error| errors::handshake_failed(self, observed, error))
    }

    /// How long it may still take.
    fn left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    fn failed(&self, error: &io::Error) -> Fault {
        errors::cannot_connect(self.endpoint, &format!("the socket failed: {error}"))
    }

    fn log_in(&self) -> ConnectionOptions<Auth> {
        let heartbeat = self.options.heartbeat;
        let seconds = heartbeat.as_secs() + u64::from(heartbeat.subsec_nanos() > 0);
        // Never 0, which would mean none: a peer that vanishes would then never be noticed.
        let seconds = u16::try_from(seconds.max(1)).unwrap_or(u16::MAX);
        let auth = match self.endpoint.log_in {
            LogIn::Password => Auth::Plain {
                username: self.endpoint.user.clone(),
                password: self.endpoint.password.reveal().to_owned(),
            },
            LogIn::Certificate => Auth::External,
        };
        ConnectionOptions::default()
            .auth(auth)
            .virtual_host(&self.endpoint.vhost)
            .heartbeat(seconds)
            .frame_max(FRAME_MAX)
    }
}
