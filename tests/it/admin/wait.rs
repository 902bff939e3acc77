//! `worker wait`. The task in each test ends as a dead letter, so an early exit shows as code 0.

use super::{new_queue, run, send, start, status_when};
use crate::env::{self, Gate};
use rustix::process::Signal;

#[test]
#[ignore = "slow"]
fn a_task_that_keeps_moving_between_queues_is_waited_for() {
    let admin = new_queue("transit");
    run(&admin, "wait").expect(0).says("is idle");
    send(&admin, "a");
    let mut waiting = start(&admin, "wait --log-format json");
    waiting.message("no worker is connected");
    let _worker = start(
        &admin,
        "--quiet --retries 300 --backoff 3ms --backoff-max 3ms -- false",
    );
    let ended = waiting.ended().expect(1).says("with 1 dead letter");
    assert_eq!(ended.events("idle")[0]["dead"], 1);
    admin.delete_queue(&format!("{}.delay.3", admin.queue));
}

#[test]
fn a_delayed_task_is_waited_for_and_the_workers_dead_letter_queue_counts() {
    let admin = new_queue("delayed");
    let dead = new_queue("elsewhere");
    let _worker = start(
        &admin,
        &format!("--retries 0 --dead-letter-queue {} -- false", dead.queue),
    );
    // `wait` learns of that queue only from the worker's reply.
    status_when(&admin, |status| status["workers"][0].is_object());
    send(&admin, "--delay 3330ms a");
    run(&admin, "wait").expect(1).says("with 1 dead letter");
    admin.delete_queue(&format!("{}.delay.3330", admin.queue));
}

#[test]
#[ignore = "slow"]
fn a_frozen_worker_is_waited_for_even_if_it_no_longer_consumes() {
    let admin = new_queue("frozen");
    let gate = Gate::new();
    let worker = env::worker_with(
        env::shared(),
        &admin.queue,
        &["--retries", "0"],
        &gate.before("false"),
    );
    send(&admin, "a");
    status_when(&admin, |status| status["running"] == 1);
    worker.signal(Signal::TERM);
    admin.wait_for_consumers(0);
    worker.signal(Signal::STOP);
    let mut waiting = start(&admin, "wait");
    waiting.message("no reply from 1 consumer");
    let mut interrupted = start(&admin, "wait");
    interrupted.message("no reply from 1 consumer");
    run(&admin, "wait --ignore-unknown")
        .expect(0)
        .says("ignoring any unseen tasks");
    interrupted.stopped().expect(130);
    worker.signal(Signal::CONT);
    gate.open();
    waiting.ended().expect(1).says("with 1 dead letter");
}
