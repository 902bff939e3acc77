//! `worker pause` and `worker resume`.

use super::Job;
use crate::env::{self, Gate, Proxy};

#[test]
fn running_tasks_finish_and_no_other_starts_until_the_resume() {
    let (job, admin) = Job::new(env::shared());
    let gate = Gate::new();
    let mut worker = env::worker_with(
        env::shared(),
        &job.queue,
        &["-p", "2"],
        &gate.before("true"),
    );
    job.await_workers(1);
    job.send(&["--each", "running", "prefetched"]);
    worker.event_of("received", "running");
    let pause = &job.run(&["pause"]).expect(0).events("pause")[0];
    assert_eq!(
        ["workers", "running", "unconfirmed"].map(|field| pause[field].clone()),
        [1, 1, 0]
    );
    gate.open();
    worker.event_of("done", "running");
    job.send(&["later"]);
    job.expect_paused(&["--", "true"]);
    job.expect_paused(&["--dot=1s"]);
    admin.wait_for_ready(2);
    let status = &job.run(&["status"]).events("status")[0];
    assert_eq!(status["workers"][0]["state"], "paused", "{status}");
    job.run(&["resume"]).expect(0);
    worker.event("resumed");
    worker.event("done");
    worker.event("done");
    worker.stopped().expect(0);
    job.send(&["last"]);
    assert_eq!(job.drain(), [vec!["last"], vec![]]);
}

#[test]
#[ignore = "slow"]
fn a_worker_that_starts_during_a_pause_takes_nothing() {
    let (job, admin) = Job::new(env::shared());
    job.send(&["--each", "1", "2", "3"]);
    job.run(&["pause"]).expect(0);
    for ack in ["after", "auto", "never"] {
        for command in [&["--", "true"][..], &["--dot=1s"]] {
            let mut worker = job.consumer(&[&["--ack", ack], command].concat());
            worker.event("paused");
            assert_eq!(admin.ready(), 3, "--ack {ack} {command:?}");
            worker.stopped().expect(0);
        }
    }
    job.run(&["resume"]).expect(0);
    let ended = job.run(&["--exit-when-empty", "--", "true"]).expect(0);
    assert_eq!(ended.bodies("done"), ["1", "2", "3"]);
    for received in ended.events("received") {
        assert_eq!(received["redelivered"], false);
    }
}

#[test]
fn a_worker_that_reconnects_during_a_pause_takes_nothing() {
    let (job, admin) = Job::new(env::shared());
    let proxy = Proxy::start(&job.url);
    let through_proxy = Job {
        url: proxy.url.clone(),
        queue: job.queue.clone(),
    };
    let mut worker = through_proxy.consumer(&["--ack", "auto", "--", "true"]);
    proxy.stall();
    proxy.cut();
    admin.wait_for_consumers(0);
    job.run(&["pause"]).expect(0);
    job.send(&["x"]);
    proxy.restore();
    worker.event("reconnected");
    worker.event("paused");
    assert_eq!(admin.ready(), 1);
    // A worker without a consumer must notice a lost connection, too.
    proxy.cut();
    worker.event("reconnected");
    assert_eq!(admin.ready(), 1);
    job.run(&["resume"]).expect(0);
    worker.event_of("done", "x");
}

#[test]
fn a_worker_with_ack_auto_returns_its_tasks_when_it_is_paused_and_stopped() {
    let (job, admin) = Job::new(env::shared());
    job.send(&["--each", "running", "1", "2", "3"]);
    let gate = Gate::new();
    let options = ["--ack", "auto"];
    let mut worker = env::worker_with(env::shared(), &job.queue, &options, &gate.before("true"));
    worker.event_of("received", "running");
    admin.wait_for_ready(0);
    // A worker runs tasks before it listens to requests.
    job.await_workers(1);
    job.run(&["pause"]).expect(0);
    worker.event("paused");
    gate.open();
    worker.event_of("done", "running");
    job.run(&["stop"]).expect(0);
    worker.ended().expect(0);
    assert_eq!(admin.bodies(), [b"1", b"2", b"3"]);
}

#[test]
fn exit_when_empty_leaves_a_paused_queue_only_if_it_is_empty() {
    let (job, _admin) = Job::new(env::shared());
    let arguments = ["--exit-when-empty", "--", "true"];
    job.run(&["pause"]).expect(0);
    let ended = job.run(&arguments).expect(0);
    assert_eq!(ended.events("stopped")[0]["reason"], "empty");
    job.send(&["x"]);
    let mut worker = job.start(&arguments);
    worker.event("paused");
    job.run(&["resume"]).expect(0);
    worker.event_of("done", "x");
    worker.ended().expect(0);
}

#[test]
fn consumers_that_ignore_the_pause_cause_a_warning() {
    let (job, _admin) = Job::new(env::shared());
    let mut ignoring = job.consumer(&["--dot=1s", "--no-declare"]);
    job.run(&["pause"])
        .expect(0)
        .says("1 consumer did not confirm the pause");
    job.send(&["x"]);
    ignoring.event("done");
}

#[test]
fn a_mistyped_queue_is_an_error() {
    let (job, admin) = Job::new(env::shared());
    admin.delete();
    for arguments in [
        &["pause"][..],
        &["resume"],
        &["stop"],
        &["concurrency", "2"],
        &["cancel", "x"],
    ] {
        job.run(arguments).expect(73).says("there is no queue");
    }
}

#[test]
fn a_worker_with_a_command_says_when_it_has_created_its_queue() {
    let (job, admin) = Job::new(env::shared());
    let stderr = |arguments| job.run(arguments).expect(0).stderr;
    let with_command = ["--exit-when-empty", "--", "true"];
    assert!(!stderr(&with_command[..]).contains("created queue"));
    admin.delete();
    assert!(stderr(&with_command).contains("created queue"));
    admin.delete();
    assert!(!stderr(&["--exit-when-empty", "--dot", "1s"]).contains("created queue"));
}

#[test]
#[ignore = "slow"]
fn a_waiting_sender_names_the_pause() {
    let (job, _admin) = Job::new(env::shared());
    job.run(&["pause"]).expect(0);
    let mut sender = env::spawn(job.command("new_task", &["--wait", "x"]));
    assert!(sender.message("is paused").contains("resume"));
    job.run(&["resume"]).expect(0);
    job.drain();
    assert!(!sender.ended().expect(0).stderr.contains("no worker"));
}

#[test]
fn a_worker_that_is_paused_during_the_last_task_exits_when_empty() {
    let (job, admin) = Job::new(env::shared());
    admin.publish(&["x"]);
    let gate = env::Gate::new();
    let command = gate.before("true");
    let mut worker = env::worker_with(env::shared(), &job.queue, &["--exit-when-empty"], &command);
    worker.event("received");
    job.run(&["pause"]).expect(0);
    worker.event("paused");
    gate.open();
    assert_eq!(worker.ended().expect(0).bodies("done"), ["x"]);
}
