//! Establishes a connection within a single overall deadline.

use crate::connect_errors;
use crate::connection::Connection;
use crate::kill_switch::KillSwitch;
use crate::route::Route;
use crate::stalls::Stalls;
use crate::tls::{Peer, Session, Tls, TlsStream};
use crate::wire::{FRAME_MAX, GuardedStream, Transport};
use amiquip::{Auth, ConnectionBlockedNotification, ConnectionOptions, ConnectionTuning};
use crossbeam_channel::Receiver;
use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::os::fd::AsRawFd as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use wq_base::{
    AuthMechanism, Endpoint, Fault, Scheme, WhenInterrupted, is_interrupted, no_thread,
    run_with_timeout,
};

/// The number of buffered bytes at which publishing blocks. This is amiquip's default.
const HIGH_WATER: usize = 16 << 20;

/// The settings for opening a connection.
#[derive(Clone, Debug)]
pub struct OpenOptions {
    /// The total timeout for name resolution, TCP, and the TLS and AMQP handshakes.
    pub timeout: Duration,
    /// The heartbeat interval, rounded up to whole seconds from 1 to 65535. The connection fails
    /// after two intervals of silence.
    pub heartbeat: Duration,
    /// Whether another program, such as an ssh tunnel, carries the connection and closes it on failure. Such a
    /// connection has no heartbeat, and its requests have a very long timeout.
    pub is_supervised: bool,
    /// The TLS settings for `amqps://`.
    pub tls: Tls,
    /// The name under which the broker lists the connection.
    pub connection_name: String,
    /// A queue whose existence is checked (with a passive declare) while the first channel opens, which saves a round
    /// trip. If the queue is missing, the broker closes the channel with the error code 404 and discards everything
    /// published on the channel.
    pub expected_queue: Option<String>,
    /// The requests that have timed out and are still unanswered, shared by all connections with these options.
    pub stalls: Stalls,
    /// The measurements, such as the time to connect, that all connections with these options share.
    pub route: Route,
    /// Signals the user's interrupt, which cancels the attempt to connect and every later call on the connection.
    pub when_interrupted: WhenInterrupted,
}

/// The number of AMQP frames that a channel may queue for amiquip's I/O thread before sending blocks. Smaller values
/// are worse: 128 costs small tasks a quarter of their throughput, amiquip's default of 16 costs a wake-up per frame,
/// and 0 deadlocks. This value need not bound memory, because the publisher limits its unconfirmed bytes.
const FRAMES_IN_FLIGHT: usize = 512;

/// How long the calling thread tries to connect to each address of a loopback host, before the attempt is repeated on a
/// background thread.
const LOOPBACK_TIMEOUT: Duration = Duration::from_millis(20);

/// The number of round trips that the AMQP handshake takes.
const HANDSHAKE_ROUND_TRIPS: u32 = 3;

/// Makes one attempt to connect to `endpoint`, trying each of its addresses.
///
/// # Errors
/// `Kind::Unreachable` if a retry may help, `Kind::Refused` for bad credentials or vhosts,
/// `Kind::Config` for invalid settings, and `Kind::Interrupted` on cancellation.
pub fn open(endpoint: &Endpoint, options: &OpenOptions) -> Result<Connection, Fault> {
    let started = Instant::now();
    let attempt = Attempt {
        endpoint,
        options,
        deadline: started + options.timeout,
    };

    let tls = match endpoint.scheme {
        Scheme::Tcp => None,
        // Load the certificate files before connecting, so that their errors are reported even without a broker. Load
        // them on another thread, because reading can hang, for example on a network file system.
        Scheme::Tls => {
            let server_name = endpoint.server_name.as_ref().unwrap_or(&endpoint.host);
            let peer = Peer::new(endpoint, server_name, &options.tls);
            let timeout_text = "the certificates could not be read";
            let session = attempt.in_background(timeout_text, move |_| {
                let tls_connection = peer.session()?;
                Ok((tls_connection, peer))
            })?;
            Some(session)
        }
    };

    let socket = attempt.connect()?;

    let connection = attempt.handshake(socket, tls)?;
    options.route.record_connect_time(started.elapsed());
    Ok(connection)
}

