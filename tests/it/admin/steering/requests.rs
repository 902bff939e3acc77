//! `worker concurrency` and `worker stop`, and who counts as having obeyed a request.

use super::Job;
use crate::env::{self, Gate};
use rustix::process::Signal;

#[test]
fn slots_are_added_and_neither_shrinking_nor_stopping_kills_a_task() {
    let (job, admin) = Job::new(env::shared());
    let gate = Gate::new();
    let mut worker = env::worker_with(env::shared(), &job.queue, &[], &gate.before("true"));
    job.await_workers(1);
    job.send(&["--each", "a", "b", "c", "d"]);
    job.run(&["concurrency", "3"]).expect(0);
    for _ in 0..3 {
        worker.event("received");
    }
    let reply = &job
        .run(&["concurrency", "1"])
        .expect(0)
        .events("concurrency")[0];
    assert_eq!(reply["slots"], 1);
    assert_eq!(reply["running"], 3);
    job.run(&["stop"]).expect(0);
    // Unlike a second TERM, a second request does not terminate the commands.
    job.run(&["stop"]).expect(0);
    gate.open();
    assert_eq!(worker.ended().expect(0).events("done").len(), 3);
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "slow"]
fn only_the_selected_worker_stops_and_a_frozen_one_is_reported() {
    let (job, _admin) = Job::new(env::shared());
    let mut selected = job.start(&["--dot=1s"]);
    let name = selected.event("waiting")["worker"]
        .as_str()
        .unwrap()
        .to_owned();
    let mut other = job.consumer(&["--dot=1s"]);
    job.await_workers(2);
    job.run(&["stop", "--worker", "elsewhere"])
        .expect(1)
        .says("no worker that matches `elsewhere`");
    let replies = job
        .run(&["stop", "--worker", &name])
        .expect(0)
        .events("stop");
    assert_eq!(replies.len(), 1);
    assert_eq!(replies[0]["pid"], selected.id());
    selected.ended().expect(0);
    job.send(&["x"]);
    other.event("done");
    other.signal(Signal::STOP);
    job.run(&["stop"])
        .expect(1)
        .says("1 consumer did not reply");
}

#[test]
fn workers_that_exit_while_others_join_lose_no_connection() {
    let (job, admin) = Job::new(env::shared());
    admin.publish(&["."; 36]);
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                // Workers join the control exchange 100 ms after they connect.
                for milliseconds in (100..148).step_by(4) {
                    let dot = format!("{milliseconds}ms");
                    let ended = job.run(&["--max-tasks", "1", "--dot", &dot]).expect(0);
                    assert!(!ended.stderr.contains("connection"), "{ended}");
                }
            });
        }
    });
}

#[test]
#[ignore = "slow"]
fn workers_that_obey_do_not_hide_a_consumer_that_does_not() {
    let (job, admin) = Job::new(env::shared());
    let _obedient = job.consumer(&["--dot=1s"]);
    job.await_workers(1);
    let _unreachable = job.consumer(&["--dot=1s", "--no-declare"]);
    job.run(&["pause"])
        .expect(0)
        .says("1 consumer did not confirm the pause");
    job.run(&["resume"]).expect(0);
    admin.wait_for_consumers(2);
    job.run(&["stop"])
        .expect(1)
        .says("1 consumer did not reply");
}

/// The distant worker cancels its consumer several round trips before its reply arrives.
#[test]
#[ignore = "slow"]
fn a_late_reply_does_not_hide_a_consumer_that_does_not_obey() {
    let (job, _admin) = Job::new(env::shared());
    let proxy = env::LatencyProxy::to(env::shared(), std::time::Duration::from_millis(40));
    let distant = Job {
        url: proxy.url.clone(),
        queue: job.queue.clone(),
    };
    let _obedient = distant.consumer(&["--dot=1s"]);
    // A request would leave the worker a connection for its next reply, which would then be quick.
    let roster = format!("{}.control.workers", job.queue);
    env::wait_for("the worker to join the roster", || {
        (env::shared().queue_info(&roster, "consumers") == "1").then_some(())
    });
    let _unreachable = job.consumer(&["--dot=1s", "--no-declare"]);
    job.run(&["pause"])
        .expect(0)
        .says("did not confirm the pause");
}

#[test]
fn stopping_a_host_fails_if_one_of_its_workers_is_frozen() {
    let (job, _admin) = Job::new(env::shared());
    let mut frozen = job.start(&["--dot=1s"]);
    let waiting = frozen.event("waiting");
    let (host, _) = waiting["worker"].as_str().unwrap().split_once(':').unwrap();
    let _healthy = job.consumer(&["--dot=1s"]);
    job.await_workers(2);
    frozen.signal(Signal::STOP);
    job.run(&["stop", "--worker", host])
        .expect(1)
        .says("1 consumer did not reply");
}

#[test]
fn a_worker_that_ignores_cancellations_does_not_confirm_them() {
    let (job, _admin) = Job::new(env::shared());
    let _worker = job.consumer(&["--ack", "auto", "--", "true"]);
    job.await_workers(1);
    job.run(&["cancel", "x"])
        .expect(0)
        .says("1 consumer did not confirm the cancellation");
}
