//! `--history`, `worker history` and `worker history list`.

use super::{new_queue, run, send, start, status_when};
use crate::env::{self, Admin, Broker, Gate, Kind, Running, Terminal};
use serde_json::{Value, json};
use std::collections::HashMap;

/// Fails for the body `bad`, and in the first attempt for `flaky`.
const COMMAND: &str =
    r"case $1:$TASK_ATTEMPT in bad:* | flaky:1) printf 'first\n\033[2Jlast\n' >&2; exit 3; esac";

fn worker(admin: &Admin, options: &str) -> Running {
    let options: Vec<&str> = options.split(' ').collect();
    let command = env::words(&["sh", "-c", COMMAND, "sh", "{}"]);
    env::worker_with(env::shared(), &admin.queue, &options, &command)
}

fn work_off(admin: &Admin, options: &str) {
    let options = format!("--exit-when-empty --retries 1 --backoff 100ms {options}");
    worker(admin, &options).ended().expect_by_dead_letters();
}

fn summary(admin: &Admin) -> Value {
    let ended = run(admin, "history --log-format json").expect(0);
    ended.events("history").remove(0)
}

#[track_caller]
fn expect(summary: &Value, expected: &Value) {
    for (name, value) in expected.as_object().unwrap() {
        assert_eq!(&summary[name], value, "{name} in {summary}");
    }
}

fn listed(admin: &Admin, filter: &str) -> Vec<Value> {
    let ended = run(admin, &format!("history list --log-format json {filter}"));
    ended.expect(0).events("attempt")
}

#[test]
fn a_finished_job_is_summarized_and_listed() {
    let admin = new_queue("history");
    run(&admin, "history").expect(73).says("TASK_HISTORY=1");
    send(&admin, "--history --each good flaky bad unwanted");
    // Two tasks that only the history's own key tells apart.
    for _ in 0..2 {
        send(&admin, "--history --id twin same");
    }
    expect(
        &summary(&admin),
        &json!({ "sent": 6, "left": 6, "unaccounted": null }),
    );
    run(&admin, "cancel --body unwanted").expect(0);
    work_off(&admin, "--history");

    let counts = json!({
        "sent": 6, "done": 4, "dead": 1, "cancelled": 1, "unaccounted": 0, "left": 0,
        "attempts": 7, "failed": 3, "retried": 2, "incomplete": [],
    });
    expect(&summary(&admin), &counts);
    let text = run(&admin, "history").expect(0).stdout;
    assert!(
        text.contains("sent 6, done 4, dead 1, cancelled 1, unaccounted for 0"),
        "{text}"
    );
    let status = run(&admin, "status").expect(0).stdout;
    assert!(status.contains("done 4, nothing left"), "{status}");

    let bad = listed(&admin, "--body bad");
    expect(
        &bad[0],
        &json!({ "attempt": 1, "outcome": "failed", "exit_code": 3, "slot": 1 }),
    );
    expect(&bad[1], &json!({ "attempt": 2, "outcome": "dead" }));
    let [batch, host] = ["batch", "host"].map(|name| bad[0][name].as_str().unwrap());
    for (filter, count) in [
        ("--failed", 3),
        ("--id twin", 2),
        (&format!("--batch {batch}"), 6),
        (&format!("--host {host} --since 1h"), 8),
        ("--host elsewhere", 0),
        ("--since 2100-01-01T00:00:00Z", 0),
    ] {
        assert_eq!(listed(&admin, filter).len(), count, "{filter}");
    }
    let lines = run(&admin, "history list --failed").expect(0).stdout;
    assert_eq!(
        lines.matches("; exit code 3; \\x1b[2Jlast\n").count(),
        3,
        "{lines}"
    );
    let lines = run(&admin, "history list --body flaky").expect(0).stdout;
    assert!(
        lines.contains("\n    | first\n    | \\x1b[2Jlast\n"),
        "{lines}"
    );

    run(&admin, "dead replay").expect(0);
    admin.wait_for_ready(1);
    let mut healthy = env::on("worker", &env::shared().url, &admin.queue);
    healthy
        .args(["--exit-when-empty", "--", "true"])
        .env("TASK_HISTORY", "1");
    env::spawn(healthy).ended().expect(0);
    expect(
        &summary(&admin),
        &json!({ "sent": 6, "done": 5, "dead": 0, "unaccounted": 0 }),
    );

    run(&admin, "delete --yes").expect(0);
    run(&admin, "history list").expect(73).says("no history");
}

