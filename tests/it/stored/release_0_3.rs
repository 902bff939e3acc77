//! Marked groups, records of running senders and the lasting index of results, as 0.3.0 stored them.
//!
//! The fixtures were read from that release's queues; only the delay is shorter.

use super::release_0_2::{plain, print};
use super::stored;
use crate::env::{self, Admin, indexes};
use serde_json::json;

const SENT_AT: u64 = 1_798_346_462;

/// Two senders of one task, a worker that did one and failed the other, a sender of two groups, and a sender
/// that was killed. `LONG` stands for the first 256 bytes of a body.
const HISTORY: [&str; 9] = [
    r#"{"version":1,"writer":"01a2b5cd-4e8c-7348-8c9b-a3ed1e2b5160","host":"vm","pid":24292,"time_ms":1798346460851,"first":0,"last":true,"batch":{"id":"e800f6a5a02a","published":1,"confirmed":1}}"#,
    r#"{"version":1,"writer":"01a2b5cd-4ef6-77b6-b25b-b80ae78abe44","host":"vm","pid":24324,"time_ms":1798346460934,"first":0,"last":true,"batch":{"id":"b809d688e3ab","published":1,"confirmed":1}}"#,
    r#"{"version":1,"writer":"01a2b5cd-4f4a-70f2-a00d-2899dd6e7dfb","host":"vm","pid":24339,"time_ms":1798346461035,"first":0}"#,
    r#"{"version":1,"writer":"01a2b5cd-4f4a-70f2-a00d-2899dd6e7dfb","host":"vm","pid":24339,"time_ms":1798346462069,"first":0}
{"id":"01a2b5cd-4e97-7000-8000-e800f6a5a02a","body":"LONG","size":257,"digest":"37523678b0ae7be1","attempt":1,"outcome":"done","start_ms":1798346461035,"duration_us":7139,"slot":1}
{"id":"01a2b5cd-4f00-7000-8000-b809d688e3ab","body":"bad","attempt":1,"outcome":"failed","start_ms":1798346461046,"duration_us":7042,"slot":1,"exit_code":1,"error":"exit code 1"}"#,
    r#"{"version":1,"writer":"01a2b5cd-4f4a-70f2-a00d-2899dd6e7dfb","host":"vm","pid":24339,"time_ms":1798346462620,"first":2,"last":true}"#,
    r#"{"version":1,"writer":"01a2b5cd-55ae-7138-abb5-9782d5780a7e","host":"vm","pid":24490,"time_ms":1798346462639,"first":0,"batch":{"id":"97818990f183","published":0,"confirmed":0}}"#,
    r#"{"version":1,"writer":"01a2b5cd-55ae-7138-abb5-9782d5780a7e","host":"vm","pid":24490,"time_ms":1798346462670,"first":0,"last":true,"batch":{"id":"97818990f183","published":2,"confirmed":2}}"#,
    r#"{"version":1,"writer":"01a2b5cd-55ee-703a-988a-e856d900d2c5","host":"vm","pid":24507,"time_ms":1798346462702,"first":0,"batch":{"id":"e8550c0bbd85","published":0,"confirmed":0}}"#,
    r#"{"version":1,"writer":"01a2b5cd-55ee-703a-988a-e856d900d2c5","host":"vm","pid":24507,"time_ms":1798346467716,"first":0,"batch":{"id":"e8550c0bbd85","published":1,"confirmed":1}}"#,
];

fn long() -> String {
    "x".repeat(256)
}

