//! What `worker cancel` matches and reports.

use crate::admin::steering::Job;
use crate::env::{self, Scratch};
use amiquip::{AmqpValue, FieldTable};

#[test]
fn a_body_matches_exactly_and_terminated_tasks_are_reported() {
    let (job, _admin) = Job::new(env::shared());
    let mut worker = job.consumer(&[
        "--",
        "sh",
        "-c",
        "read body; [ $body != a.mov ] || sleep 600",
    ]);
    job.await_workers(1);
    job.send(&["--each", "a.mov", "a.mov", "a.mov2"]);
    let running = worker.event("received");
    let by_id = job
        .run(&["cancel", "a.mov"])
        .expect(0)
        .says("matches task IDs only");
    assert!(by_id.events("terminated").is_empty());
    let terminated = job
        .run(&["cancel", "--body", "a.mov"])
        .expect(0)
        .events("terminated");
    assert_eq!(terminated.len(), 1);
    assert_eq!(terminated[0]["id"], running["id"]);
    assert_eq!(terminated[0]["pid"], worker.id());
    worker.event_of("done", "a.mov2");
    assert_eq!(worker.stopped().expect(0).bodies("cancelled"), ["a.mov"; 2]);
}

#[test]
#[ignore = "slow"]
fn a_task_that_is_sent_right_after_an_interrupted_command_runs() {
    let (job, _admin) = Job::new(env::shared());
    job.run(&["cancel", "creates the stream"]).expect(0);
    let mut worker = job.consumer(&["--", "sh", "-c", "read seconds; sleep $seconds"]);
    job.await_workers(1);
    // The next second may begin before the second task is sent, so one round would prove little.
    for id in ["a", "b", "c"] {
        job.send(&["--id", id, "600"]);
        worker.event_of("received", "600");
        let cancelling = job.start(&["cancel", id]);
        worker.event_of("cancelled", "600");
        cancelling.stopped();
        job.send(&["--id", id, "0"]);
        worker.event_of("done", "0");
    }
    worker.stopped().expect(0);
}

#[test]
#[ignore = "slow"]
fn whatever_is_sent_right_after_the_command_runs() {
    let (job, _admin) = Job::new(env::shared());
    let sent = job.send(&["letter"]).events("sent");
    let (_, batch) = sent[0]["id"].as_str().unwrap().rsplit_once('-').unwrap();
    job.run(&[
        "--exit-when-empty",
        "--on-failure",
        "dead-letter",
        "--",
        "false",
    ])
    .expect(1);
    // The first cancellation on a queue is slow anyway.
    job.run(&["cancel", "other"]).expect(0);
    job.run(&["cancel", "j"]).expect(0);
    job.send(&["--id", "j", "by-id"]);
    job.run(&["cancel", "--batch", batch]).expect(0);
    job.run(&["dead", "replay"]).expect(0);
    job.run(&["cancel", "--body", "by-body"]).expect(0);
    job.send(&["by-body"]);
    assert_eq!(job.drain(), [vec!["by-id", "letter", "by-body"], vec![]]);
}

#[test]
fn ids_come_from_both_arguments_and_stdin() {
    let (job, _admin) = Job::new(env::shared());
    for id in ["a", "b", "c", "d", "e"] {
        job.send(&["--id", id, id]);
    }
    let cancel_from = |path: &str| {
        let mut command = job.command("worker", &["cancel", "a", "-"]);
        command.stdin(std::fs::File::open(path).unwrap());
        env::spawn(command).ended()
    };
    let list = Scratch::file("ids", "\u{feff}b\r\nc  \n\"d\"\n");
    assert_eq!(
        cancel_from(list.as_str()).expect(0).events("cancel")[0]["tasks"],
        4
    );
    assert_eq!(job.drain(), [vec!["e"], vec!["a", "b", "c", "d"]]);
    cancel_from("/dev/zero")
        .expect(74)
        .says("line 1 is longer than");
}

#[test]
fn a_deleted_or_empty_stream_does_not_hold_tasks() {
    let (job, admin) = Job::new(env::shared());
    let stream = format!("{}.cancelled", job.queue);
    let work = || {
        job.send(&["x"]);
        job.run(&["--max-tasks", "1", "--", "true"]).expect(0)
    };
    job.run(&["cancel", "other"]).expect(0);
    admin.delete_queue(&stream);
    assert!(
        !work()
            .says("cancelled tasks may run")
            .stderr
            .contains("waiting up to a minute")
    );
    let queue_type = AmqpValue::LongString("stream".to_owned());
    admin.declare_with(
        &stream,
        FieldTable::from([("x-queue-type".to_owned(), queue_type)]),
    );
    let ended = work();
    assert!(!ended.stderr.contains("may run"), "{ended}");
}

#[test]
fn the_first_cancellations_of_a_queue_may_be_concurrent() {
    let (job, _admin) = Job::new(env::shared());
    job.drain();
    let bodies = ["a", "b", "c", "d", "e", "f"];
    job.send(&[&["--each"][..], &bodies].concat());
    for cancel in bodies.map(|body| job.start(&["cancel", "--body", body])) {
        cancel.ended().expect(0);
    }
    assert_eq!(job.drain(), [vec![], bodies.to_vec()]);
}
