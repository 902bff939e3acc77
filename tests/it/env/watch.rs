//! An HTTP client for `worker --metrics`.

use super::{Running, wait_for};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::net::UnixStream;
use std::path::Path;

/// An HTTP response.
#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    pub head: String,
    pub body: String,
}

/// Reads the metrics address from the worker's stderr.
pub fn metrics_address(worker: &mut Running) -> String {
    let line = worker.message("metrics are at http://");
    let (_, rest) = line.split_once("http://").unwrap();
    rest.trim_end_matches("/metrics").to_owned()
}

/// Sends `request` verbatim and returns the response.
pub fn ask(address: &str, request: &str) -> HttpResponse {
    let mut socket = TcpStream::connect(address).unwrap();
    socket.write_all(request.as_bytes()).unwrap();
    answer(&mut socket)
}

/// Sends a GET request over TCP.
pub fn get(address: &str, path: &str) -> HttpResponse {
    ask(address, &format!("GET {path} HTTP/1.1\r\nHost: x\r\n\r\n"))
}

/// Sends a GET request over a Unix socket.
pub fn get_from_file(socket: &Path, path: &str) -> HttpResponse {
    let mut socket = UnixStream::connect(socket).unwrap();
    write!(socket, "GET {path} HTTP/1.0\r\n\r\n").unwrap();
    answer(&mut socket)
}

/// Reads a response until EOF.
pub fn answer(socket: &mut impl Read) -> HttpResponse {
    let mut text = String::new();
    socket.read_to_string(&mut text).unwrap();
    let (head, body) = text.split_once("\r\n\r\n").unwrap_or((&text, ""));
    let status = head.split(' ').nth(1).and_then(|code| code.parse().ok());
    HttpResponse {
        status: status.unwrap_or_else(|| panic!("no answer: {text:?}")),
        head: head.to_owned(),
        body: body.to_owned(),
    }
}

/// Waits until `/readyz` returns `status` with `text` in its body.
pub fn wait_for_readiness(address: &str, status: u16, text: &str) {
    wait_for(&format!("/readyz: {status} {text}"), || {
        let answer = get(address, "/readyz");
        (answer.status == status && answer.body.contains(text)).then_some(())
    });
}

/// A worker's samples, keyed by metric name and sorted labels.
pub fn numbers(address: &str) -> BTreeMap<String, f64> {
    let answer = get(address, "/metrics");
    assert_eq!(answer.status, 200, "{answer:?}");
    let samples = answer.body.lines().filter(|line| !line.starts_with('#'));
    samples
        .map(|line| {
            let (series, number) = line.rsplit_once(' ').unwrap();
            (ordered(series), number.parse().unwrap())
        })
        .collect()
}

/// Sorts the labels of a series by name.
fn ordered(series: &str) -> String {
    let Some((name, labels)) = series.trim_end_matches('}').split_once('{') else {
        return series.to_owned();
    };
    let mut labels: Vec<&str> = labels.split(',').collect();
    labels.sort_unstable();
    format!("{name}{{{}}}", labels.join(","))
}

/// Waits until the series `task_worker_NAME` of `queue` with these further labels has this number.
pub fn counts(address: &str, queue: &str, name: &str, labels: &str, number: f64) {
    let series = ordered(&format!("task_worker_{name}{{queue=\"{queue}\"{labels}}}"));
    wait_for(&format!("{series} {number}"), || {
        (numbers(address).get(&series) == Some(&number)).then_some(())
    });
}
