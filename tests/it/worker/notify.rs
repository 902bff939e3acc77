//! Service manager notifications (`NOTIFY_SOCKET`).

use crate::env::{self, Admin, Gate, Proxy, Running, Scratch, command, new_task, spawn};
use rustix::process::Signal;
use std::os::unix::net::UnixDatagram;
use std::process::Command;
use std::time::Instant;

/// A fake service manager.
struct Manager {
    socket: UnixDatagram,
    /// The lines received so far.
    seen: Vec<String>,
}

impl Manager {
    fn at(path: &Scratch) -> Self {
        let socket = UnixDatagram::bind(path.as_str()).unwrap();
        socket.set_read_timeout(Some(env::DEADLINE)).unwrap();
        let seen = Vec::new();
        Self { socket, seen }
    }

    /// Waits for a line with the given prefix. Fails if a prefix in `not_before` arrives first.
    fn wait_for_line(&mut self, prefix: &str, not_before: &[&str]) {
        let deadline = Instant::now() + env::DEADLINE;
        loop {
            let mut message = [0; 4096];
            let count = self.socket.recv(&mut message);
            let count = count.unwrap_or_else(|why| panic!("no {prefix}: {why}; {:?}", self.seen));
            assert!(Instant::now() < deadline, "no {prefix}: {:?}", self.seen);
            let text = std::str::from_utf8(&message[..count]).unwrap();
            self.seen.extend(text.lines().map(str::to_owned));
            let is_early = |line: &&str| not_before.iter().any(|prefix| line.starts_with(prefix));
            assert_eq!(text.lines().find(is_early), None, "before {prefix}");
            if text.lines().any(|line| line.starts_with(prefix)) {
                return;
            }
        }
    }

    /// The number of received lines with the given prefix.
    fn count(&self, prefix: &str) -> usize {
        let lines = self.seen.iter();
        lines.filter(|line| line.starts_with(prefix)).count()
    }
}

fn worker(url: &str, queue: &str, socket: &str, options: &[&str]) -> Command {
    let mut worker = command("worker");
    worker.args(["-u", url, "-q", queue, "--log-format", "json"]);
    worker.args(options).env("NOTIFY_SOCKET", socket);
    worker
}

#[test]
fn a_worker_notifies_startup_status_and_shutdown() {
    let broker = env::shared();
    let proxy = Proxy::start(&broker.url);
    let admin = Admin::new(broker, "notify");
    let socket = Scratch::path("notify");
    let mut manager = Manager::at(&socket);
    let gate = Gate::new();
    proxy.stall();
    let options = ["-j", "4", "--connect-timeout", "1s"];
    let mut worker = worker(&proxy.url, &admin.queue, socket.as_str(), &options);
    worker.env("WATCHDOG_USEC", "60000000");
    worker.arg("--").args(gate.before("true"));
    let mut worker = spawn(worker);
    let ready = ["READY=1"];
    manager.wait_for_line("EXTEND_TIMEOUT_USEC=30000000", &ready);
    worker.message("retrying");
    proxy.restore();
    manager.wait_for_line("READY=1", &["STOPPING=1"]);
    assert_eq!(manager.count("STATUS=waiting for the broker"), 1);
    assert!(manager.count("WATCHDOG=1") >= 1);
    for body in ["1", "2"] {
        new_task(broker, &admin.queue, &[body]).expect(0);
    }
    let stopping = ["STOPPING=1"];
    manager.wait_for_line("STATUS=2 of 4 slots busy, 0 done, 0 dead", &stopping);
    proxy.stall();
    proxy.cut();
    manager.wait_for_line("STATUS=not connected, 2 of 4 slots busy", &stopping);
    proxy.restore();
    manager.wait_for_line(
        "STATUS=2 of 4 slots busy",
        &["READY=1", "EXTEND", "STOPPING=1"],
    );
    worker.signal(Signal::TERM);
    manager.wait_for_line("STOPPING=1", &ready);
    manager.wait_for_line("STATUS=draining, 2 of 4 slots busy", &ready);
    assert!(manager.count("EXTEND_TIMEOUT_USEC=") >= 2);
    gate.open();
    worker.ended().expect(0);
    assert_eq!(manager.count("READY=1"), 1);
    assert_eq!(manager.count("STOPPING=1"), 1);
}

#[test]
fn the_launcher_of_hosts_notifies_in_place_of_its_workers() {
    let broker = env::shared();
    let proxy = Proxy::start(&broker.url);
    let admin = Admin::new(broker, "notify-hosts");
    let socket = Scratch::path("notify-hosts");
    let mut manager = Manager::at(&socket);
    let gate = Gate::new();

    proxy.stall();
    let options = ["-S", "1/:", "--connect-timeout", "1s"];
    let mut launcher = worker(&proxy.url, &admin.queue, socket.as_str(), &options);
    launcher.env("WATCHDOG_USEC", "1000000");
    launcher.arg("--").args(gate.before("true"));
    let mut launcher = spawn(launcher);
    let (ready, stopping) = (["READY=1"], ["STOPPING=1"]);
    launcher.message("retrying");
    manager.wait_for_line("EXTEND_TIMEOUT_USEC=", &ready);
    manager.wait_for_line("STATUS=0 of 1 hosts started", &ready);

    proxy.restore();
    manager.wait_for_line("READY=1", &stopping);
    manager.wait_for_line("WATCHDOG=1", &["READY=1", "EXTEND", "STOPPING=1"]);

    new_task(broker, &admin.queue, &["x"]).expect(0);
    launcher.event("received");
    launcher.signal(Signal::TERM);
    manager.wait_for_line("STOPPING=1", &ready);
    manager.wait_for_line("EXTEND_TIMEOUT_USEC=", &["READY=1", "STOPPING=1"]);
    gate.open();
    launcher.ended().expect(0);

    // A worker that had inherited the socket would have sent its own status lines.
    let mut statuses = manager
        .seen
        .iter()
        .filter(|line| line.starts_with("STATUS="));
    let is_from_launcher = statuses.all(|line| line.ends_with("hosts started"));
    assert!(is_from_launcher, "{:?}", manager.seen);
}

#[test]
fn an_unreachable_manager_causes_one_warning() {
    let broker = env::shared();
    for socket in ["/nowhere/notify", "not-a-socket"] {
        let admin = Admin::new(broker, "nobody");
        let mut worker: Running = spawn(worker(&broker.url, &admin.queue, socket, &["--dot=1s"]));
        worker.event("waiting");
        new_task(broker, &admin.queue, &["x"]).expect(0);
        worker.event("done");
        let ended = worker.stopped().expect(0);
        let warnings = ended.stderr.matches("cannot notify the service manager");
        assert_eq!(warnings.count(), 1, "{ended}");
    }
}
