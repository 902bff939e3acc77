//! A worker that ends by itself exits with 0 only if its work is done.

use crate::env::{self, Admin, Gate, Kind, Running, worker_with};
use rustix::process::Signal;

const FAILS_ON_BAD: [&str; 7] = ["--retries", "0", "--", "test", "{}", "!=", "bad"];

fn queue_with(kind: Kind, bodies: &[&str]) -> Admin {
    let admin = Admin::with_queue(env::shared(), "exit-code", kind);
    admin.publish(bodies);
    admin
}

fn worker(admin: &Admin, options: &str) -> Running {
    let options: Vec<_> = options.split_whitespace().chain(FAILS_ON_BAD).collect();
    env::worker(env::shared(), &admin.queue, &options)
}

#[test]
fn a_dead_letter_fails_only_a_worker_that_ends_by_itself() {
    for options in [
        "--exit-when-empty",
        "--until-done",
        "--max-tasks 2",
        "--idle-timeout 1s",
    ] {
        let admin = queue_with(Kind::Plain, &["bad", "good"]);
        let ended = worker(&admin, &format!("--quiet {options}")).ended();
        ended.expect(1).says("some tasks failed permanently");
    }

    for options in ["", "--max-tasks 3"] {
        let admin = queue_with(Kind::Plain, &["bad", "good"]);
        let mut worker = worker(&admin, options);
        worker.event("dead_lettered");
        worker.stopped().expect(0);
    }
}

#[test]
#[ignore = "slow"]
fn a_dead_letter_that_the_broker_does_not_accept_fails_a_worker_that_ends_by_itself() {
    let admin = queue_with(Kind::Plain, &["bad"]);
    let dead = queue_with(Kind::Full(1), &["older"]);

    let options = format!("--max-tasks 1 --dead-letter-queue {}", dead.queue);
    let ended = worker(&admin, &options).ended();
    ended.expect(75).says("1 task will run again");
    admin.wait_for_ready(1);
}

#[test]
fn older_dead_letters_count_only_with_fail() {
    let admin = queue_with(Kind::Plain, &["good"]);
    worker(&admin, "--exit-when-empty --fail").ended().expect(0);
    admin.publish(&["bad"]);
    worker(&admin, "--exit-when-empty").ended().expect(1);

    for option in ["--exit-when-empty", "--until-done"] {
        worker(&admin, option).ended().expect(0);
        let ended = worker(&admin, &format!("{option} --fail")).ended();
        ended.expect(1).says("with 1 dead letter");
    }
}

#[test]
#[ignore = "slow"]
fn a_stopped_worker_says_whether_its_queue_is_empty() {
    for kind in [Kind::Plain, Kind::Quorum] {
        for (bodies, options, code) in [
            (&["good"][..], &[][..], 0),
            (&["bad"], &["--retries", "0"], 1),
            (&["bad"], &["--backoff", "1m"], 75),
            (&["good", "next"], &[], 75),
            (&["good", "next"], &["--prefetch", "2"], 75),
            (&["bad", "next"], &["--retries", "0", "--fail"], 75),
        ] {
            let admin = queue_with(kind, bodies);
            let gate = Gate::new();
            // The sleep makes the task count as long, so that the worker starts no other.
            let command = gate.before("sleep 0.3; test $(cat) != bad");
            let options = [&["--exit-when-empty"], options].concat();
            let mut worker = worker_with(env::shared(), &admin.queue, &options, &command);

            worker.event("received");
            worker.signal(Signal::TERM);
            worker.event("draining");
            gate.open();
            worker.ended().expect(code);
            admin.delete_queue(&format!("{}.delay.60000", admin.queue));
        }
    }
}
