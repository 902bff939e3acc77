//! Unusual and invalid responses from a mock management API.

use super::{NOT_SHOWN, status};
use crate::env::{self, Admin, Ended, Http, Kind, spawn};
use rustix::process::Signal;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

const PASSWORD: &str = "hunter2";

fn admin(what: &str) -> Admin {
    Admin::with_queue(env::shared(), what, Kind::Plain)
}

fn url(server: &Http) -> String {
    format!("http://me:{PASSWORD}@{}", server.address)
}

/// Formats an HTTP response.
fn http(status: &str, body: &str) -> String {
    let length = body.len();
    format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}")
}

/// Sends nothing until the client disconnects.
fn silence(_: u32, mut socket: TcpStream) {
    let _ = socket.read(&mut [0]);
}

/// Asserts that the status is printed without the API's counts and with one warning, in bounded memory.
fn expect_failure(queue: &str, server: &Http) -> Ended {
    let command = status(env::shared(), queue, &["--management", &url(server)]);
    let (ended, peak) = spawn(command).ended_with_peak();
    let counts = "\nwaiting 0, running 0, delayed 0, dead 0\n";
    assert!(ended.stdout.contains(counts), "{ended}");
    assert_eq!(ended.stderr.matches(NOT_SHOWN).count(), 1, "{ended}");
    assert_eq!(ended.stderr.lines().count(), 1, "{ended}");
    assert!(!ended.stderr.contains(PASSWORD), "{ended}");
    assert!(peak < 64 * 1024, "{peak} KiB\n{ended}");
    ended.expect(0)
}

#[test]
#[ignore = "slow"]
fn invalid_response_warns_and_keeps_the_status() {
    let admin = admin("bad-answers");
    let reason = "{\"error\":\"x\",\"reason\":\"no\\u001b[2J such luck\"}";
    for (response, expected) in [
        (http("401 No", "{}"), "refuses user `me` (HTTP 401)"),
        (http("403 No", reason), r"(HTTP 403: no\x1b[2J such luck)"),
        (
            http("401 No", "{\"reason\":\"Not management user\"}"),
            "the tag `management` is needed",
        ),
        (http("404 No", "{}"), "the queue was not found"),
        (
            http("200 OK", "{\"messages_unacknowledged\":-1.5}"),
            "it reports no count for queue",
        ),
        (http("200 OK", &"[".repeat(200_000)), "not a management API"),
        (http("500 Oh", reason), r"HTTP 500: no\x1b[2J such luck"),
        (
            format!("HTTP/1.1 200 OK\r\nX: {}\r\n\r\n", "y".repeat(300_000)),
            "its response is too large",
        ),
        ("AMQP\0\0\u{9}\u{1}".to_owned(), "does not speak HTTP"),
        (String::new(), "is the plugin enabled"),
        (
            "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n{".to_owned(),
            "cannot query",
        ),
    ] {
        let server = Http::serve(move |_, mut socket| {
            let _ = socket.write_all(response.as_bytes());
        });
        expect_failure(&admin.queue, &server).says(expected);
    }
}

#[test]
#[ignore = "slow"]
fn endless_responses_are_abandoned() {
    let admin = admin("endless");
    let drip = |_, mut socket: TcpStream| {
        let _ = socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while socket.write_all(b" ").is_ok() {
            thread::sleep(Duration::from_millis(50));
        }
    };
    let flood = |_, mut socket: TcpStream| {
        let _ = socket.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while socket.write_all(&[b' '; 4096]).is_ok() {}
    };
    thread::scope(|scope| {
        for (server, expected) in [
            (Http::serve(silence), "the request timed out"),
            (Http::serve(drip), "the request timed out"),
            (Http::serve(flood), "its response is too large"),
        ] {
            let queue = &admin.queue;
            scope.spawn(move || expect_failure(queue, &server).says(expected));
        }
    });
}

#[test]
fn refused_connection_mentions_the_plugin() {
    let admin = admin("no-api");
    let free = std::net::TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let url = format!("http://{}", free.local_addr().unwrap());
    drop(free);
    let command = status(env::shared(), &admin.queue, &["--management", &url]);
    let expected = "connection refused; is the port right, and is the plugin enabled \
                (rabbitmq-plugins enable rabbitmq_management)?";
    spawn(command)
        .ended()
        .expect(0)
        .says(NOT_SHOWN)
        .says(expected);
}

#[test]
fn neither_proxies_nor_redirects_get_the_password() {
    let admin = admin("proxied");
    let other = Http::serve(|_, _| {});
    let to = format!(
        "HTTP/1.1 302 Found\r\nLocation: http://{}/\r\nContent-Length: 0\r\n\r\n",
        other.address
    );
    let server = Http::serve(move |_, mut socket| {
        let _ = socket.write_all(to.as_bytes());
    });
    let mut command = status(
        env::shared(),
        &admin.queue,
        &["--management", &url(&server)],
    );
    for name in [
        "http_proxy",
        "HTTP_PROXY",
        "https_proxy",
        "HTTPS_PROXY",
        "all_proxy",
        "ALL_PROXY",
    ] {
        command.env(name, format!("http://{}", other.address));
    }
    let expected = "redirects (HTTP 302), which is not followed";
    spawn(command).ended().expect(0).says(expected);
    assert_eq!(other.requests(), [""; 0]);
    assert_eq!(server.requests().len(), 1);
}

