//! Listen addresses for `--metrics`.

use crate::env::watch::get_from_file;
use crate::env::{self, Admin, Ended, Scratch, command, spawn};
use std::net::TcpListener;
use std::path::Path;

/// Runs a worker that is expected to fail to listen on `address`.
fn refused(address: &str) -> Ended {
    let mut worker = command("worker");
    worker.args(["-u", &env::shared().url, "-q", "it-never-declared"]);
    worker.args(["--dot", "1s", "--metrics", address]);
    spawn(worker).ended()
}

#[test]
fn a_unix_socket_is_served_and_removed() {
    let broker = env::shared();
    let admin = Admin::new(broker, "socket");
    let socket = Scratch::path("metrics");
    let mut worker = env::worker(broker, &admin.queue, &["--metrics", socket.as_str()]);
    worker.message("metrics are at /metrics of ");
    let path = Path::new(socket.as_str());
    assert_eq!(get_from_file(path, "/livez").status, 200);
    worker.stopped().expect(0);
    assert!(!path.exists());
}

#[test]
fn an_unusable_address_is_reported_at_startup() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = taken.local_addr().unwrap().to_string();
    let expected = format!("cannot listen on {taken} (--metrics): Address already in use");
    refused(&taken).expect(78).says(&expected);
    refused("/nowhere/metrics.sock")
        .expect(78)
        .says("No such file");
    // This address is reserved for documentation, so no host has it.
    let foreign = "192.0.2.1:9090";
    refused(foreign).expect(78).says(foreign);
}
