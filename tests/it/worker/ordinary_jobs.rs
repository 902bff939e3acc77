//! Jobs in which nothing is wrong, or only some inputs: no guard may fail them or hold them up.

use crate::env::{self, Admin, Gate, Kind, LatencyProxy, Running, sh};
use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

fn new_queue() -> Admin {
    Admin::with_queue(env::shared(), "ordinary", Kind::Plain)
}

fn start(url: &str, admin: &Admin, line: &str, command: &[String]) -> Running {
    let mut worker = env::on("worker", url, &admin.queue);
    worker.args(["--log-format", "json"]).args(line.split(' '));
    worker.args(command);
    env::spawn(worker)
}

fn near(admin: &Admin, line: &str, command: &[String]) -> Running {
    start(&env::shared().url, admin, line, command)
}

#[test]
#[ignore = "slow"]
fn near_and_distant_workers_see_each_other_and_the_end_of_the_job() {
    let (admin, gate) = (new_queue(), Gate::new());
    let far = LatencyProxy::to(env::shared(), Duration::from_millis(150));
    admin.publish(&["a", "b"]);
    let workers = [&far.url, &env::shared().url].map(|url| {
        let mut worker = start(url, &admin, "--until-done --", &gate.before("true"));
        worker.event("received");
        worker
    });
    env::wait_for("both workers to reply", || {
        let status = near(&admin, "status", &[]).ended().expect(0);
        (status.events("status")[0]["running"] == 2).then_some(())
    });
    // Each repeats its requests until the distant worker has replied.
    let waiting = start(&far.url, &admin, "wait", &[]);
    let others = [(); 3].map(|()| near(&admin, "wait", &[]));
    gate.open();
    for process in workers.into_iter().chain([waiting]).chain(others) {
        let ended = process.ended().expect(0);
        assert!(!ended.stderr.contains("warning"), "{ended}");
    }
}

#[test]
#[ignore = "slow"]
fn a_worker_that_is_slow_to_connect_confirms_the_first_pause() {
    let admin = new_queue();
    // This stands for 300 ms with TLS and a slow login.
    let far = LatencyProxy::to(env::shared(), Duration::from_millis(300));
    admin.publish(&["a"]);
    let mut worker = start(&far.url, &admin, "-- true", &[]);
    worker.event("done");
    env::wait_for("the worker to reply", || {
        let status = near(&admin, "status", &[]).ended().expect(0);
        status.stdout.contains(r#""pid":"#).then_some(())
    });
    let paused = near(&admin, "pause", &[]).ended().expect(0);
    assert_eq!(paused.events("pause")[0]["workers"], 1, "{paused}");
}

#[test]
#[ignore = "slow"]
fn a_sender_that_records_a_history_is_awaited_until_its_input_ends() {
    let admin = new_queue();
    let far = LatencyProxy::to(env::shared(), Duration::from_millis(100));
    let mut sender = env::on("new_task", &far.url, &admin.queue);
    sender
        .args(["--history", "--file", "-"])
        .stdin(Stdio::piped());
    let mut sender = env::spawn(sender);
    let mut input = sender.stdin();
    writeln!(input, "first").unwrap();
    // No worker can know of a sender that has not reached the broker.
    admin.wait_for_ready(1);
    let mut worker = near(&admin, "--until-done --", &sh("true"));
    worker.event("done");
    let mut waiting = near(&admin, "wait", &[]);
    let warning = waiting.message("is still sending");
    assert!(warning.contains("--ignore-unknown"), "{warning}");
    worker.message("is still sending");
    near(&admin, "wait --ignore-unknown", &[]).ended().expect(0);

    writeln!(input, "second").unwrap();
    drop(input);
    sender.ended().expect(0);
    waiting.ended().expect(0);
    assert_eq!(worker.ended().expect(0).bodies("done"), ["first", "second"]);
    near(&admin, "delete --yes", &[]).ended().expect(0);
}

#[test]
#[ignore = "slow"]
fn a_killed_sender_is_reported_and_not_awaited_for_ever() {
    let admin = new_queue();
    let mut sender = env::piped(env::shared(), &admin.queue, &["--history", "--file", "-"]);
    let mut input = sender.stdin();
    writeln!(input, "first").unwrap();
    admin.wait_for_ready(1);
    let mut worker = near(&admin, "--until-done --", &sh("true"));
    worker.message("is still sending");
    sender.kill();
    worker.ended().expect(0).says("before the end of its input");
    near(&admin, "delete --yes", &[]).ended().expect(0);
}

#[test]
#[ignore = "slow"]
fn good_tasks_run_behind_a_series_of_bad_ones_which_are_then_explained() {
    let admin = new_queue();
    admin.publish(&["bad"; 40]);
    admin.publish(&["good"]);
    let command = sh("test $(cat) = good || { echo corrupt >&2; exit 1; }");
    let mut worker = near(&admin, "--circuit-breaker 1h --", &command);
    worker.event_of("done", "good");
    worker.event("circuit_opened");
    let mut waiting = near(&admin, "wait", &[]);
    let warning = waiting.message("all workers are backing off");
    assert!(warning.contains("failures count again at") && warning.contains("corrupt"));
    let status = near(&admin, "status", &[]).ended().expect(0);
    let warnings = status.events("status")[0]["warnings"].to_string();
    assert!(warnings.contains("backing off"), "{status}");
    waiting.stopped().expect(130);
    worker.stopped().expect(0);
    near(&admin, "delete --yes", &[]).ended().expect(0);
}

#[test]
fn a_task_that_kills_its_workers_takes_no_neighbour_with_it() {
    let admin = new_queue();
    admin.publish(&["a", "b", "killer"]);
    let command = sh("test $(cat) != killer || kill -9 $PPID; sleep 0.5");
    let line = "-j 3 --max-redeliveries 4 --exit-when-empty --";
    env::wait_for("a worker to survive", || {
        // The broker requeues the killed worker's tasks when it removes its consumer.
        admin.wait_for_consumers(0);
        near(&admin, line, &command)
            .ended()
            .status
            .success()
            .then_some(())
    });
    let letters = admin.dead_letters(&format!("{}.dead", admin.queue));
    let bodies: Vec<&str> = letters.iter().map(|(body, _)| body.as_str()).collect();
    assert_eq!(bodies, ["killer"]);
}

#[test]
#[ignore = "slow"]
fn a_persistent_command_that_never_loads_stops_the_worker_and_costs_no_attempt() {
    let admin = new_queue();
    admin.publish(&["a"]);
    let command = sh("echo no such module >&2; exit 1");
    let ended = near(&admin, "--json-lines --until-done --", &command).ended();
    let ended = ended
        .expect(78)
        .says("before reading a task")
        .says("no such module");
    assert_eq!(ended.events("failed").len(), 0);
    admin.wait_for_ready(1);
}
