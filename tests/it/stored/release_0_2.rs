//! Groups, histories, indexes, pauses and further headers, as 0.2.0 stored them.
//!
//! The fixtures were read from that release's queues; only the paths are shorter.

use super::format_3::{announce_stream, persistent, text};
use super::{administer, stored};
use crate::env::{self, Admin, indexes, sh, worker_with};
use amiquip::{Connection, FieldTable, Publish};
use serde_json::{Value, json};

/// Two senders, and a worker that failed one task and did another.
const HISTORY: [&str; 4] = [
    r#"{"version":1,"writer":"01a2b21d-36d0-703e-a18d-1a0da6a583a7","host":"vm","pid":19467,"time_ms":1798284588819,"first":0,"last":true,"batch":{"id":"91527a6d1e3b","published":1,"confirmed":1}}
"#,
    r#"{"version":1,"writer":"01a2b21d-3757-722b-a9fd-ddfb3b61594c","host":"vm","pid":19490,"time_ms":1798284588907,"first":0,"last":true,"batch":{"id":"ddfa9fd5cb0e","published":2,"confirmed":2}}
"#,
    r#"{"version":1,"writer":"01a2b21d-37c5-77ac-9ad0-719006d52dca","host":"vm","pid":19503,"time_ms":1798284589028,"first":0}
"#,
    r#"{"version":1,"writer":"01a2b21d-37c5-77ac-9ad0-719006d52dca","host":"vm","pid":19503,"time_ms":1798284589089,"first":0,"last":true}
{"id":"report","key":"01a2b21d-370f-7000-8000-91527a6d1e3b","body":"bad","attempt":1,"outcome":"dead","start_ms":1798284589030,"duration_us":7898,"slot":1,"exit_code":3,"error":"exit code 3","stderr":"err bad","log":"/logs/report.1.log"}
{"id":"01a2b21d-3762-7000-8000-ddfa9fd5cb0e","body":"a\nb\n","attempt":1,"outcome":"done","start_ms":1798284589084,"duration_us":2563,"slot":1,"stderr":"err a","log":"/logs/01a2b21d-3762-7000-8000-ddfa9fd5cb0e.1.log"}
"#,
];

pub fn plain(body: &str) -> Value {
    json!([body, null, {}])
}

/// The job of [`HISTORY`]: one group still waits, and one task is a dead letter.
fn recorded_job() -> Admin {
    const SENT_AT: u64 = 1_798_284_588;
    let failure = json!({
        "task-attempts": "1",
        "task-error": "exit code 3",
        "task-failed-at": "2026-12-26T11:29:49.037Z",
        "task-failure-id": "01a2b21d-37ed-7000-951f-f30eb88549d0",
        "task-host": "vm",
        "task-key": "01a2b21d-370f-7000-8000-91527a6d1e3b",
        "task-log": "/logs/report.1.log",
        "task-queue": "Q",
        "task-stderr": "err bad\n",
    });
    let stream = json!({
        "x-max-length-bytes": 64_000_000,
        "x-queue-type": "stream",
        "x-stream-max-segment-size-bytes": 2_000_000,
    });
    stored(&json!({
        "Q": [{}, [["c\n", "01a2b21d-3762-7000-8001-ddfa9fd5cb0e", {}, null, "2", null, SENT_AT]]],
        "Q.dead": [{ "x-queue-type": "classic" }, [["bad", "report", failure, null, "1", null, SENT_AT]]],
        "Q.history": [stream, HISTORY.map(plain)],
    }))
}

/// The standard output of a subcommand.
pub fn print(admin: &Admin, line: &str) -> String {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(line.split(' '));
    env::spawn(worker).ended().stdout
}

#[test]
fn a_recorded_job_is_read_and_continued() {
    let admin = recorded_job();
    for (line, text) in [
        ("history", "sent 3, done 1, dead 1, cancelled 0"),
        ("history list", "report bad; exit code 3; err bad"),
        ("history list", "/logs/report.1.log"),
        ("dead list", "/logs/report.1.log"),
        ("dead replay", "Replayed bad"),
        // The group has no header that marks it, so it keeps its newline.
        (
            "--history --quiet --max-tasks 2 -- printf <%s> {}",
            "<c\n><bad>",
        ),
        ("history", "sent 3, done 3, dead 0, cancelled 0"),
    ] {
        let printed = print(&admin, line);
        assert!(printed.contains(text), "{line}: {printed}");
    }
}

#[test]
fn a_log_file_is_not_overwritten() {
    let admin = stored(&json!({ "Q": [{}, [["x", "report", {}]]] }));
    let logs = tempfile::tempdir().unwrap();
    let log = logs.path().join("report.1.log");
    std::fs::write(&log, "out bad\nerr bad\n").unwrap();
    let options = ["--max-tasks=1", "--log-dir", logs.path().to_str().unwrap()];
    let worker = worker_with(env::shared(), &admin.queue, &options, &sh("cat"));
    worker.ended().expect(0);
    let text = std::fs::read_to_string(log).unwrap();
    assert!(text.starts_with("out bad\nerr bad\n"), "{text}");
}

