//! Commands that fail: retries and dead letters.

use super::{list, run};
use crate::env::{self, Admin, Broker, Ended, Kind, Scratch, spawn};
use serde_json::Value;

const QUICK: [&str; 4] = ["--backoff", "100ms", "--retries", "2"];

#[test]
fn a_task_is_retried_and_then_dead_lettered_with_failure_details() {
    let broker = env::shared();
    let admin = Admin::new(broker, "retries");
    let dead = format!("{}.dead", admin.queue);
    let task = ["-H", "colour=red", "--id", "j1", "x"];
    env::new_task(broker, &admin.queue, &task).expect(0);
    let script = ["sh", "-c", "echo \"attempt $TASK_ATTEMPT\" >&2; exit 3"];
    let ended = run(broker, &admin.queue, &QUICK, &script).expect(1);
    let field_values = |event: &str, field: &str| -> Vec<Value> {
        let events = ended.events(event).into_iter();
        events.map(|event| event[field].clone()).collect()
    };
    assert_eq!(field_values("retried", "delay_ms"), [100, 200], "{ended}");
    assert_eq!(field_values("failed", "attempt"), [1, 2, 3]);
    assert_eq!(field_values("failed", "exit_code"), [3, 3, 3]);
    assert_eq!(field_values("retried", "slot"), [1, 1]);
    assert_eq!(field_values("dead_lettered", "slot"), [1]);
    assert_eq!((admin.ready(), admin.ready_in(&dead)), (0, 1));
    // `x-expires` would delete the delay queue together with its tasks.
    let listed = broker.ctl(&["-q", "list_queues", "name", "arguments"]);
    let delay = format!("{}.delay.100", admin.queue);
    let row = listed
        .lines()
        .find(|line| line.starts_with(&delay))
        .unwrap();
    let is_right = row.contains("at-least-once") && !row.contains("x-expires");
    assert!(is_right, "{row}");

    let letter = &list(broker, &admin.queue)[0];
    assert_eq!(letter["id"], "j1");
    assert_eq!(letter["task_error"], "exit code 3");
    assert_eq!(letter["task_attempts"], "3");
    assert_eq!(letter["task_stderr"], "attempt 3\n");
    assert_eq!(letter["task_queue"], admin.queue.as_str());
    assert!(letter["task_host"].is_string() && letter["task_failed_at"].is_string());
    // Listing requeues the dead letter, which takes a moment.
    admin.wait_for_ready_in(&dead, 1);

    // A replayed task restarts at attempt 1 and keeps its user headers.
    let other = replay(broker, &admin.queue, &["--id", "other"]);
    other.expect(1).says("has the ID `other`");
    admin.wait_for_ready_in(&dead, 1);
    replay(broker, &admin.queue, &["--id", "j1"]).expect(0);
    assert_eq!((admin.ready(), admin.ready_in(&dead)), (1, 0));
    let script = "test $TASK_HEADER_COLOUR = red && test $TASK_ATTEMPT = 1";
    let ended = run(broker, &admin.queue, &QUICK, &["sh", "-c", script]).expect(0);
    assert_eq!(ended.events("done")[0]["attempt"], 1, "{ended}");
}

#[test]
fn an_ok_exit_code_counts_as_zero() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "ok-exit", Kind::Plain);
    admin.publish(&["0", "1", "2", "3"]);
    let options = ["--ok-exit", "1,3", "--fatal-exit", "2,3"];
    let script = ["sh", "-c", "exit $1", "sh", "{}"];
    let ended = run(broker, &admin.queue, &options, &script).expect(1);
    assert_eq!(ended.bodies("done"), ["0", "1", "3"], "{ended}");
    assert_eq!(ended.bodies("failed"), ["2"], "{ended}");
}

#[test]
fn an_ok_exit_code_after_a_timeout_is_a_failure() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "ok-exit-late", Kind::Plain);
    let options = ["--ok-exit", "1", "--timeout", "200ms", "--retries", "0"];
    let trapped = Scratch::file("trapped", "");
    let script = "trap 'echo > \"$0\"; exit 1' TERM; sleep 90 & wait";
    let words = ["sh", "-c", script, trapped.as_str()];

    // On a busy machine the timeout may precede the trap. The shell then dies of the signal, and has no exit code.
    let ended = env::with_set_up("a trap before the timeout", || {
        admin.publish(&["late"]);
        let ended = run(broker, &admin.queue, &options, &words).expect(1);
        (!trapped.read().is_empty()).then_some(ended)
    });

    assert_eq!(ended.bodies("failed"), ["late"], "{ended}");
    let error = ended.events("failed")[0]["error"].to_string();
    assert!(error.contains("--timeout"), "{ended}");
}