/// The job of [`HISTORY`]: two groups and the killed sender's task are waiting, and one task awaits its retry.
fn recorded_job() -> Admin {
    let group = json!({ "task-group": "2" });
    let retried = json!({ "task-attempts": "1", "task-failed-on": "2899dd6e7dfb @vm" });
    let delay = json!({
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": "Q",
        "x-dead-letter-strategy": "at-least-once",
        "x-message-ttl": 1000,
        "x-overflow": "reject-publish",
        "x-queue-type": "quorum",
    });
    let stream = json!({
        "x-max-length-bytes": 64_000_000,
        "x-queue-type": "stream",
        "x-stream-max-segment-size-bytes": 2_000_000,
    });
    let history = HISTORY.map(|lines| plain(&(lines.replace("LONG", &long()) + "\n")));
    stored(&json!({
        "Q": [{}, [
            ["a\nb\n", "01a2b5cd-55c4-7000-8000-97818990f183", group, null, "1", null, SENT_AT],
            ["c\n", "01a2b5cd-55c4-7000-8001-97818990f183", group, null, "2", null, SENT_AT],
            ["slow", "01a2b5cd-5601-7000-8000-e8550c0bbd85", {}, null, "1", null, SENT_AT],
        ]],
        "Q.delay.1000": [delay, [
            ["bad", "01a2b5cd-4f00-7000-8000-b809d688e3ab", retried, "1000", "1", null, SENT_AT - 2],
        ]],
        "Q.history": [stream, history],
    }))
}

#[test]
fn a_recorded_job_is_read_and_continued() {
    let admin = recorded_job();
    for (line, text) in [
        ("history", "sent 5+, done 1, dead 0, cancelled 0"),
        ("history", "sender vm:24507 is still sending, or was killed"),
        // The lines of a marked group fill a placeholder without their newlines.
        (
            "--history --quiet --max-tasks 4 -X -- printf <%s> {}",
            "<a><b><c><slow><bad>",
        ),
        ("history", "sent 5+, done 5, dead 0, cancelled 0"),
        ("history list --body bad", "done   #2"),
    ] {
        let printed = print(&admin, line);
        assert!(printed.contains(text), "{line}: {printed}");
    }
    print(&admin, "delete --yes");
}

#[test]
fn a_long_body_is_found_by_its_digest() {
    let admin = recorded_job();
    let attempts = |end| print(&admin, &format!("history list --body {}{end}", long()));
    assert!(attempts('a').contains("01a2b5cd-4e97-7000-8000-e800f6a5a02a"));
    assert_eq!(attempts('b'), "");
    print(&admin, "delete --yes");
}

/// The results `night`, in an index that does not expire.
fn indexed_results() -> Admin {
    const RUN: &str = "01a2b5cd-7919-745c-9d5e-10ebcec1d440";
    let index = json!({
        "x-max-length": 10_000,
        "x-max-length-bytes": 1_048_576,
        "x-queue-type": "classic",
        "x-single-active-consumer": true,
    });
    let kept = json!({ "x-expires": 604_800_000, "x-queue-type": "classic" });
    let result = json!({
        "task-body": "one",
        "task-duration-ms": "5",
        "task-exit-code": "0",
        "task-host": "vm",
        "task-id": "01a2b5cd-7969-7000-8000-10ea7586fdf1",
        "task-outcome": "done",
        "task-size": "3",
        "task-started-at": "1798346471876",
        "task-stderr": "",
    });
    let state = |sent, closed| {
        let run =
            json!({ "sent": sent, "done": "", "failed": "", "begun": true, "closed": closed });
        plain(&json!({ "runs": { RUN: run } }).to_string())
    };
    stored(&json!({
        "Q": [{}, []],
        "Q.index.results": [index, [plain("night")]],
        "Q.results.night": [kept, [["one", "01a2b5cd-79c9-7000-911f-9b00e6b4e0e3", result, null, format!("{RUN}/1")]]],
        "Q.results.night.state": [kept, [state("", false), state("1", true)]],
    }))
}

#[test]
fn a_sender_extends_the_index() {
    let admin = indexed_results();
    let arguments = ["--results", "day", "--each", "two"];
    env::new_task(env::shared(), &admin.queue, &arguments).expect(0);
    let deleted = print(&admin, "delete --yes");
    for text in [".results.night (1 result)", ".results.day", indexes::INDEX] {
        assert!(deleted.contains(text), "{deleted}");
    }
}

#[test]
fn indexed_results_are_collected_with_their_index() {
    let admin = indexed_results();
    let collected = env::new_task(env::shared(), &admin.queue, &["--collect", "night"]);
    assert_eq!(collected.expect(0).stdout.trim_end(), "one");
    assert!(!indexes::has_index(&admin));
}
