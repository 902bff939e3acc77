//! Permissions for workers and administration.

use super::{Permissions, Users};
use crate::env::{self, Admin, spawn};

#[test]
fn working() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    admin.declare();
    admin.publish(&["1", "2"]);
    let declares = Permissions::of("worker", queue);
    let works = Permissions::of("worker --no-declare", queue);
    let users = Users::new(broker, &[declares.clone(), works.clone()]);
    let one = ["worker", "--dot", "1s", "--max-tasks", "1"];
    users.expect_minimal(&declares, queue, &one);
    users.expect_minimal(&works, queue, &[&one[..], &["--no-declare"]].concat());
    assert_eq!(admin.ready(), 0);
}

#[test]
#[ignore = "slow"]
fn retrying_listing_and_replaying() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    let dead = format!("{queue}.dead");
    let delay = format!("{queue}.delay.20");
    admin.declare();
    admin.publish(&["x"]);
    let declares = Permissions::of("worker -- COMMAND", queue);
    let works = Permissions::of("worker --no-declare -- COMMAND", queue);
    let lists = Permissions::of("worker dead", queue);
    let replays = Permissions::of("worker dead replay", queue);
    let sends = Permissions::of("worker dead replay --no-declare", queue);
    let users = Users::new(
        broker,
        &[
            declares.clone(),
            works.clone(),
            lists.clone(),
            replays.clone(),
            sends.clone(),
        ],
    );
    let fails = |options: &[&'static str]| {
        let prefix = [
            "worker",
            "--retries",
            "1",
            "--backoff",
            "20ms",
            "--max-tasks",
            "2",
        ];
        [&prefix[..], options, &["--", "false"]].concat()
    };

    // The delay and dead-letter queues are missing, and the worker may not declare them.
    let refused = users
        .run(&works, queue, &fails(&["--no-declare"]))
        .expect(73);
    refused
        .says(&format!("warning: there is no queue `{delay}`"))
        .says(&format!(
            "a failed task cannot be scheduled for a retry or kept as a dead letter \
             and stays in the work queue: there is no queue `{delay}`"
        ));
    admin.wait_for_ready(1);

    users.expect_minimal(&declares, queue, &fails(&[]));
    assert_eq!(admin.ready_in(&dead), 1);
    users.expect_minimal(&lists, queue, &["worker", "dead", "list"]);
    users.expect_minimal(&replays, queue, &["worker", "dead", "replay"]);
    assert_eq!(admin.ready(), 1);

    // The queues exist now, so `--no-declare` works.
    users.expect_minimal(&works, queue, &fails(&["--no-declare"]));
    assert_eq!(admin.ready_in(&dead), 1);
    let replay = ["worker", "dead", "replay", "--no-declare"];
    users.expect_minimal(&sends, queue, &replay);
    assert_eq!(admin.ready(), 1);
    admin.delete_queue(&delay);
}

#[test]
#[ignore = "slow"]
fn cancelling_and_emptying() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    admin.declare();
    admin.publish(&["x"]);
    let cancels = Permissions::of("worker cancel", queue);
    let empties = Permissions::of("worker purge", queue);
    let users = Users::new(broker, &[cancels.clone(), empties.clone()]);
    users.expect_minimal(&cancels, queue, &["worker", "cancel", "some"]);
    users.expect_minimal(&empties, queue, &["worker", "purge", "--yes"]);
    assert_eq!(admin.ready(), 0);
}

#[test]
fn a_forbidden_dead_letter_queue_requeues_the_task() {
    let broker = env::shared();
    let admin = Admin::new(broker, "rights");
    let queue = admin.queue.as_str();
    admin.declare();
    admin.publish(&["x"]);
    let no_dead = Permissions {
        configure: format!("^{queue}$"),
        ..Permissions::of("worker -- COMMAND", queue)
    };
    let users = Users::new(broker, std::slice::from_ref(&no_dead));
    let words = ["worker", "--on-failure", "dead-letter", "--", "false"];
    let refused = users.run(&no_dead, queue, &words).expect(77);
    refused.says(&format!("access to queue '{queue}.dead'"));
    admin.wait_for_ready(1);
}

#[test]
fn a_user_who_may_not_publish_can_still_work() {
    let broker = env::shared();
    let admin = Admin::new(broker, "reader");
    admin.declare();
    admin.publish(&["x"]);
    let user = env::unique("reader");
    broker.add_users([(user.as_str(), "pw", ["^$", "^$", ".*"])]);
    // Killing a worker causes a redelivery, which the next worker tries to count.
    let mut doomed = env::worker(broker, &admin.queue, &["--", "sleep", "60"]);
    doomed.event("received");
    doomed.kill();
    admin.wait_for_ready(1);
    let url = broker.url_with(&format!("{user}:pw"), "");
    let mut worker = env::on("worker", &url, &admin.queue);
    worker.args(["--no-declare", "--log-format", "json"]);
    worker.args(["--exit-when-empty", "--", "cat"]);
    let ended = spawn(worker)
        .ended()
        .expect(0)
        .says("warning: there is no queue")
        .says("cannot count redeliveries");
    assert_eq!(ended.events("done").len(), 1);
    broker.delete_users([user.as_str()]);
}

#[test]
#[ignore = "slow"]
fn a_changed_password_is_read_again() {
    let broker = env::shared();
    let user = env::unique("rotated");
    broker.add_users([(&*user, "old", [".*"; 3])]);
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("password");
    std::fs::write(&file, "old").unwrap();
    let mut worker = env::command("worker");
    worker.args(["-u", &broker.url_with(&user, ""), "-q", &user]);
    worker.args(["--dot", "1s", "--password-file"]).arg(&file);
    let mut worker = env::spawn(worker);
    worker.line();
    broker.ctl(&["change_password", &user, "new"]);
    broker.ctl(&["close_all_user_connections", &user, "rotated"]);
    worker.message("refused the login");
    std::fs::write(&file, "new").unwrap();
    worker.message("reconnected");
    worker.stopped().expect(0);
    broker.delete_users([&*user]);
    Admin::new(broker, "x").delete_queue(&user);
}
