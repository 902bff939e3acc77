//! `worker --until-done`.

use crate::env::{self, Admin, Gate, Kind, Running};
use rustix::process::Signal;

fn new_queue() -> Admin {
    Admin::with_queue(env::shared(), "until-done", Kind::Plain)
}

fn start(admin: &Admin, options: &[&str], command: &[String]) -> Running {
    let options = [&["--until-done"], options].concat();
    env::worker_with(env::shared(), &admin.queue, &options, command)
}

fn run(admin: &Admin, words: &[&str]) -> env::Ended {
    let mut command = env::on("worker", &env::shared().url, &admin.queue);
    command.args(words);
    env::spawn(command).ended()
}

/// Sends one task, which a worker without `--until-done` runs until `gate` opens.
fn busy_worker(admin: &Admin, gate: &Gate, script: &str) -> Running {
    admin.publish(&["x"]);
    let options = ["--backoff", "3s", "--max-tasks", "1"];
    let mut worker = env::worker_with(env::shared(), &admin.queue, &options, &gate.before(script));
    worker.event("received");
    worker
}

/// Returns when a worker with `--until-done` on an empty queue has had the time to exit.
fn let_time_pass() {
    start(&new_queue(), &[], &env::sh("true")).ended().expect(0);
}

#[test]
fn idle_workers_take_over_from_one_that_dies_and_then_all_exit() {
    let (admin, gate) = (new_queue(), Gate::new());
    let mut busy = busy_worker(&admin, &gate, "true");
    let idle = [(); 3].map(|()| start(&admin, &[], &env::sh("true")));
    let_time_pass();
    busy.kill();
    let ended = idle.map(|worker| worker.ended().expect(0));
    let done: Vec<_> = ended.iter().flat_map(|it| it.bodies("done")).collect();
    assert_eq!(done, ["x"]);
    assert!(
        ended
            .iter()
            .all(|it| it.events("stopped")[0]["reason"] == "done")
    );
}

#[test]
#[ignore = "slow"]
fn the_retry_of_a_worker_that_has_left_is_waited_for() {
    let (admin, gate) = (new_queue(), Gate::new());
    let busy = busy_worker(&admin, &gate, "false");
    let idle = start(&admin, &[], &env::sh("true"));
    gate.open();
    busy.ended().expect(0);
    assert_eq!(idle.ended().expect(0).bodies("done"), ["x"]);
    run(&admin, &["delete", "--yes"]).expect(0);
}

#[test]
fn any_earlier_end_gives_75() {
    let (admin, gate) = (new_queue(), Gate::new());
    let _busy = busy_worker(&admin, &gate, "true");
    let quick = env::sh("true");
    let early = |worker: Running| worker.ended().expect(75).says("stopped before queue");
    early(start(&admin, &["--idle-timeout", "200ms"], &quick));
    admin.publish(&["y"]);
    early(start(&admin, &["--max-tasks", "1"], &quick));
    let signalled = start(&admin, &[], &quick);
    signalled.signal(Signal::TERM);
    early(signalled);
    let stopped = start(&admin, &[], &quick);
    env::wait_for("the worker to reply", || {
        (run(&admin, &["stop"]).stdout.lines().count() == 2).then_some(())
    });
    early(stopped);
}

#[test]
#[ignore = "slow"]
fn with_fail_the_dead_letters_of_any_worker_give_1() {
    let admin = new_queue();
    admin.publish(&["x"]);
    start(&admin, &["--retries", "0"], &env::sh("false"))
        .ended()
        .expect(1);
    let failing = start(&admin, &["--fail"], &env::sh("true")).ended();
    failing.expect(1).says("with 1 dead letter");
    run(&admin, &["dead", "replay"]).expect(0);
    start(&admin, &["--fail"], &env::sh("true"))
        .ended()
        .expect(0);
}

#[test]
#[ignore = "slow"]
fn a_paused_job_is_not_finished() {
    let admin = new_queue();
    admin.publish(&["x"]);
    run(&admin, &["pause"]).expect(0);
    let worker = start(&admin, &[], &env::sh("true"));
    let_time_pass();
    run(&admin, &["resume"]).expect(0);
    assert_eq!(worker.ended().expect(0).bodies("done"), ["x"]);
    run(&admin, &["delete", "--yes"]).expect(0);
}

#[test]
#[ignore = "slow"]
fn a_cancellation_that_nobody_announces_is_noticed_while_a_peer_watches() {
    let (broker, admin, gate) = (env::shared(), new_queue(), Gate::new());
    env::new_task(broker, &admin.queue, &["--id", "unwanted", "x"]).expect(0);
    let mut busy = start(&admin, &[], &gate.before("true"));
    busy.event("received");
    let idle = start(&admin, &[], &env::sh("true"));
    let_time_pass();

    // This user may not write to the control exchange.
    let user = env::unique("canceller");
    let write = format!(r"^(amq\.default|{})$", admin.queue);
    broker.add_users([(user.as_str(), "secret", [r"\.cancelled$", &write, "^$"])]);
    let url = broker.url_with(&format!("{user}:secret"), "");
    let mut cancel = env::on("worker", &url, &admin.queue);
    cancel.args(["cancel", "unwanted"]);
    env::spawn(cancel).ended().expect(0);
    broker.delete_users([user.as_str()]);

    assert_eq!(busy.ended().expect(0).bodies("cancelled"), ["x"]);
    idle.ended().expect(0);
    run(&admin, &["delete", "--yes"]).expect(0);
}

#[test]
fn options_under_which_the_end_cannot_be_seen_are_refused() {
    let admin = new_queue();
    for option in ["--exit-when-empty", "--no-declare", "--ack=never"] {
        run(&admin, &["--until-done", option]).expect(2);
    }
}

#[test]
fn a_mistyped_queue_is_not_a_finished_job() {
    let missing = Admin::new(env::shared(), "until-done");
    for _ in 0..2 {
        run(&missing, &["--until-done", "--", "true"])
            .expect(73)
            .says("there is no queue");
    }
}