/// A retry and the results `night`, which only the indexes reveal.
fn indexed_job() -> Admin {
    const RUN: &str = "01a2b21d-5046-75b8-83df-d2ae481a0763";
    let index = json!({
        "x-max-length": 10_000,
        "x-max-length-bytes": 1_048_576,
        "x-queue-type": "classic",
        "x-single-active-consumer": true,
    });
    let mut expiring_index = index.clone();
    expiring_index["x-expires"] = json!(604_800_000);
    let delay = json!({
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": "Q",
        "x-dead-letter-strategy": "at-least-once",
        "x-message-ttl": 77_000,
        "x-overflow": "reject-publish",
        "x-queue-type": "quorum",
    });
    let retried = json!({ "task-attempts": "1", "task-failed-on": "d272cf04a9f9" });
    let kept = json!({ "x-expires": 604_800_000, "x-queue-type": "classic" });
    let result = json!({
        "task-body": "one",
        "task-duration-ms": "4",
        "task-exit-code": "0",
        "task-host": "vm",
        "task-id": "01a2b21d-50a3-7000-8000-d2ac87761548",
        "task-outcome": "done",
        "task-size": "3",
        "task-started-at": "1798284595471",
        "task-stderr": "",
    });
    let state = |sent, closed| {
        let run =
            json!({ "sent": sent, "done": "", "failed": "", "begun": true, "closed": closed });
        plain(&json!({ "runs": { RUN: run } }).to_string())
    };
    stored(&json!({
        "Q": [{}, []],
        "Q.delay.77000": [delay, [["again", "01a2b21d-4755-7000-8000-10569746adde", retried, "77000", "1"]]],
        "Q.index.delays": [index, [plain("77000")]],
        "Q.index.results": [expiring_index, [plain("night")]],
        "Q.results.night": [kept, [["one", "01a2b21d-5113-7000-9752-fe194a1f601d", result, null, format!("{RUN}/1")]]],
        "Q.results.night.state": [kept, [state("", false), state("1", true)]],
    }))
}

#[test]
fn indexed_queues_are_deleted() {
    let admin = indexed_job();
    let deleted = print(&admin, "delete --yes");
    for text in [
        ".delay.77000 (1 task)",
        ".results.night (1 result)",
        ".index.delays",
        ".index.results",
    ] {
        assert!(deleted.contains(text), "{deleted}");
    }
}

#[test]
fn indexed_results_are_collected_with_their_index() {
    let admin = indexed_job();
    let collected = env::new_task(env::shared(), &admin.queue, &["--collect", "night"]);
    assert_eq!(collected.expect(0).stdout.trim_end(), "one");
    assert!(!indexes::has_index(&admin));
    administer(&admin, &["delete", "--yes"]);
}

#[test]
fn a_pause_and_a_cancelled_body_apply() {
    let stream = json!({
        "x-max-age": "90D",
        "x-queue-type": "stream",
        "x-stream-max-segment-size-bytes": 1_000_000,
    });
    let admin = stored(&json!({
        "Q": [{}, [["unwanted", "a", {}], ["wanted", "b", {}]]],
        "Q.cancelled": [stream, []],
    }));
    announce_stream(&admin);
    // These records count only if they came through the stream's exchange.
    let name = format!("{}.cancelled", admin.queue);
    let mut connection = Connection::insecure_open(&env::shared().url).unwrap();
    let channel = connection.open_channel(None).unwrap();
    channel
        .queue_bind(&name, &name, "", FieldTable::new())
        .unwrap();
    channel.enable_publisher_confirms().unwrap();
    let confirms = channel.listen_for_publisher_confirms().unwrap();
    for (id, record) in [
        (
            "01a2b21d-51d4-70c5-b314-2c32d3248c1d",
            r#"{"protocol":1,"record":"cancel-body","body_base64":"dW53YW50ZWQ="}"#,
        ),
        (
            "01a2b21d-59db-70b4-8f98-f4b4fbf8d6e7",
            r#"{"protocol":1,"record":"pause","host":"vm"}"#,
        ),
    ] {
        let properties = persistent(1_798_284_595)
            .with_message_id(id.to_owned())
            .with_headers([text("task-batch", "-")].into());
        let publish = Publish::with_properties(record.as_bytes(), &name, properties);
        channel.basic_publish(&name, publish).unwrap();
        confirms.recv_timeout(env::DEADLINE).unwrap();
    }
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--log-format=json", "--", "true"]);
    let mut worker = env::spawn(worker);
    worker.event("paused");
    assert_eq!(admin.ready(), 2);
    administer(&admin, &["resume"]);
    worker.event_of("cancelled", "unwanted");
    worker.event_of("done", "wanted");
}
