//! `--history`, `worker history` and `worker history list`.

use super::{new_queue, run, send, start, status_when};
use crate::env::{self, Admin, Broker, Gate, Kind, Running, Terminal};
use serde_json::{Value, json};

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
    worker(admin, &options).ended().expect(0);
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
fn foreign_messages_and_trimmed_records_are_reported() {
    let admin = new_queue("trimmed");
    send(&admin, "--history a");
    let stream = format!("{}.history", admin.queue);
    admin.publish_to(&stream, &["{\"version\":2}", "\x1b[2J"]);
    let gaps = json!({ "sent": null, "incomplete": ["2 records invalid or from a later version"] });
    expect(&summary(&admin), &gaps);
    let large = "x".repeat(2_000_000);
    for _ in 0..36 {
        admin.publish_to(&stream, &[&large]);
    }
    env::wait_until("the stream to be trimmed", || {
        let text = run(&admin, "history").expect(0).stdout;
        text.contains("records were trimmed")
            .then_some(())
            .ok_or(text)
    });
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
