//! Misbehaving HTTP clients and their effect on other clients.

use super::ANY_PORT;
use crate::env::watch::{ask, counts, get, metrics_address};
use crate::env::{self, Admin, Running};
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::thread;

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

#[test]
#[ignore = "slow"]
fn slow_clients_block_neither_probes_nor_tasks() {
    let (admin, worker, address) = served(ANY_PORT);
    // Opens more connections than the server allows, each with an incomplete request.
    let slow: Vec<TcpStream> = (0..100)
        .map(|_| {
            let mut socket = TcpStream::connect(&address).unwrap();
            socket.write_all(b"GET /metrics HT").unwrap();
            socket
        })
        .collect();
    assert_eq!(get(&address, "/livez").status, 200);
    env::new_task(env::shared(), &admin.queue, &["x"]).expect(0);
    let outcome = ",outcome=\"done\"";
    counts(&address, &admin.queue, "tasks_total", outcome, 1.0);
    // The server eventually closes every slow connection without a response.
    for mut socket in slow {
        socket.set_read_timeout(Some(env::DEADLINE)).unwrap();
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
