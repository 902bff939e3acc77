//! Data that the releases up to 1.2.0 stored in queues and files must stay readable.
//!
//! The fixtures were read from those releases' queues; only the delays are shorter.

/// Cancellations, batch IDs and replayed tasks, which f87a397 was the first release to store.
mod format_3;

/// Groups, histories, indexes, pauses and further headers, as 0.2.0 stored them.
mod release_0_2;

/// Marked groups, records of running senders and the lasting index of results, as 0.3.0 stored them.
mod release_0_3;

/// A run's record, success log and held output, as 0.4.0 stored them.
mod release_0_4;

/// A run's ledger, shell line and lists, as 0.5.0 stored them.
mod release_0_5;

/// A named run's digests, second list, failed input and held output, as 0.6.0 stored them.
mod release_0_6;

/// A killed attempt, an output without a stamp, and two jobs of one line, as 0.7.0 stored them.
mod release_0_7;

/// Stamps, a blocked attempt, file digests and a killed job with `--transfer`, as 0.8.0 stored them.
mod release_0_8;

/// A checkpoint, outputs that were set aside, and an interrupted job with `--transferfile`, as 0.9.0 stored them.
mod release_0_9;

/// Stamps with values, a completed older job, a host's alias and files of unfinished inputs, as 1.0.0 stored them.
mod release_1_0;

/// A retry and a dead letter with the headers for exchange and routing key, as 1.1.0 stored them.
mod release_1_1;

/// A job with a variable and a sample of its stdout, a blank input, and stamps without details, as 1.2.0 stored them.
mod release_1_2;

use crate::env::{self, Admin, Ended, Scratch, send_and_wait, sh, spawn, words, worker_with};
use amiquip::{AmqpProperties, AmqpValue, FieldTable};
use serde_json::{Value, json};

/// Tasks, some of them delayed, retried or dead. Releases differ in `dead_type`, the arguments of the
/// dead-letter queue, and in the `expiration` of delayed tasks. `Q` stands for the work queue.
fn tasks(dead_type: &Value, expiration: &Value) -> Value {
    let delay = json!({
        "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": "Q",
        "x-dead-letter-strategy": "at-least-once",
        "x-message-ttl": 1000,
        "x-overflow": "reject-publish",
        "x-queue-type": "quorum",
    });
    let failure = json!({
        "task-attempts": "1",
        "task-error": "exit code 3",
        "task-failed-at": "2026-11-23T18:45:55.451Z",
        "task-host": "vm",
        "task-queue": "Q",
        "task-stderr": "bad\n",
    });
    json!({
        "Q": [{}, [
            ["killer", "01a28fa0-21e0-735c-b3a0-1aea6d52e876", { "task-redeliveries": "1" }],
            ["plain", "01a28fa0-4060-7481-977b-d43983cfdb92", { "kind": "x" }],
        ]],
        "Q.dead": [dead_type, [
            ["fails", "01a28f9f-f6ae-77dc-8542-18cd5f34ead3", failure],
            ["hopeless", "01a28f9f-f6ae-77dc-8542-18cd5f34ead4", failure],
        ]],
        "Q.delay.1000": [delay, [
            ["again", "01a28f9f-fc63-75eb-ab39-e41910400f2d", { "task-attempts": "1" }, expiration],
            ["later", "01a28fa0-1894-7797-a3d0-c03cc37cffd3", {}, expiration],
        ]],
    })
}