/// Whether the node's port accepts a connection within `timeout`. No handshake is attempted.
pub fn is_listening(endpoint: &Endpoint, timeout: Duration) -> bool {
    dial(endpoint, timeout).is_ok()
}

/// Opens a TCP connection to the first of the endpoint's addresses that accepts it, allowing `timeout` for each
/// address.
fn dial(endpoint: &Endpoint, timeout: Duration) -> Result<TcpStream, Fault> {
    let addresses = (endpoint.host.as_str(), endpoint.port).to_socket_addrs();
    let addresses = addresses.map_err(|error| connect_errors::unknown_host(endpoint, &error))?;

    let mut failures = Vec::new();
    for address in addresses {
        match TcpStream::connect_timeout(&address, timeout) {
            Ok(socket) => return Ok(socket),
            Err(error) => failures.push((address, error)),
        }
    }

    Err(connect_errors::unreachable(endpoint, &failures))
}

/// One attempt to connect.
struct Attempt<'a> {
    endpoint: &'a Endpoint,
    options: &'a OpenOptions,
    deadline: Instant,
}

impl Attempt<'_> {
    /// Runs `work`, which has no timeout of its own, on a thread that is abandoned at the deadline or on the user's
    /// interrupt. `problem` is the text for the error message if the deadline passes.
    fn in_background<T: Send + 'static>(
        &self,
        problem: &str,
        work: impl FnOnce(&Endpoint) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let endpoint = self.endpoint.clone();
        let when_interrupted = &self.options.when_interrupted;
        let result = run_with_timeout(self.remaining(), when_interrupted, move || work(&endpoint));
        result.unwrap_or_else(|| Err(self.timed_out(problem)))
    }

    /// Opens the TCP connection.
    fn connect(&self) -> Result<TcpStream, Fault> {
        // Try a loopback host on this thread first, because connecting usually takes no longer than spawning a thread
        // would.
        if matches!(
            self.endpoint.host.as_str(),
            "localhost" | "127.0.0.1" | "::1"
        ) && let Ok(socket) = dial(self.endpoint, LOOPBACK_TIMEOUT)
        {
            return Ok(socket);
        }

        // Each of the host's addresses gets twice the overall timeout, so that the overall deadline always expires
        // first.
        let timeout = self.options.timeout;
        self.in_background(connect_errors::NO_RESPONSE, move |endpoint| {
            dial(endpoint, 2 * timeout)
        })
    }

    /// Performs the TLS and AMQP handshakes.
    fn handshake(&self, socket: TcpStream, tls: Option<Session>) -> Result<Connection, Fault> {
        // Disable Nagle's algorithm. With it, a publish and its confirm take 43 ms instead of 0.4 ms on loopback.
        socket
            .set_nodelay(true)
            .map_err(|error| self.socket_fault(&error))?;

        let shutdown_handle = socket
            .try_clone()
            .map_err(|error| self.socket_fault(&error))?;
        let kill_switch = KillSwitch::start(
            shutdown_handle,
            self.options.when_interrupted.clone(),
            self.options.is_supervised,
        )?;

        // Abort the connection if the handshakes outlast the deadline. They need this guard because the TLS handshake
        // has no timeout, and amiquip's handshake has only an idle timeout, which never expires if a server sends one
        // byte per second.
        let guard = kill_switch.guard(self.remaining());
        let started = Instant::now();
        let opened = self.open_client(socket, tls, &kill_switch);
        let round_trip = started.elapsed() / HANDSHAKE_ROUND_TRIPS;
        kill_switch.wire.round_trip.record(round_trip);
        drop(guard);

        // After an abort, the error in `opened` is only a consequence, so report why the connection was aborted.
        if kill_switch.is_aborted() {
            return Err(if is_interrupted(&self.options.when_interrupted) {
                connect_errors::cancelled()
            } else {
                self.timed_out(connect_errors::NO_RESPONSE)
            });
        }
        let (client, blocked) = opened?;

        Ok(Connection {
            client: Arc::new(Mutex::new(Some(client))),
            is_owner: true,
            is_background: false,
            blocked,
            kill_switch,
            address: self.endpoint.address(),
            is_amazon_mq: self.endpoint.is_amazon_mq(),
            other_nodes: Arc::default(),
            stalls: self.options.stalls.clone(),
            route: self.options.route.clone(),
            spare: None,
            checks_queue: self.options.expected_queue.is_some(),
        })
    }

    /// Runs the TLS handshake, if any, and then lets amiquip log in. Returns amiquip's connection, and the receiver of
    /// the broker's notices that it has blocked or unblocked the connection.
    fn open_client(
        &self,
        socket: TcpStream,
        tls: Option<Session>,
        kill_switch: &KillSwitch,
    ) -> Result<(amiquip::Connection, Receiver<ConnectionBlockedNotification>), Fault> {
        let fd = socket.as_raw_fd();
        let wire = &kill_switch.wire;
        let transport: Box<dyn Transport> = match tls {
            None => Box::new(socket),
            Some(session) => Box::new(TlsStream::handshake(session, socket, wire)?),
        };

        // `transport` now owns the socket, so change its mode through the kill switch's handle to the same socket.
        kill_switch
            .socket
            .set_nonblocking(true)
            .map_err(|error| self.socket_fault(&error))?;
        let stream = GuardedStream::new(
            transport,
            fd,
            &self.options.connection_name,
            self.options.expected_queue.as_deref(),
            Arc::clone(wire),
        );

        let tuning = ConnectionTuning::default()
            .mem_channel_bound(FRAMES_IN_FLIGHT)
            .buffered_writes_high_water(HIGH_WATER)
            // With amiquip's default low-water mark of 0, publishing to a slow broker stalls for seconds.
            .buffered_writes_low_water(HIGH_WATER / 2);

        // amiquip panics if it cannot start the thread of its heartbeat timer.
        let open =
            || amiquip::Connection::insecure_open_stream(stream, self.client_options(), tuning);
        let opened = catch_unwind(AssertUnwindSafe(open))
            .map_err(|_| no_thread(&"the system has refused it"))?;
        let opened = opened.and_then(|mut client| {
            let blocked = client.listen_for_connection_blocked()?;
            Ok((client, blocked))
        });

        opened.map_err(|error| {
            connect_errors::handshake_failed(self.endpoint, self.options.timeout, wire, error)
        })
    }

    /// Returns the time until the deadline.
    fn remaining(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    fn timed_out(&self, problem: &str) -> Fault {
        connect_errors::timed_out(self.endpoint, self.options.timeout, problem)
    }

    fn socket_fault(&self, error: &io::Error) -> Fault {
        connect_errors::cannot_connect(self.endpoint, &format!("the socket failed: {error}"))
    }

    fn client_options(&self) -> ConnectionOptions<Auth> {
        let heartbeat = self.options.heartbeat;
        let seconds = heartbeat.as_secs() + u64::from(heartbeat.subsec_nanos() > 0);
        // Use at least one second: 0 would disable heartbeats, and a vanished broker would never be detected.
        let seconds = u16::try_from(seconds.max(1)).unwrap_or(u16::MAX);

        let auth = match self.endpoint.auth_mechanism {
            AuthMechanism::Password => Auth::Plain {
                username: self.endpoint.user.clone(),
                password: self.endpoint.password.reveal().to_owned(),
            },
            AuthMechanism::Certificate => Auth::External,
        };

        ConnectionOptions::default()
            .auth(auth)
            .virtual_host(&self.endpoint.vhost)
            .heartbeat(if self.options.is_supervised {
                0
            } else {
                seconds
            })
            .frame_max(FRAME_MAX)
    }
}
