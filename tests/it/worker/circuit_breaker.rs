//! Workers whose tasks all fail.

use crate::env::watch::{self, metrics_address, wait_for_readiness};
use crate::env::{self, Admin, Gate, Kind, Running, sh, worker_with};

const TASKS: usize = 30;

fn send(admin: &Admin) {
    let numbers = env::numbered(TASKS.try_into().unwrap());
    let arguments: Vec<&str> = std::iter::once("--each").chain(numbers.lines()).collect();
    env::new_task(env::shared(), &admin.queue, &arguments).expect(0);
}

/// A command that fails until the gate is open.
fn needing(gate: &Gate) -> Vec<String> {
    sh(&format!(
        "test -e {} || {{ echo no mount >&2; exit 1; }}",
        gate.path()
    ))
}

fn expect_events(worker: &mut Running, name: &str, count: usize) {
    for _ in 0..count {
        worker.event(name);
    }
}

#[test]
#[ignore = "slow"]
fn a_broken_host_leaves_the_job_to_a_busy_peer() {
    for kind in [Kind::Plain, Kind::Quorum] {
        let broker = env::shared();
        let admin = Admin::with_queue(broker, "broken-host", kind);
        let queue = &admin.queue;
        let slow_task = Gate::new();
        let mount = Gate::new();
        let mut healthy = worker_with(broker, queue, &[], &slow_task.before("true"));
        send(&admin);
        healthy.event("received");
        let options = ["--metrics", "127.0.0.1:0"];
        let mut failing = worker_with(broker, queue, &options, &needing(&mount));
        let address = metrics_address(&mut failing);

        assert_eq!(
            failing.event("circuit_opened")["error"],
            "exit code 1: no mount"
        );
        wait_for_readiness(
            &address,
            503,
            "backing off; last error: exit code 1: no mount",
        );
        watch::counts(&address, queue, "circuit_open", "", 1.0);
        // `status` does not wait for a new worker that neither consumes nor is on the roster yet.
        env::wait_until("the error in the status", || {
            let mut status = env::on("worker", &broker.url, queue);
            status.arg("status");
            let text = env::spawn(status).ended().expect(0).stdout;
            text.contains("no mount").then_some(()).ok_or(text)
        });

        slow_task.open();
        expect_events(&mut healthy, "done", TASKS);
        healthy.stopped().expect(0);
        mount.open();
        admin.publish(&["probe"]);
        failing.event("circuit_closed");
        wait_for_readiness(&address, 200, "ready");
        assert!(
            failing
                .stopped()
                .expect(0)
                .events("dead_lettered")
                .is_empty()
        );
    }
}

#[test]
fn an_outage_uses_up_no_retries() {
    let broker = env::shared();
    let admin = Admin::new(broker, "outage");
    let database = Gate::new();
    env::new_task(broker, &admin.queue, &["--each", "a", "b", "c", "d", "e"]).expect(0);
    let options = [
        "--circuit-breaker",
        "10m",
        "--retries",
        "1",
        "--exit-when-empty",
        "--fail",
    ];
    let mut worker = worker_with(broker, &admin.queue, &options, &needing(&database));
    worker.event("circuit_opened");
    assert_eq!(
        worker.event("failed")["attempt"],
        2,
        "the last attempt, if it counted"
    );
    database.open();
    assert_eq!(worker.ended().expect(0).events("done").len(), 5);
}

#[test]
fn bad_tasks_end_as_dead_letters_when_all_workers_fail() {
    for breaker in [&[][..], &["--circuit-breaker", "1s"]] {
        let broker = env::shared();
        let admin = Admin::new(broker, "all-fail");
        let options = [breaker, &["--retries", "0"]].concat();
        let _workers = [(); 3].map(|()| worker_with(broker, &admin.queue, &options, &sh("exit 1")));
        send(&admin);
        admin.wait_for_ready_in(&format!("{}.dead", admin.queue), TASKS.try_into().unwrap());
    }
}

#[test]
fn a_lone_worker_does_not_back_off_and_hints_once() {
    let broker = env::shared();
    let admin = Admin::new(broker, "lone");
    send(&admin);
    let options = ["--retries", "0", "--exit-when-empty"];
    let worker = worker_with(broker, &admin.queue, &options, &sh("exit 1"))
        .ended()
        .expect(1);
    assert_eq!(worker.events("failed").len(), TASKS);
    assert!(worker.events("circuit_opened").is_empty());
    assert_eq!(
        worker.stderr.matches("--circuit-breaker").count(),
        1,
        "{worker}"
    );
}
