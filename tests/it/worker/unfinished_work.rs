//! Cases in which a worker must not appear to have done work that it has not.

use crate::env::{self, Admin, Broker, Gate, Kind, sh, spawn, words, worker_with};
use rustix::process::Signal;
use std::process::Stdio;
use std::time::Duration;

fn queue_with(tasks: u32) -> Admin {
    let admin = Admin::with_queue(env::shared(), "forgotten", Kind::Plain);
    admin.publish(&env::numbered(tasks).lines().collect::<Vec<_>>());
    admin.wait_for_ready(tasks);
    admin
}

#[test]
fn a_worker_without_a_command_leaves_a_named_queue_alone() {
    let admin = queue_with(1);

    for (options, code, left) in [
        (&[][..], 2, 1),
        (&["--ack", "never"], 0, 1),
        (&["--dot", "1s"], 0, 0),
    ] {
        let mut command = env::on("worker", &env::shared().url, &admin.queue);
        command.arg("--exit-when-empty").args(options);
        let ended = spawn(command).ended().expect(code);

        assert_eq!(
            ended.stderr.contains("without being run"),
            code == 2,
            "{ended}"
        );
        admin.wait_for_ready(left);
    }
}

#[test]
fn only_the_tutorials_calls_need_neither_a_command_nor_a_message() {
    let broker = Broker::private("", "");
    let admin = Admin::new(&broker, "tutorial");
    let command = |name: &str| env::on(name, &broker.url, "task_queue");
    let drain = || {
        let mut worker = command("worker");
        worker.arg("--exit-when-empty");
        spawn(worker).ended()
    };

    let mut piped = command("new_task");
    piped.stdin(Stdio::piped());
    spawn(piped).ended().expect(2).says("--file -");
    env::new_task(&broker, &admin.queue, &[])
        .expect(2)
        .says("no MESSAGE");
    assert_eq!(
        spawn(command("new_task")).ended().expect(0).stdout,
        " [x] Sent Hello World!\n"
    );

    admin.publish_to("task_queue", &["x"; 100]);
    drain().expect(2).says("the 101 tasks");
    assert!(admin.get_from("task_queue").is_some());
    admin.wait_for_ready_in("task_queue", 100);
    drain().expect(0).says("100 done");
    admin.delete_queue("task_queue");
}

#[test]
fn a_cancelled_command_that_exits_with_0_is_not_done() {
    let broker = env::shared();
    let admin = Admin::new(broker, "trap");
    let script = sh("trap 'exit 0' TERM; echo trapping >&2; sleep 600 & wait");
    let mut worker = worker_with(broker, &admin.queue, &[], &script);
    env::new_task(broker, &admin.queue, &["--id", "job", "x"]).expect(0);
    worker.message("trapping");
    let mut cancel = env::on("worker", &broker.url, &admin.queue);
    cancel.args(["cancel", "job"]);
    spawn(cancel).ended().expect(0);
    admin.wait_for_unsettled(broker, 0);
    let worker = worker.stopped().expect(0);
    assert_eq!(worker.bodies("cancelled"), ["x"]);
    assert!(worker.events("done").is_empty());
}

#[test]
fn the_worker_warns_when_it_cuts_a_result() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cut-result");
    env::new_task(
        broker,
        &admin.queue,
        &["--results=r", "--results-expire=5m", "16M"],
    )
    .expect(0);
    let mut worker = env::on("worker", &broker.url, &admin.queue);
    worker.args(["--max-tasks=1", "--", "head", "-c", "{}", "/dev/zero"]);
    spawn(worker)
        .ended()
        .expect(0)
        .says("counts this task as failed: 16M");
}

#[test]
fn a_draining_worker_starts_no_prefetched_task_after_a_long_one() {
    let admin = queue_with(2);
    let gate = Gate::new();
    let mut worker = worker_with(
        env::shared(),
        &admin.queue,
        &["-p", "2"],
        &gate.before("sleep 0.3"),
    );
    worker.event("received");
    admin.wait_for_ready(0);
    worker.signal(Signal::TERM);
    worker.event("draining");
    gate.open();
    assert_eq!(worker.ended().expect(0).bodies("received"), ["1"]);
    admin.wait_for_ready(1);
}

#[test]
#[ignore = "starts a broker"]
fn a_worker_stopped_during_an_alarm_says_which_done_tasks_run_again() {
    let broker = Broker::private("", "");
    let admin = Admin::new(&broker, "alarm-done");
    env::new_task(
        &broker,
        &admin.queue,
        &["--results", "run", "--each", "a", "b", "c", "d"],
    )
    .expect(0);
    broker.set_memory_alarm(true);
    let mut worker = worker_with(&broker, &admin.queue, &[], &words(&["true"]));
    worker.event_of("done", "d");
    let worker = worker.stopped();
    broker.set_memory_alarm(false);
    let requeued = admin.unsettled(&broker);
    worker.says(&format!("{requeued} of 4 done tasks will run again"));
}

#[test]
fn cancelling_part_of_a_body_names_the_task_that_keeps_running() {
    let broker = env::shared();
    let admin = Admin::new(broker, "partial-body");
    let gate = Gate::new();
    let mut worker = worker_with(broker, &admin.queue, &[], &gate.before("true"));
    env::new_task(
        broker,
        &admin.queue,
        &["--id", "row-1", r#"{"file":"a.mov"}"#],
    )
    .expect(0);
    worker.event("received");
    let mut cancel = env::on("worker", &broker.url, &admin.queue);
    cancel.args(["cancel", "--body", "a.mov"]);
    spawn(cancel)
        .ended()
        .expect(0)
        .says("is still running, and has the ID row-1");
}

#[test]
fn a_worker_whose_close_gets_no_reply_says_so() {
    const CONNECTION_CLOSE: [u8; 4] = [0, 10, 0, 50];
    let admin = queue_with(1);
    let url = env::relay(&env::shared().url, |method| {
        if method.starts_with(&CONNECTION_CLOSE) {
            std::thread::sleep(Duration::from_secs(60));
        }
        method
    });
    let mut command = env::on("worker", &url, &admin.queue);
    command.args(["--exit-when-empty", "--", "true"]);
    spawn(command)
        .ended()
        .expect(0)
        .says("the broker did not reply in time")
        .says("those tasks may run again");
}
