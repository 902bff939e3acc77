//! A minimal HTTP server for metrics and health probes.
//!
//! Each client gets a thread and a deadline, so a slow or silent client occupies only its own connection. The
//! number of connections, their duration and the request size are all bounded.

mod listener;
mod message;

pub use listener::ListenAddress;

pub(super) use listener::{SocketFile, listen};
pub(super) use message::{HttpRequest, HttpResponse, NOT_FOUND, OK, UNAVAILABLE};

use crossbeam_channel::bounded;
use socket2::Socket;
use std::io::{self, Read as _, Write as _};
use std::net::Shutdown;
use std::sync::{Arc, Weak};
use std::thread;
use std::time::{Duration, Instant};

/// The maximum size of one read from a client.
const READ_BYTES: usize = 2048;

/// The maximum number of clients that are served at once. Further clients wait in the listen backlog.
const MAX_CLIENTS: usize = 16;

/// The number of file descriptors that the HTTP server needs: one per client, one for the listener, and one to build a
/// response.
pub(crate) const OPEN_FILES: u64 = MAX_CLIENTS as u64 + 2;

/// If the server is full and no client finishes within this time, idle clients are evicted. A
/// normal request takes a millisecond.
const EVICTION_DELAY: Duration = Duration::from_millis(100);

/// The delay after failing to accept a client, for example for lack of file descriptors.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(500);

/// The maximum duration of a connection.
pub(super) const CONNECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// The maximum size of a request.
const MAX_REQUEST_BYTES: usize = 8 * 1024;

/// The maximum number of surplus bytes that are read and discarded after a request. They are read because closing a
/// socket with unread data resets the connection, which can discard the response.
const MAX_DRAIN_BYTES: usize = 64 * 1024;

/// Accepts HTTP clients on `listener`, and answers each request with `handler`. A connection lasts at most `timeout`.
/// Never returns.
pub(super) fn serve(
    listener: &Socket,
    timeout: Duration,
    handler: impl Fn(&HttpRequest) -> HttpResponse + Send + Sync + 'static,
) {
    let handler = Arc::new(handler);
    let (notify_finished, finished) = bounded(1);
    let mut clients: Vec<Weak<Socket>> = Vec::new();

    loop {
        // Each client's thread owns its socket, so a socket with no owner belongs to a client that has finished.
        clients.retain(|client| client.strong_count() > 0);
        if clients.len() >= MAX_CLIENTS {
            let must_evict = finished.recv_timeout(EVICTION_DELAY).is_err();
            if must_evict {
                for client in clients.iter().filter_map(Weak::upgrade) {
                    // Only the reading side is shut down, so a request that has already arrived is still served.
                    let _ = client.shutdown(Shutdown::Read);
                }
            }
            continue;
        }

        let socket = match listener.accept() {
            Ok((socket, _)) => Arc::new(socket),
            // The client disconnected before it was accepted.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => continue,
            Err(_) => {
                thread::sleep(ACCEPT_BACKOFF);
                continue;
            }
        };
        clients.push(Arc::downgrade(&socket));

        let handler = Arc::clone(&handler);
        let notify_finished = notify_finished.clone();
        let client = thread::Builder::new().name("client".to_owned());
        let spawned = client.spawn(move || {
            // An error is ignored: it affects only this client, and can no longer be reported to it.
            let _ = serve_client(&socket, timeout, &*handler);
            drop(socket);
            // The notification may be dropped if one is already pending, because the accept loop recounts all clients.
            let _ = notify_finished.try_send(());
        });
        if spawned.is_err() {
            thread::sleep(ACCEPT_BACKOFF);
        }
    }
}

/// Reads one request, writes the response and waits for the client to close.
fn serve_client(
    mut socket: &Socket,
    timeout: Duration,
    handler: &impl Fn(&HttpRequest) -> HttpResponse,
) -> io::Result<()> {
    let deadline = Instant::now() + timeout;
    let response = match read_request(socket, deadline)? {
        Received::Request(request) if request.is_head => handler(&request).head(),
        Received::Request(request) => handler(&request).serialize(),
        Received::Invalid(rejection) => rejection.serialize(),
        Received::Closed => return Ok(()),
    };

    socket.set_write_timeout(Some(timeout))?;
    socket.write_all(response.as_bytes())?;
    socket.shutdown(Shutdown::Write)?;

    // Closing a socket with unread data resets it, which can discard the response.
    discard_input(socket, deadline)
}

/// What a client has sent.
enum Received {
    Request(HttpRequest),
    /// An invalid request, with the response that rejects it.
    Invalid(HttpResponse),
    /// The input ended before the request was complete.
    Closed,
}

fn read_request(socket: &Socket, deadline: Instant) -> io::Result<Received> {
    let mut buffer = [0; READ_BYTES];
    let mut bytes = Vec::new();
    while bytes.len() < MAX_REQUEST_BYTES {
        let count = read(socket, &mut buffer, deadline)?;
        if count == 0 {
            return Ok(Received::Closed);
        }
        bytes.extend_from_slice(&buffer[..count]);

        match HttpRequest::parse(&bytes) {
            Ok(Some(request)) => return Ok(Received::Request(request)),
            Err(rejection) => return Ok(Received::Invalid(rejection)),
            // The headers are incomplete, so read more.
            Ok(None) => {}
        }
    }
    Ok(Received::Invalid(HttpResponse::too_large()))
}

/// Reads until the client closes, or has sent [`MAX_DRAIN_BYTES`].
fn discard_input(socket: &Socket, deadline: Instant) -> io::Result<()> {
    let mut buffer = [0; READ_BYTES];
    let mut drained = 0;
    while drained < MAX_DRAIN_BYTES {
        match read(socket, &mut buffer, deadline)? {
            0 => break,
            count => drained += count,
        }
    }
    Ok(())
}

fn read(mut socket: &Socket, buffer: &mut [u8], deadline: Instant) -> io::Result<usize> {
    loop {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.as_millis() == 0 {
            return Err(io::ErrorKind::TimedOut.into());
        }

        socket.set_read_timeout(Some(remaining))?;
        match socket.read(buffer) {
            // Retry after a signal.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return read,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn a_request_does_not_wait_for_slow_clients_to_time_out() {
        const NEVER: Duration = Duration::from_secs(1_000_000);
        const HANG: Duration = Duration::from_secs(60);

        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        thread::spawn(move || serve(&listener.into(), NEVER, |_| HttpResponse::line(OK, "live")));
        let _slow = [(); 2 * MAX_CLIENTS].map(|()| TcpStream::connect(address).unwrap());

        let mut probe = TcpStream::connect(address).unwrap();
        probe.set_read_timeout(Some(HANG)).unwrap();
        probe.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
        let response = io::read_to_string(probe).unwrap();
        assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    }
}