fn replay(broker: &Broker, queue: &str, options: &[&str]) -> Ended {
    let mut replay = env::on("worker", &broker.url, queue);
    replay.args(["dead", "replay"]).args(options);
    spawn(replay).ended()
}

#[test]
fn failure_policies_determine_the_event_and_exit_code() {
    let broker = env::shared();
    for (options, exit_code, event, dead) in [
        ("--on-failure drop", 0, "done", 0),
        ("--on-failure drop", 5, "dropped", 0),
        ("--on-failure drop --fatal-exit 9,5", 5, "dead_lettered", 1),
        ("--on-failure dead-letter", 5, "dead_lettered", 1),
        ("--retries 0", 5, "dead_lettered", 1),
        ("--ack auto", 5, "failed", 0),
    ] {
        let admin = Admin::new(broker, "ends");
        env::new_task(broker, &admin.queue, &["x"]).expect(0);
        let options: Vec<&str> = options.split(' ').chain(["--fail", "--quiet"]).collect();
        let script = format!("exit {exit_code}");
        let ended = run(broker, &admin.queue, &options, &["sh", "-c", &script]);
        let has_failed = exit_code != 0;
        let ended = ended.expect(i32::from(has_failed));
        let cause = match dead {
            0 => "some tasks failed permanently",
            _ => "is empty, with 1 dead letter",
        };
        assert_eq!(ended.stderr.contains(cause), has_failed, "{ended}");
        assert_eq!(ended.events(event).len(), 1, "{ended}");
        let letters = admin.ready_in(&format!("{}.dead", admin.queue));
        assert_eq!(letters, dead, "{ended}");
    }
}

#[test]
fn requeue_goes_to_the_end_of_the_queue() {
    let broker = env::shared();
    let admin = Admin::new(broker, "requeue");
    for body in ["first", "second"] {
        env::new_task(broker, &admin.queue, &[body]).expect(0);
    }
    let script = ["sh", "-c", "test $(cat) = second -o $TASK_ATTEMPT = 3"];
    let ended = run(broker, &admin.queue, &["--on-failure", "requeue"], &script).expect(0);
    assert_eq!(
        ended.bodies("received"),
        ["first", "second", "first", "first"]
    );
    assert_eq!(ended.bodies("done"), ["second", "first"]);
}

#[test]
fn the_dead_letter_queue_is_configurable() {
    let broker = env::shared();
    let admin = Admin::new(broker, "elsewhere");
    let elsewhere = Admin::new(broker, "morgue");
    env::new_task(broker, &admin.queue, &["x"]).expect(0);
    let options = ["--retries", "0", "--dead-letter-queue", &elsewhere.queue];
    run(broker, &admin.queue, &options, &["false"]).expect(1);
    assert_eq!(elsewhere.ready(), 1);
    let mut back = env::on("worker", &broker.url, &admin.queue);
    back.args(["--dead-letter-queue", &admin.queue, "--", "false"]);
    let refused = spawn(back).ended().expect(78);
    refused.says("names the work queue itself");
}

/// RabbitMQ truncates its error texts to 255 bytes.
#[test]
#[ignore = "slow"]
fn long_queue_names_work_despite_truncated_broker_errors() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, &"n".repeat(170), Kind::Quorum);
    env::new_task(broker, &admin.queue, &["x"]).expect(0);
    env::new_task(broker, &admin.queue, &["--delay", "100ms", "x"]).expect(0);
    admin.wait_for_ready(2);
    let ended = run(broker, &admin.queue, &QUICK, &["false"]).expect(1);
    assert_eq!(ended.events("retried").len(), 4, "{ended}");
    assert_eq!(ended.events("dead_lettered").len(), 2, "{ended}");
    // At these lengths, the broker's error text is truncated within the queue type.
    for length in [133, 135, 137] {
        let queue = format!("{:n<length$}", env::unique("long"));
        for options in [&["--queue-type", "quorum", "x"][..], &["x"]] {
            env::new_task(broker, &queue, options).expect(0);
        }
        let ended = run(broker, &queue, &[], &["true"]).expect(0);
        assert_eq!(ended.bodies("done").len(), 2, "{length}");
        admin.delete_queue(&queue);
    }
}
