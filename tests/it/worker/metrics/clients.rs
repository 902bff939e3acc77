//! Misbehaving HTTP clients and their effect on other clients.

use super::ANY_PORT;
use crate::env::watch::{ask, get, metrics_address};
use crate::env::{self, Admin, Running};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread;
use std::time::{Duration, Instant};

fn served(at: [&str; 2]) -> (Admin, Running, String) {
    let broker = env::shared();
    let admin = Admin::new(broker, "clients");
    let mut worker = env::worker(broker, &admin.queue, &at);
    let address = metrics_address(&mut worker);
    (admin, worker, address)
}

#[test]
#[ignore = "needs IPv6"]
fn unsupported_requests_get_http_errors() {
    let (_admin, worker, address) = served(["--metrics", "[::1]:0"]);
    assert_eq!(get(&address, "/").status, 404);
    assert_eq!(get(&address, "/metrics/x").status, 404);
    assert_eq!(get(&address, "/livez?verbose").status, 200);
    let posted = ask(
        &address,
        "POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nabc",
    );
    assert_eq!(posted.status, 405);
    assert!(posted.head.contains("Allow: GET, HEAD"), "{}", posted.head);
    let head = ask(&address, "HEAD /livez HTTP/1.1\r\nHost: x\r\n\r\n");
    assert_eq!((head.status, head.body.as_str()), (200, ""));
    assert!(head.head.contains("Content-Length: 5"), "{}", head.head);
    assert_eq!(ask(&address, "\x16\x03\x01 no HTTP\r\n\r\n").status, 400);
    let long = format!(
        "GET /metrics HTTP/1.1\r\nHost: x\r\nCookie: {}\r\n\r\n",
        "x".repeat(9000)
    );
    assert_eq!(ask(&address, &long).status, 431);
    worker.stopped().expect(0);
}

#[test]
fn an_endless_request_is_cut_off() {
    let (_admin, worker, address) = served(ANY_PORT);
    let mut socket = TcpStream::connect(&address).unwrap();
    let reader = socket.try_clone().unwrap();
    let writer = thread::spawn(move || {
        let piece = "X: y\r\n".repeat(100);
        let mut sent = 0;
        socket.write_all(b"GET / HTTP/1.1\r\n").unwrap();
        while socket.write_all(piece.as_bytes()).is_ok() {
            sent += piece.len();
        }
        sent
    });
    let mut answered = Vec::new();
    let _ = { reader }.read_to_end(&mut answered);
    assert!(answered.starts_with(b"HTTP/1.1 431"), "{answered:?}");
    // The bound allows for data that the kernel buffered but the worker never read.
    assert!(writer.join().unwrap() < 16 * 1024 * 1024);
    worker.stopped().expect(0);
}

/// Connects, and sends a request that lacks [`REST_OF_REQUEST`].
fn slow_client(address: &str) -> TcpStream {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.set_read_timeout(Some(env::DEADLINE)).unwrap();
    socket.write_all(b"GET /metrics HT").unwrap();
    socket
}

const REST_OF_REQUEST: &[u8] = b"TP/1.0\r\n\r\n";

/// Completes the request of a [`slow_client`]. Returns `false` if the server had already closed the connection.
fn is_still_served(mut socket: TcpStream) -> bool {
    let mut response = String::new();
    let _ = socket.write_all(REST_OF_REQUEST);
    let _ = socket.read_to_string(&mut response);
    response.starts_with("HTTP/1.1 200")
}

#[test]
fn slow_clients_block_neither_probes_nor_tasks() {
    let (admin, mut worker, address) = served(ANY_PORT);

    // The server closes a connection after five seconds, which would also end any blocking. A busy machine may take
    // that long for the probe and the task.
    env::with_set_up("slow clients that outlast a probe and a task", || {
        let slow = [(); 4].map(|()| slow_client(&address));

        // The server accepts clients in order, so after the probe it has accepted the slow clients.
        assert_eq!(get(&address, "/livez").status, 200);
        admin.publish(&["x"]);
        worker.event("done");

        slow.into_iter().all(is_still_served).then_some(())
    });
    worker.stopped().expect(0);
}

#[test]
#[ignore = "slow"]
fn a_full_server_evicts_slow_clients_for_a_probe() {
    // The server takes 16 clients at a time. Without eviction, the probe would wait for six timeouts of five seconds.
    const CLIENTS: usize = 100;
    const WAIT_WITHOUT_EVICTION: Duration = Duration::from_secs(29);

    let (_admin, worker, address) = served(ANY_PORT);
    let started = Instant::now();
    let slow = [(); CLIENTS].map(|()| slow_client(&address));
    assert_eq!(get(&address, "/livez").status, 200);
    let waited = started.elapsed();
    assert!(
        waited < WAIT_WITHOUT_EVICTION,
        "the probe waited {waited:?}"
    );

    // The server eventually closes every slow connection without a response.
    for mut socket in slow {
        let mut byte = [0];
        // The read must end with EOF or a reset, not a timeout.
        let ended = socket.read(&mut byte);
        let is_over = match ended {
            Ok(count) => count == 0,
            Err(error) => error.kind() == std::io::ErrorKind::ConnectionReset,
        };
        assert!(is_over);
    }
    worker.stopped().expect(0);
}
