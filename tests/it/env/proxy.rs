//! A TCP proxy that can hold, throttle, stall and cut connections to a broker.

use std::io::{ErrorKind, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// How often a held or stalled connection checks whether it may continue.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Forwards connections to a broker.
pub struct Proxy {
    /// The broker's URL, through the proxy.
    pub url: String,
    state: Arc<State>,
}

#[derive(Default)]
struct State {
    /// Every connection so far. Closed ones can no longer be upgraded.
    connections: Mutex<Vec<Weak<Connection>>>,
    /// Whether forwarding is suspended in both directions.
    stalled: AtomicBool,
    /// The number of the first connection that is held from its start.
    held_from: Mutex<Option<usize>>,
    /// The delay after each chunk read from the client.
    pause: Duration,
}

struct Connection {
    client: TcpStream,
    server: TcpStream,
    /// Whether the client's data is held back.
    held: AtomicBool,
}

impl Proxy {
    /// Starts a proxy to the broker at `broker_url`.
    pub fn start(broker_url: &str) -> Self {
        Self::with_pause(broker_url, Duration::ZERO)
    }

    /// Starts a proxy that limits the client's uploads to 8 MB/s.
    pub fn slow(broker_url: &str) -> Self {
        Self::with_pause(broker_url, Duration::from_millis(2))
    }

    /// Starts a proxy that limits the client's uploads to 300 kB/s.
    pub fn crawl(broker_url: &str) -> Self {
        Self::with_pause(broker_url, Duration::from_millis(50))
    }

    /// Starts a proxy through which each request takes 0.7 s.
    pub fn sluggish(broker_url: &str) -> Self {
        Self::with_pause(broker_url, Duration::from_millis(700))
    }

    fn with_pause(broker_url: &str, pause: Duration) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (scheme, _) = broker_url.split_once("://").unwrap();
        let url = format!("{scheme}://guest:guest@{}", listener.local_addr().unwrap());
        let (_, address) = broker_url.rsplit_once('@').unwrap();
        let address = address.split('/').next().unwrap().to_owned();
        let state = Arc::new(State {
            pause,
            ..State::default()
        });
        let shared = Arc::clone(&state);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(&address) else {
                    continue;
                };
                shared.pass(client, server);
            }
        });
        Self { url, state }
    }

    /// Holds back everything that the client sends on its connection number `index`.
    pub fn hold(&self, index: usize) {
        let connection = self.state.connections.lock().unwrap()[index].upgrade();
        connection.unwrap().held.store(true, Ordering::SeqCst);
    }

    /// Lets the next connection pass, and holds back everything that the client sends on later ones.
    pub fn hold_after_next(&self) {
        *self.state.held_from.lock().unwrap() = Some(self.connections() + 1);
    }

    /// Lets all future connections pass.
    pub fn stop_holding(&self) {
        *self.state.held_from.lock().unwrap() = None;
    }

    /// How many connections there have been.
    pub fn connections(&self) -> usize {
        self.state.connections.lock().unwrap().len()
    }

    /// Waits until exactly `count` connections are open, which ignores short-lived ones.
    pub fn wait_for_open(&self, count: usize) {
        super::wait_until(&format!("{count} open connections"), || {
            let connections = self.state.connections.lock().unwrap();
            let open = connections.iter().filter_map(Weak::upgrade).count();
            if open == count { Ok(()) } else { Err(open) }
        });
    }

    /// Cuts all connections. New ones are still accepted.
    pub fn cut(&self) {
        let connections = self.state.connections.lock().unwrap();
        for connection in connections.iter().filter_map(Weak::upgrade) {
            connection.end();
        }
    }

    /// Suspends all forwarding, including EOF.
    pub fn stall(&self) {
        self.state.stalled.store(true, Ordering::SeqCst);
    }

    /// Resumes forwarding after a stall.
    pub fn restore(&self) {
        self.state.stalled.store(false, Ordering::SeqCst);
    }
}

impl State {
    fn pass(self: &Arc<Self>, client: TcpStream, server: TcpStream) {
        for end in [&client, &server] {
            let _ = end.set_nodelay(true);
        }

        let index = self.connections.lock().unwrap().len();
        let held_from = *self.held_from.lock().unwrap();
        let connection = Arc::new(Connection {
            client,
            server,
            held: AtomicBool::new(held_from.is_some_and(|first| index >= first)),
        });
        let known = Arc::downgrade(&connection);
        self.connections.lock().unwrap().push(known);
        for from_client in [true, false] {
            let state = Arc::clone(self);
            let connection = Arc::clone(&connection);
            thread::spawn(move || {
                let _ = state.pump(&connection, from_client);
                connection.end();
            });
        }
    }

    /// Forwards one direction until either side closes.
    fn pump(&self, connection: &Connection, from_client: bool) -> std::io::Result<()> {
        let (mut from, mut to) = if from_client {
            (&connection.client, &connection.server)
        } else {
            (&connection.server, &connection.client)
        };
        let mut chunk = [0; 16 * 1024];
        let mut due = Instant::now();
        loop {
            let count = from.read(&mut chunk)?;
            while self.stalled.load(Ordering::SeqCst) {
                thread::sleep(POLL_INTERVAL);
            }
            while from_client && connection.held.load(Ordering::SeqCst) {
                // A held connection must still close when the client disconnects.
                if from.peek(&mut [0])? == 0 {
                    return Ok(());
                }
                thread::sleep(POLL_INTERVAL);
            }
            if count == 0 {
                return Err(ErrorKind::UnexpectedEof.into());
            }
            to.write_all(&chunk[..count])?;
            if from_client {
                // Catch up after oversleeping, but not after longer gaps.
                let now = Instant::now();
                due += self.pause;
                thread::sleep(due.saturating_duration_since(now));
                due = due.max(now);
            }
        }
    }
}

impl Connection {
    fn end(&self) {
        let _ = self.client.shutdown(Shutdown::Both);
        let _ = self.server.shutdown(Shutdown::Both);
    }
}