#[test]
#[ignore = "slow"]
fn watch_warns_once_and_recovers() {
    let admin = admin("watch-api");
    let server = Http::serve(|number, mut socket| {
        let response = match number {
            0 | 1 => http("500 Oh", "{}"),
            _ => http("200 OK", "{\"messages_unacknowledged\":7}"),
        };
        let _ = socket.write_all(response.as_bytes());
    });
    let arguments = [
        "--watch",
        "--log-format",
        "json",
        "--management",
        &url(&server),
    ];
    let mut watching = spawn(status(env::shared(), &admin.queue, &arguments));
    let mut event = watching.event("status");
    assert!(event["unacknowledged"].is_null(), "{event}");
    while event["unacknowledged"].is_null() {
        event = watching.event("status");
    }
    assert_eq!(event["unacknowledged"], 7);
    watching.signal(Signal::INT);
    let ended = watching.ended().expect(0);
    assert_eq!(ended.stderr.matches(NOT_SHOWN).count(), 1, "{ended}");
}

#[test]
#[cfg(target_os = "linux")]
#[ignore = "real time"]
fn pending_request_hides_the_password_and_is_interruptible() {
    let admin = admin("ps-api");
    let server = Http::serve(silence);
    let joined = format!("--management={}", url(&server));
    for arguments in [&["--management", &url(&server)][..], &[&joined]] {
        let before = server.requests().len();
        let running = spawn(status(env::shared(), &admin.queue, arguments));
        env::wait_for("the question", || {
            (server.requests().len() > before).then_some(())
        });
        let shown = std::fs::read(format!("/proc/{}/cmdline", running.id())).unwrap();
        let shown = String::from_utf8(shown).unwrap();
        assert!(shown.contains("http://me:***@"), "{shown}");
        assert!(!shown.contains(PASSWORD), "{shown}");

        // A command that sat out the request would report its timeout.
        running.signal(Signal::INT);
        let ended = running.ended().expect(130).says("interrupted");
        assert!(!ended.stderr.contains("timed out"), "{ended}");
    }
}

#[test]
fn invalid_url_fails_immediately() {
    let wrong = ["--management", "http://me:hunter2#@h"];
    let ended = spawn(status(env::shared(), "any", &wrong)).ended();
    let ended = ended.expect(78);
    assert!(!ended.stderr.contains(PASSWORD), "{ended}");
    ended.says("the URL of the management API cannot be used");
    // The variable may be set globally, but only `status` and `wait` read it.
    let admin = admin("no-status");
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker
        .args(["dead", "list"])
        .env("AMQP_MANAGEMENT_URL", "nonsense");
    spawn(worker).ended().expect(0);
}

#[test]
fn speaks_http_1_1_and_reads_chunked_responses() {
    let admin = admin("chunked");
    let server = Http::serve(|_, mut socket| {
        let _ = socket.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n");
        for chunk in ["{\"messages_unack", "nowledged\":7}", ""] {
            let _ = write!(socket, "{:x}\r\n{chunk}\r\n", chunk.len());
        }
        // Keep the connection open, as a proxy does.
        silence(0, socket);
    });
    let command = status(
        env::shared(),
        &admin.queue,
        &["--management", &url(&server)],
    );
    let ended = spawn(command).ended().expect(0);
    assert!(ended.stdout.contains("unacknowledged 7"), "{ended}");
    assert!(server.requests()[0].contains(" HTTP/1.1\r\n"));
}

#[test]
fn wait_succeeds_only_once_the_api_has_shown_no_task() {
    let admin = admin("wait");
    let wait = |server: &Http| {
        let mut command = env::on("worker", &env::shared().url, &admin.queue);
        command.args(["wait", "--retry-for", "1s", "--management", &url(server)]);
        spawn(command)
    };

    let broken =
        Http::serve(|_, mut socket| drop(socket.write_all(http("503 No", "{}").as_bytes())));
    wait(&broken).ended().expect(69).says("omit --management");

    // The API fails once, then shows a task until the test releases it.
    let is_held = Arc::new(AtomicBool::new(true));
    let shows_task = Arc::clone(&is_held);
    let has_failed = AtomicBool::new(false);
    let flaky = Http::serve(move |_, mut socket| {
        let held = u8::from(shows_task.load(Ordering::SeqCst));
        let counts = format!(r#"{{"messages_unacknowledged": {held}, "items": []}}"#);
        let status = if has_failed.swap(true, Ordering::SeqCst) {
            "200 OK"
        } else {
            "503 No"
        };
        let _ = socket.write_all(http(status, &counts).as_bytes());
    });

    let mut waiting = wait(&flaky);
    env::wait_for("further requests", || {
        (flaky.requests().len() > 6).then_some(())
    });
    assert!(!waiting.has_exited());
    is_held.store(false, Ordering::SeqCst);
    waiting.ended().expect(0);
}