#[test]
#[ignore = "slow"]
fn tasks_that_leave_without_a_record_are_unaccounted_for() {
    let admin = new_queue("unaccounted");
    send(&admin, "--history --each a b");
    run(&admin, "purge --yes").expect(0);
    send(&admin, "--history c");
    work_off(&admin, "-j 1");
    send(&admin, "--history bad");
    work_off(&admin, "--history --on-failure drop");
    let counts = json!({ "sent": 4, "done": 0, "dropped": 1, "unaccounted": 3, "incomplete": [] });
    expect(&summary(&admin), &counts);
    expect(&status_when(&admin, |_| true), &json!({ "done": null }));

    send(&admin, "bad");
    work_off(&admin, "--history");
    run(&admin, "dead drop --yes").expect(0);
    let text = run(&admin, "history").expect(0).stdout;
    for part in [
        "sent 5+, done 0, dead 1, dropped 1, cancelled 0, unaccounted for 3+",
        "no record of sending 1 task",
        "the dead-letter queue holds 0 now",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
}

#[test]
fn a_running_worker_is_told_from_a_killed_one() {
    let admin = new_queue("killed");
    let gate = Gate::new();
    let command = gate.before("true");
    let mut worker = env::worker_with(env::shared(), &admin.queue, &["--history"], &command);
    send(&admin, "--history --each a b c");
    worker.event("received");
    expect(
        &summary(&admin),
        &json!({ "done": 0, "unaccounted": null, "incomplete": [] }),
    );
    let mut watch = env::on("worker", &env::shared().url, &admin.queue);
    watch.args(["status", "--watch"]).env("TERM", "xterm");
    let terminal = Terminal::run(&watch, 80, 24);
    terminal.shows("done 0,");

    gate.open();
    worker.event_of("done", "c");
    env::wait_until("the records", || {
        let summary = summary(&admin);
        (summary["done"] == 3).then_some(()).ok_or(summary)
    });
    let pid = worker.id();
    worker.kill();
    admin.wait_for_consumers(0);
    let text = run(&admin, "history").expect(0).stdout;
    assert!(
        text.contains(&format!(":{pid} ended or fell silent")),
        "{text}"
    );
    terminal.shows("no workers");
    terminal.shows("done 3, nothing left");

    // The view follows a stream that is deleted and created again.
    admin.delete_queue(&format!("{}.history", admin.queue));
    send(&admin, "--history d");
    work_off(&admin, "--history");
    terminal.shows("done 1, nothing left");
}

#[test]
#[ignore = "slow"]
fn foreign_messages_and_trimmed_records_are_reported() {
    let admin = new_queue("trimmed");
    send(&admin, "--history a");
    let stream = format!("{}.history", admin.queue);
    admin.publish_to(&stream, &["{\"version\":2}", "\x1b[2J"]);
    let gaps = json!({ "sent": null, "incomplete": ["2 records invalid or from a later version"] });
    expect(&summary(&admin), &gaps);
    send(&admin, "--history bad");
    work_off(&admin, "--history");
    let large = "x".repeat(2_000_000);
    for _ in 0..36 {
        admin.publish_to(&stream, &[&large]);
    }
    // The sender's record outlasts those of its first tasks.
    let sender = json!({
        "version": 1, "writer": "s", "host": "h", "pid": 1, "time_ms": 1, "first": 0, "last": true,
        "batch": { "id": "29fb9ab6ea20", "published": 9, "confirmed": 9 },
    });
    admin.publish_to(&stream, &[&sender.to_string()]);
    send(&admin, "--history b");
    work_off(&admin, "--history");
    let text = env::wait_until("the stream to be trimmed", || {
        let text = run(&admin, "history").expect(0).stdout;
        let is_trimmed = text.contains("records were trimmed");
        is_trimmed.then(|| text.clone()).ok_or(text)
    });
    for part in [
        "sent 10+, done 1+, dead ?, cancelled ?, unaccounted for ?\nfrom ? to",
        "1+ attempts, ? failed",
        "the dead-letter queue holds 1 now",
    ] {
        assert!(text.contains(part), "{part}\n{text}");
    }
    let summary = summary(&admin);
    expect(
        &summary,
        &json!({ "done": null, "dead": null, "started": null }),
    );
    expect(
        &summary["at_least"],
        &json!({ "done": 1, "unaccounted": 0 }),
    );
}

#[test]
#[ignore = "slow"]
fn one_run_of_several_is_selected_as_the_summary_suggests() {
    let admin = new_queue("runs");
    let text = |options: &str| run(&admin, &format!("history {options}")).expect(0).stdout;
    let last_run = |option: &str| {
        let all = text("-v");
        let (_, value) = all.rsplit_once(&format!(" history {option} ")).expect(&all);
        text(&format!("{option} {}", value.trim_end()))
    };
    send(&admin, "--history --each good bad");
    send(&admin, "--history good");
    work_off(&admin, "--history");
    assert!(!text("-v").contains("--since"));

    send(&admin, "--history --each a b");
    work_off(&admin, "--history");
    let second = last_run("--batch");
    let counts = "sent 2, done 2, dead 0, cancelled 0, unaccounted for 0";
    assert!(
        second.contains(counts) && second.contains("2 attempts, 0 failed"),
        "{second}"
    );

    send(&admin, "--history --each purged too");
    run(&admin, "purge --yes").expect(0);
    expect(&summary(&admin), &json!({ "runs": 2, "unaccounted": 2 }));
    send(&admin, "--history flaky");
    send(&admin, "--history c");
    work_off(&admin, "--history");
    let third = last_run("--since");
    assert!(
        third.contains(counts) && third.contains("3 attempts, 1 failed"),
        "{third}"
    );

    let mut local = env::on("worker", &env::shared().url, &admin.queue);
    local
        .args(["history", "--since", "2100-01-01"])
        .env("TZ", "CET-1");
    let local = env::spawn(local).ended().expect(0);
    local
        .says("is UTC, which is 2100-01-01 01:00 here")
        .says("no recorded task");
}

#[test]
fn a_spreadsheet_gets_a_row_per_attempt() {
    let admin = new_queue("csv");
    send(&admin, "--history --each flaky bad =1+1,\"x\"");
    work_off(&admin, "--history");
    let rows = |options: &str| {
        let text = run(&admin, &format!("history list --csv {options}"))
            .expect(0)
            .stdout;
        let mut reader = csv::Reader::from_reader(text.as_bytes());
        let rows = reader.deserialize().map(|row| {
            let row: HashMap<String, String> = row.unwrap();
            assert!(row["duration_s"].parse::<f64>().unwrap() < 60.0);
            ["body", "attempt", "outcome", "last", "stderr"]
                .map(|it| &*row[it])
                .join(" ")
        });
        let mut rows: Vec<_> = rows.collect();
        rows.sort();
        rows
    };
    let failed = [
        r"bad 1 failed false \x1b[2Jlast",
        r"bad 2 dead true \x1b[2Jlast",
        r"flaky 1 failed false \x1b[2Jlast",
    ];
    assert_eq!(rows("--failed"), failed);
    let all = rows("--quiet");
    assert_eq!(
        [&all[0], &all[4]],
        ["'=1+1,\"x\" 1 done true ", "flaky 2 done true "]
    );
}

#[test]
fn a_long_body_matches_only_itself_and_a_progress_bar_is_no_error() {
    let admin = new_queue("long");
    let start = "a".repeat(300);
    send(&admin, &format!("--history --each {start}1 {start}2"));
    let options = ["--history", "--exit-when-empty", "--retries", "0"];
    let command = env::sh(r"printf '\r%s%%' $(seq 99) >&2; printf '\rno quota\n' >&2; exit 1");
    env::worker_with(env::shared(), &admin.queue, &options, &command)
        .ended()
        .expect(1);
    for (end, count) in [(1, 1), (3, 0)] {
        assert_eq!(listed(&admin, &format!("--body {start}{end}")).len(), count);
    }
    for (options, end) in [
        ("--failed", "; exit code 1; no quota\n"),
        (&format!("--body {start}2"), "exit code 1\n    | no quota\n"),
    ] {
        let text = run(&admin, &format!("history list {options}"))
            .expect(0)
            .stdout;
        assert!(text.ends_with(end), "{text}");
    }
}

#[test]
fn a_queue_with_the_name_of_the_history_is_left_alone() {
    let admin = new_queue("taken");
    let name = format!("{}.history", admin.queue);
    admin.declare_named(&name);
    admin.publish_to(&name, &["a task of another job"]);
    env::new_task(env::shared(), &admin.queue, &["--history", "a"])
        .expect(0)
        .says("the history is incomplete");
    run(&admin, "--history --exit-when-empty -- true")
        .expect(0)
        .says("the history is incomplete")
        .says("1 done");
    run(&admin, "status").expect(0);
    let refused = start(&admin, "history --retry-for 0s").ended();
    assert!(!refused.status.success(), "{refused}");
    admin.wait_for_ready_in(&name, 1);
}

#[test]
#[ignore = "starts a broker"]
fn an_alarm_holds_up_the_records_but_no_task() {
    let broker = Broker::private("", "");
    let admin = Admin::with_queue(&broker, "alarm", Kind::Plain);
    env::new_task(&broker, &admin.queue, &["--history", "--each", "a", "b"]).expect(0);
    broker.set_memory_alarm(true);
    let mut worker = env::worker(&broker, &admin.queue, &["--history", "--", "true"]);
    worker.event_of("done", "b");
    broker.set_memory_alarm(false);
    worker.stopped().expect(0);
    let mut history = env::on("worker", &broker.url, &admin.queue);
    history.args(["history", "--log-format", "json"]);
    let summary = env::spawn(history)
        .ended()
        .expect(0)
        .events("history")
        .remove(0);
    expect(
        &summary,
        &json!({ "done": 2, "attempts": 2, "incomplete": [] }),
    );
}
