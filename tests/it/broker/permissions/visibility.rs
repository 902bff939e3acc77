//! Workers and senders with few permissions are counted, or say that they are not.

use super::{Permissions, Users};
use crate::env::{self, Admin, Ended, Gate, Running};

/// Starts `worker` as the administrator.
fn start(queue: &str, words: &[&str]) -> Running {
    let mut command = env::on("worker", &env::shared().url, queue);
    command.args(words);
    env::spawn(command)
}

fn run(queue: &str, words: &[&str]) -> Ended {
    start(queue, words).ended()
}

#[test]
#[ignore = "slow"]
fn a_paused_worker_that_may_not_reply_is_still_counted() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    admin.declare();
    admin.publish(&["x"]);
    let mut obeys = Permissions::of("worker -- COMMAND", queue);
    let stream = format!(r"|^{queue}\.cancelled$");
    obeys.configure.push_str(&stream);
    obeys.read.push_str(&stream);
    let users = Users::new(broker, std::slice::from_ref(&obeys));
    let url = broker.url_with(&format!("{}:pw", users.names[&obeys.key()]), "");
    let gate = Gate::new();
    let mut command = env::on("worker", &url, queue);
    command
        .args(["--log-format", "json", "--"])
        .args(gate.before("true"));
    let mut worker = env::spawn(command);
    worker.message(&format!("configure, write and read on `{queue}.control`"));
    worker.event("received");
    run(queue, &["pause"]).expect(0);
    worker.event("paused");
    admin.wait_for_consumers(0);

    let mut waiting = start(queue, &["wait"]);
    waiting.message("no reply from 1 consumer");
    run(queue, &["stop"])
        .expect(1)
        .says("1 consumer did not reply");
    run(queue, &["delete", "--yes"])
        .expect(1)
        .says("1 connected worker");
    gate.open();
    worker.event("done");
    let ended = worker.stopped().expect(0);
    assert_eq!(ended.stderr.matches("cannot reach this worker").count(), 1);
    waiting.ended().expect(0);
    run(queue, &["delete", "--yes"]).expect(0);
}

#[test]
#[ignore = "slow"]
fn a_sender_that_may_not_create_the_index_warns_or_appends_to_it() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    let delays = Permissions::of("new_task --delay", queue);
    let users = Users::new(broker, std::slice::from_ref(&delays));
    let send = |delay| {
        users
            .run(&delays, queue, &["new_task", "--delay", delay, "x"])
            .expect(0)
    };
    send("15m").says(&format!(
        "the configure permission on `{queue}.index.delays`"
    ));
    assert!(!send("5m").stderr.contains("overlook"));
    env::new_task(broker, queue, &["--delay", "16m", "x"]).expect(0);
    assert!(!send("17m").stderr.contains("overlook"));
    let status = run(queue, &["status", "--log-format", "json"]).expect(0);
    assert_eq!(status.events("status")[0]["delayed"], 3);
    admin.delete_queue(&format!("{queue}.delay.900000"));
    run(queue, &["delete", "--yes"]).expect(0);
}

#[test]
#[ignore = "slow"]
fn a_collector_with_the_documented_permissions_deletes_the_index() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    env::new_task(broker, queue, &["--results", "r", "x"]).expect(0);
    run(queue, &["--exit-when-empty", "--", "true"]).expect(0);
    let has_index = || run(queue, &["delete"]).stdout.contains(".index.results");
    assert!(has_index());
    let collects = Permissions::of("new_task --collect`, to delete `Q.index.results", queue);
    let users = Users::new(broker, std::slice::from_ref(&collects));
    users
        .run(&collects, queue, &["new_task", "--collect", "r"])
        .expect(0);
    assert!(!has_index());
    run(queue, &["delete", "--yes"]).expect(0);
}

#[test]
fn until_done_takes_no_task_without_its_permissions() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    admin.declare();
    admin.publish(&["x"]);
    let replies = Permissions::of("worker -- COMMAND`, reachable by `worker status", queue);
    let watches = Permissions::of("worker --until-done", queue);
    let users = Users::new(broker, &[replies.clone(), watches.clone()]);
    let words = ["worker", "--until-done", "--", "true"];
    let refused = users.run(&replies, queue, &words).expect(77);
    refused.says("--until-done needs").says(".index.delays");
    assert_eq!(admin.ready(), 1);
    users.expect_minimal(&watches, queue, &words);
    assert_eq!(admin.ready(), 0);
}
