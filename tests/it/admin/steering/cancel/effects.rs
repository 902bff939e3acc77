//! What a cancellation does to waiting and running tasks, and to their senders.

use crate::env::{self, Admin, Broker, Ended, Gate, Scratch};
use serde_json::Value;
use std::time::{Duration, Instant, UNIX_EPOCH};

/// Sends a task and returns its ID.
fn sent(broker: &Broker, queue: &str, arguments: &[&str]) -> String {
    let json = [&["--log-format", "json"], arguments].concat();
    let sent = env::new_task(broker, queue, &json).expect(0);
    id(&sent.events("sent")[0])
}

fn id(event: &Value) -> String {
    event["id"].as_str().unwrap().to_owned()
}

/// Runs `worker` with `options` until it exits.
fn worker(broker: &Broker, queue: &str, options: &[&str]) -> Ended {
    let mut command = env::command("worker");
    command.args(["-u", &broker.url, "-q", queue]).args(options);
    env::spawn(command).ended()
}

/// Drains the queue. Returns the bodies of the completed and of the cancelled tasks, in order.
fn drain(broker: &Broker, queue: &str) -> [Vec<String>; 2] {
    let options = ["--exit-when-empty", "--log-format", "json", "--", "true"];
    let ended = worker(broker, queue, &options).expect(0);
    ["done", "cancelled"].map(|event| ended.bodies(event))
}

#[test]
fn cancelled_tasks_do_not_run_whether_ready_delayed_or_awaiting_retry() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cancel");
    let queue = &admin.queue;
    let delay_queue = format!("{queue}.delay.300000");

    let failed = sent(broker, queue, &["failed"]);
    let options = ["--backoff", "5m"];
    let mut failing = env::worker_with(broker, queue, &options, &env::words(&["false"]));
    failing.event("retried");
    failing.stopped().expect(0);

    let first = sent(broker, queue, &["first"]);
    let late = sent(broker, queue, &["--delay", "5m", "late"]);
    sent(broker, queue, &["second"]);

    worker(broker, queue, &["cancel", &first, &late, &failed])
        .expect(0)
        .says("recorded the cancellation of 3 task IDs");
    admin.wait_for_ready_in(&delay_queue, 2);

    // A cancellation's time is in whole seconds. The delays must end at a later time than that.
    let seconds = || UNIX_EPOCH.elapsed().unwrap().as_secs();
    let cancelled_at = seconds();
    let mut working = env::worker_with(broker, queue, &[], &env::words(&["true"]));
    env::wait_for("the next second", || {
        (seconds() > cancelled_at).then_some(())
    });
    admin.dead_letter_first(&delay_queue);
    admin.dead_letter_first(&delay_queue);

    // The delayed tasks may return before or after `second`, so the outcomes have no fixed order.
    let mut outcomes = 0;
    while outcomes < 4 {
        let event: Value = serde_json::from_str(&working.line()).unwrap();
        outcomes += u32::from(event["event"] == "done" || event["event"] == "cancelled");
    }
    admin.expect_empty(queue);
    let ended = working.stopped().expect(0);
    assert_eq!(ended.bodies("done"), ["second"]);
    assert_eq!(ended.events("cancelled").len(), 3);
    admin.delete_queue(&delay_queue);
}

#[test]
fn cancelling_terminates_a_running_task_and_notifies_its_sender() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cancel-running");
    let queue = &admin.queue;
    let options = ["-j", "2", "--kill-after", "1s"];
    let trapped = Scratch::file("trapped", "");
    let script = "read task; trap '' TERM; echo >\"$0\"; while [ $task = x ]; do sleep 0.1; done";
    let stubborn = env::words(&["sh", "-c", script, trapped.as_str()]);
    let mut running_worker = env::worker_with(broker, queue, &options, &stubborn);
    let send_and_wait = env::send_and_wait(broker, queue, &["x", "--log-format", "json"]);
    let received = running_worker.event("received");
    // The event precedes the command, which a signal would end at once before its trap.
    env::wait_for("the trap", || trapped.read().pop());
    let started = Instant::now();
    worker(broker, queue, &["cancel", &id(&received)]).expect(0);
    let result = &send_and_wait.ended().expect(1).events("result")[0];
    assert_eq!(result["outcome"], "cancelled");
    assert!(
        started.elapsed() >= Duration::from_secs(1),
        "it has time to end"
    );
    assert_eq!(running_worker.event("cancelled")["slot"], received["slot"]);
    // The cancellation does not affect the next task.
    env::new_task(broker, queue, &["y"]).expect(0);
    running_worker.event_of("done", "y");
    running_worker.stopped().expect(0);
    admin.expect_empty(queue);
}

#[test]
#[ignore = "slow"]
fn the_command_printed_by_a_bulk_send_cancels_its_batch() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cancel-list");
    let queue = &admin.queue;
    let gate = Gate::new();
    let options = ["-j", "4"];
    let mut working = env::worker_with(broker, queue, &options, &gate.before("true"));
    let list = Scratch::file("list", env::numbered(3000));
    let ended = env::new_task(broker, queue, &["-f", list.as_str()]).expect(0);
    sent(broker, queue, &["another"]);
    let hint = ended.stderr.lines().next().unwrap();
    let (_, hint) = hint.split_once("worker ").unwrap();
    let hint: Vec<&str> = hint.split(' ').collect();
    assert_eq!(hint[..4], ["-q", queue, "cancel", "--batch"]);
    // Passing a batch ID to `cancel` is an easy mistake, so it gets a hint.
    let wrong = worker(broker, queue, &["cancel", hint[4]]).expect(0);
    wrong.says("looks like a batch ID; --batch");
    worker(broker, queue, &hint[2..]).expect(0);
    for _ in 0..3000 {
        working.event("cancelled");
    }
    gate.open();
    assert_eq!(working.event("done")["body"], "another");
    working.stopped().expect(0);
    admin.expect_empty(queue);
}

#[test]
fn tasks_sent_or_replayed_after_a_cancellation_run() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cancel-again");
    let queue = &admin.queue;
    let letter = sent(broker, queue, &["letter"]);
    let options = [
        "--exit-when-empty",
        "--on-failure",
        "dead-letter",
        "--",
        "false",
    ];
    worker(broker, queue, &options).expect(1);
    sent(broker, queue, &["--id", "job", "first"]);
    worker(broker, queue, &["cancel", "job", &letter]).expect(0);
    sent(broker, queue, &["--id", "job", "second"]);
    worker(broker, queue, &["dead", "replay"]).expect(0);
    assert_eq!(
        drain(broker, queue),
        [vec!["second", "letter"], vec!["first"]]
    );
}
