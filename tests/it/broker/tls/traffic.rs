//! Publishing, consuming and reconnecting over TLS.

use super::{LOCAL, REQUIRE_CLIENT_CERT, send, url};
use crate::env::{self, Admin, Certificates, Proxy, Scratch, Tls, command, spawn};

#[test]
#[ignore = "starts a broker"]
fn works_with_each_tls_version_and_host_form() {
    let tls = Tls::shared();
    let ca = tls.path("ca.pem");
    let queue = env::unique("tls");
    let [old, new, six] = tls.listen([
        (LOCAL, "server.pem", ", {versions, ['tlsv1.2']}"),
        (LOCAL, "server.pem", ", {versions, ['tlsv1.3']}"),
        ("::1", "server.pem", ""),
    ]);
    let urls = [
        tls.0.url.clone(),
        url("localhost", old),
        url(LOCAL, new),
        url("[::1]", six),
    ];
    for url in &urls {
        send(&["-u", url, "--cacert", &ca, "-q", &queue, url]).expect(0);
    }
    // `SSL_CERT_FILE` replaces the system's CA certificates.
    let mut system = command("new_task");
    system.env("SSL_CERT_FILE", &ca);
    system.args(["-u", &tls.0.url, "-q", &queue, "last"]);
    spawn(system).ended().expect(0);

    for url in &urls {
        let broker = ["-u", url, "--cacert", &ca, "-q", &queue];
        let mut worker = command("worker");
        worker
            .args(broker)
            .args(["--dot", "1s", "--max-tasks", "1"]);
        let ended = spawn(worker).ended().expect(0);
        assert!(ended.stdout.contains(url.as_str()), "{ended}");
    }
    let admin = Admin::new(&tls.0.plain(), "x");
    assert_eq!(admin.ready_in(&queue), 1);
}

#[test]
fn reads_concatenated_ca_files() {
    let tls = Tls::shared();
    let queue = env::unique("joined");
    let [ours, other] = ["ca.pem", "stranger-ca.pem"].map(|name| {
        let text = std::fs::read_to_string(tls.path(name)).unwrap();
        text.trim_end().to_owned()
    });
    let path = std::env::temp_dir().join(format!("{queue}.pem"));
    for content in [
        format!("\u{feff}{ours}\n"),
        format!("{other}{ours}\n"),
        format!("{ours}{other}"),
        format!("{other}\n\u{feff}{ours}\n"),
    ] {
        std::fs::write(&path, content).unwrap();
        let ca = path.to_str().unwrap();
        send(&["-u", &tls.0.url, "--cacert", ca, "-q", &queue, "x"]).expect(0);
    }
    std::fs::remove_file(&path).unwrap();
}

#[test]
#[ignore = "starts a broker"]
fn large_tasks_arrive_intact() {
    let tls = Tls::shared();
    let ca = tls.path("ca.pem");
    let queue = env::unique("large");
    // The content never repeats, and the sizes do not align with TLS records.
    let all: Vec<u8> = (0..3_000_001_u32).flat_map(u32::to_le_bytes).collect();
    let body = |number: usize| match number {
        19 => &all[..],
        _ => &all[number..][..1_000_001 + number],
    };
    // The first bodies fit into the socket buffer. The last does not, so the slow proxy blocks its
    // writes repeatedly.
    let slow = Proxy::slow(&tls.0.url);
    for number in 0..20 {
        let id = number.to_string();
        let file = Scratch::file("body", body(number));
        let url = if number < 19 { &tls.0.url } else { &slow.url };
        let task = ["--id", &id, "--body-file", file.as_str()];
        // A long interval keeps heartbeats from flushing stuck data.
        let broker = ["-u", url, "--cacert", &ca, "-q", &queue, "--heartbeat"];
        send(&[&broker[..], &["2m"], &task].concat()).expect(0);
    }
    let done = tempfile::tempdir().unwrap();
    let mut worker = command("worker");
    worker.args(["-u", &tls.0.url, "--cacert", &ca, "-q", &queue]);
    worker.args(["--quiet", "-j", "4", "-p", "20", "--exit-when-empty", "--"]);
    worker
        .args(["sh", "-c", "cat > \"$0/$TASK_ID\""])
        .arg(done.path());
    spawn(worker).ended().expect(0);
    for number in 0..20 {
        let found = std::fs::read(done.path().join(number.to_string())).unwrap();
        env::assert_same(&found, body(number));
    }
}

#[test]
#[ignore = "real time, starts a broker"]
fn heartbeats_keep_an_idle_connection_open() {
    let tls = Tls::shared();
    let ca = tls.path("ca.pem");
    let queue = env::unique("idle");
    let options = ["--cacert", &ca, "--heartbeat", "3s", "--dot", "12s"];
    let mut worker = env::worker(&tls.0, &queue, &options);
    let sent = env::new_task(&tls.0, &queue, &["--cacert", &ca, "four heartbeats."]);
    sent.expect(0);
    worker.event("done");
    let ended = worker.stopped().expect(0);
    assert_eq!(ended.events("disconnected").len(), 0, "{ended}");
    Admin::new(&tls.0.plain(), "x").expect_empty(&queue);
}

#[test]
#[ignore = "starts a broker"]
fn worker_reloads_certificates_on_reconnect() {
    let tls = Tls::shared();
    let files = Certificates::new();
    let [wanted] = tls.listen([(LOCAL, "server.pem", REQUIRE_CLIENT_CERT)]);
    let own = files.path("own.pem");
    std::fs::copy(tls.path("client+key.pem"), &own).unwrap();
    let url = url(LOCAL, wanted);
    let ca = tls.path("ca.pem");
    let queue = env::unique("renewed");
    let start = || {
        let mut worker = env::on("worker", &url, &queue);
        worker.args(["--dot", "1s", "--log-format", "json"]);
        worker.args(["--cacert", &ca, "--cert", &own, "--retry-for", "3s"]);
        let mut worker = spawn(worker);
        worker.event("waiting");
        worker
    };
    let close = || {
        let listed = tls
            .0
            .ctl(&["-q", "list_connections", "pid", "peer_cert_subject", "port"]);
        let port = wanted.to_string();
        for line in listed.lines().filter(|line| line.ends_with(&port)) {
            let pid = line.split_whitespace().next().unwrap();
            tls.0.ctl(&["-q", "close_connection", pid, "maintenance"]);
        }
    };
    let mut worker = start();
    // While the file is being replaced, its initial content is used.
    std::fs::write(&own, "").unwrap();
    close();
    worker.event("disconnected");
    worker.event("reconnected");
    // The broker rejects the new certificate, which proves that it was loaded.
    std::fs::copy(files.path("client+key.pem"), &own).unwrap();
    close();
    worker
        .ended()
        .expect(77)
        .says("the broker refused the certificate in");
}