/// Four tasks: three have a result, and one is waiting. `journal` has the sender's first and last record.
fn results(journal: [&str; 2]) -> Value {
    const RUN: &str = "01a28fa0-4775-742d-b936-f9e16013b5db";
    let kept = json!({ "x-expires": 604_800_000, "x-queue-type": "classic" });
    let result = |number: u32, body: &str, outcome: &str, code: &str| {
        let mut headers = json!({
            "task-body": body,
            "task-duration-ms": "26",
            "task-exit-code": code,
            "task-host": "vm",
            "task-id": format!("01a28fa0-48b6-77c9-86be-1c04d785862{number}"),
            "task-outcome": outcome,
            "task-size": body.len().to_string(),
            "task-started-at": "1797705977209",
            "task-stderr": "",
        });
        if code != "0" {
            headers["task-error"] = json!(format!("exit code {code}"));
        }
        let id = format!("01a28fa0-4e3e-7000-8000-00000000000{number}");
        json!([
            format!("{body}\n"),
            id,
            headers,
            null,
            format!("{RUN}/{number}")
        ])
    };
    let state = |of: &str| json!([format!(r#"{{"runs":{{"{RUN}":{of}}}}}"#), null, {}]);
    json!({
        "Q": [{}, [[
            "last", "01a28fa0-48b6-77c9-86be-1c0757e9e4b1", {}, null, format!("{RUN}/4"), "Q.results.night",
        ]]],
        "Q.results.night": [kept, [
            result(1, "one", "done", "0"),
            result(2, "two", "done", "0"),
            result(3, "bad", "dropped", "1"),
        ]],
        "Q.results.night.state": [kept, journal.map(state)],
    })
}

/// Declares and fills `queues`, which maps each name to its arguments and its messages. A message
/// is its body, ID and headers, and optionally its expiration, correlation ID, reply address and time.
fn stored(queues: &Value) -> Admin {
    let admin = Admin::new(env::shared(), "stored");
    let named = |text: &str| match text.strip_prefix('Q') {
        Some(rest) => format!("{}{rest}", admin.queue),
        None => text.to_owned(),
    };
    let table = |values: &Value| -> FieldTable {
        let values = values.as_object().unwrap().iter();
        let values = values.map(|(name, value)| {
            let number = value.as_i64().map(AmqpValue::LongLongInt);
            let text = || AmqpValue::LongString(named(value.as_str().unwrap()));
            let flag = value.as_bool().map(AmqpValue::Boolean);
            (name.clone(), number.or(flag).unwrap_or_else(text))
        });
        values.collect()
    };
    for (queue, content) in queues.as_object().unwrap() {
        let queue = named(queue);
        admin.declare_with(&queue, table(&content[0]));
        let messages = content[1].as_array().unwrap().iter().map(|message| {
            let text = |index: usize| Some(named(message.get(index)?.as_str()?));
            let mut properties = AmqpProperties::default().with_delivery_mode(2);
            if message[2] != json!({}) {
                properties = properties.with_headers(table(&message[2]));
            }
            if let Some(id) = text(1) {
                let sent_at = message[6].as_u64().unwrap_or(1_797_705_966);
                properties = properties.with_message_id(id).with_timestamp(sent_at);
            }
            if let Some(after) = text(3) {
                properties = properties.with_expiration(after);
            }
            if let Some(id) = text(4) {
                properties = properties.with_correlation_id(id);
            }
            if let Some(address) = text(5) {
                properties = properties.with_reply_to(address);
            }
            (message[0].as_str().unwrap(), properties)
        });
        admin.publish_all(&queue, messages);
    }
    admin
}

fn administer(admin: &Admin, arguments: &[&str]) -> Ended {
    let mut worker = env::on("worker", &env::shared().url, &admin.queue);
    worker.args(["--log-format", "json"]).args(arguments);
    spawn(worker).ended().expect(0)
}

#[test]
fn tasks_are_done_and_dead_letters_listed_dropped_and_replayed() {
    for (dead_type, expiration) in [
        (json!({}), json!(null)),
        (json!({ "x-queue-type": "classic" }), json!("1000")),
    ] {
        let admin = stored(&tasks(&dead_type, &expiration));
        let listed = administer(&admin, &["dead", "list"]);
        assert_eq!(listed.bodies("dead_letter"), ["fails", "hopeless"]);
        for letter in listed.events("dead_letter") {
            assert_eq!(letter["task_error"], "exit code 3", "{letter}");
            assert_eq!(letter["task_stderr"], "bad\n", "{letter}");
        }
        let id = "01a28f9f-f6ae-77dc-8542-18cd5f34ead4";
        let dropped = administer(&admin, &["dead", "drop", "--yes", "--id", id]);
        assert_eq!(dropped.bodies("discarded"), ["hopeless"]);
        let replayed = administer(&admin, &["dead", "replay"]);
        assert_eq!(replayed.bodies("replayed"), ["fails"]);

        let command = words(&["true"]);
        let worker = worker_with(env::shared(), &admin.queue, &["--max-tasks", "5"], &command);
        let done = worker.ended().expect(0).events("done");
        let mut done: Vec<String> = done
            .iter()
            .map(|task| format!("{} {}", task["body"], task["attempt"]))
            .collect();
        done.sort();
        let expected = ["again 2", "fails 1", "killer 1", "later 1", "plain 1"];
        assert_eq!(done.join(", ").replace('"', ""), expected.join(", "));
        for queue in ["", ".dead", ".delay.1000"] {
            admin.expect_empty(&format!("{}{queue}", admin.queue));
        }
        admin.delete_queue(&format!("{}.delay.1000", admin.queue));
    }
}

#[test]
fn results_of_format_2_are_collected() {
    check_results([
        r#"{"begun":true}"#,
        r#"{"sent":"1-4","begun":true,"closed":true}"#,
    ]);
}

#[test]
fn results_of_format_3_are_collected() {
    check_results([
        r#"{"sent":"","done":"","failed":"","begun":true,"closed":false}"#,
        r#"{"sent":"1-4","done":"","failed":"","begun":true,"closed":true}"#,
    ]);
}

fn check_results(journal: [&str; 2]) {
    let admin = stored(&results(journal));
    let collect =
        |option| env::new_task(env::shared(), &admin.queue, &["--collect", "night", option]);
    let counts = "results night: sent 4, done 0, failed 0, ready 3, waiting 1\n";
    assert_eq!(collect("--status").expect(0).stdout, counts);
    let _worker = worker_with(env::shared(), &admin.queue, &[], &sh("cat; echo"));
    let ended = collect("--keep-order").expect(1);
    assert_eq!(ended.stdout, "one\ntwo\nbad\nlast\n");
    ended.says("collected 4: done 3, failed 1");
}

#[test]
fn a_job_log_is_resumed() {
    let admin = Admin::new(env::shared(), "stored-log");
    let list = Scratch::file("list", "one\na\\b\tc\nbad\nlast\n");
    let log = "Seq\tHost\tStarttime\tJobRuntime\tSend\tReceive\tExitval\tSignal\tCommand\n\
               1\tvm\t1797706214.914\t     0.131\t3\t6\t0\t0\tone\n\
               2\tvm\t1797706215.288\t     0.072\t5\t7\t0\t0\ta\\\\b\\tc\n\
               3\tvm\t1797706215.441\t     0.088\t3\t6\t1\t0\tbad\n";
    let log = Scratch::file("log", log);
    let _worker = worker_with(env::shared(), &admin.queue, &[], &sh("cat; echo"));
    let arguments = [
        "-f",
        list.as_str(),
        "--joblog",
        log.as_str(),
        "--resume-failed",
        "-k",
    ];
    let ended = send_and_wait(env::shared(), &admin.queue, &arguments)
        .ended()
        .expect(0);
    assert_eq!(ended.says("skipped 2").stdout, "bad\nlast\n");
}

#[test]
fn an_unsent_file_is_sent() {
    let admin = Admin::new(env::shared(), "stored-unsent");
    for (unsent, options, tasks) in [
        ("a\r\nb c\nlast\n", &[][..], ["a", "b c", "last"]),
        ("a\nb\0c\0last\0", &["--null"], ["a\nb", "c", "last"]),
    ] {
        let unsent = Scratch::file("unsent", unsent);
        let arguments = [&["--file", unsent.as_str()], options].concat();
        env::new_task(env::shared(), &admin.queue, &arguments).expect(0);
        assert_eq!(admin.bodies(), tasks.map(|task| task.as_bytes().to_vec()));
    }
}
