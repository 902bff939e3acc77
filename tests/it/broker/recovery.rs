//! Lost connections, restarted and frozen brokers.

use crate::env::{self, Admin, Broker, Gate, Kind, Proxy, Version, report_skipped};

#[test]
fn lesson_8_a_broker_crash_loses_nothing() {
    let broker = Broker::private("", "");
    let queue = env::unique("death");
    let gate = Gate::new();
    for number in 1..=5 {
        env::new_task(&broker, &queue, &[&number.to_string()]).expect(0);
    }
    let mut worker = env::worker_with(&broker, &queue, &[], &gate.before("true"));
    worker.event_of("received", "1");
    broker.script("kill");
    worker.event("disconnected");
    // A producer that starts during the outage waits for the broker.
    let mut command = env::on("new_task", &broker.url, &queue);
    command.args(["--retry-for", "1m", "6"]);
    let mut producer = env::spawn(command);
    producer.message("retrying");
    // The running task continues during the outage.
    gate.open();
    worker.event_of("done", "1");
    worker.message("cannot be acknowledged");
    broker.script("start");
    producer.ended().expect(0);
    worker.event("reconnected");

    // After a crash, the broker may deliver the tasks in any order.
    for _ in 1..=6 {
        worker.any_event(&["done", "skipped"]);
    }
    let ended = worker.stopped().expect(0);

    // The finished task's redelivery is acknowledged without running again.
    assert_eq!(ended.bodies("skipped"), ["1"]);
    let mut bodies = ended.bodies("done");
    bodies.sort();
    assert_eq!(bodies, ["1", "2", "3", "4", "5", "6"]);
    Admin::new(&broker, "x").expect_empty(&queue);
}

#[test]
#[ignore = "real time, starts a broker"]
fn clients_detect_a_frozen_broker_and_the_worker_reconnects() {
    let broker = Broker::private("", "");
    let queue = env::unique("frozen");
    let options = ["--heartbeat", "1s", "--connect-timeout", "500ms"];
    let mut worker = env::worker(&broker, &queue, &options);
    broker.script("freeze");
    let mut command = env::on("new_task", &broker.url, &queue);
    command.args([
        "--heartbeat",
        "1s",
        "--retry-for",
        "1s",
        "--connect-timeout",
        "500ms",
        "x",
    ]);
    env::spawn(command)
        .ended()
        .expect(69)
        .says("no answer within 500ms");
    let reason = worker.event("disconnected")["reason"].to_string();
    assert!(
        reason.contains("sent nothing for two heartbeats"),
        "{reason}"
    );
    broker.script("thaw");
    worker.event("reconnected");
    worker.message("note: reconnected after ");
    env::new_task(&broker, &queue, &["x"]).expect(0);
    worker.event("done");
    worker.stopped().expect(0);
}

#[test]
#[ignore = "starts a broker"]
fn a_task_keeps_running_after_the_consumer_timeout() {
    let broker = Broker::private(
        "consumer_timeout = 1500\n",
        "[{rabbit, [{channel_tick_interval, 500}]}].\n",
    );
    let admin = Admin::new(&broker, "ack-timeout");
    let gate = Gate::new();
    let mut worker = env::worker_with(&broker, &admin.queue, &[], &gate.before("true"));
    env::new_task(&broker, &admin.queue, &["long"]).expect(0);
    let version = broker.version();
    if version < Version(4, 3, 0) {
        worker.message("consumer_timeout");
        worker.event("reconnected");
    } else {
        let why = "it waits for classic queues' tasks for ever; for quorum queues see queue_types";
        report_skipped(version, why);
        worker.event("received");
    }
    gate.open();
    worker.event("done");
    // An acknowledgement lost with its connection is sent again on the next connection.
    admin.wait_for_unsettled(&broker, 0);
    let ended = worker.stopped().expect(0);
    assert_eq!(ended.bodies("received"), ["long"]);
}

#[test]
fn a_deleted_queue_is_declared_again() {
    let broker = env::shared();
    let admin = Admin::new(broker, "deleted");
    let mut worker = env::worker(broker, &admin.queue, &[]);
    admin.delete();
    worker.message("was deleted");
    worker.event("reconnected");
    env::new_task(broker, &admin.queue, &["x"]).expect(0);
    worker.event("done");
    worker.stopped().expect(0);
}

#[test]
fn a_deleted_queue_stops_a_worker_with_no_declare() {
    let broker = env::shared();
    let admin = Admin::new(broker, "deleted");
    admin.declare();
    let mut worker = env::worker(broker, &admin.queue, &["--no-declare"]);
    admin.delete();
    worker.message("was deleted");
    worker.ended().expect(73).says("no queue");
}

#[test]
fn a_worker_fails_over_to_another_node() {
    let broker = env::shared();
    let admin = Admin::new(broker, "nodes");
    let nodes = [Proxy::start(&broker.url), Proxy::start(&broker.url)];
    let mut worker = env::command("worker");
    let urls = nodes.each_ref().map(|node| node.url.as_str()).join(",");
    worker.args(["-u", &urls, "-q", &admin.queue, "--log-format", "json"]);
    worker.args(["--backoff", "1h", "--backoff-max", "1h", "--", "false"]);
    let mut worker = env::spawn(worker);
    worker.event("waiting");
    env::new_task(broker, &admin.queue, &["1"]).expect(0);
    worker.event("retried");
    // The worker has one connection for consuming and one for publishing retries.
    nodes[0].wait_for_open(2);
    assert_eq!(nodes[1].connections(), 0);
    nodes[0].cut();
    let node = worker.event("reconnected")["broker"].to_string();
    assert!(urls.ends_with(node.trim_matches('"')), "{node} of {urls}");
    env::new_task(broker, &admin.queue, &["2"]).expect(0);
    worker.event("retried");
    nodes[0].wait_for_open(0);
    nodes[1].wait_for_open(2);
    worker.stopped().expect(0);
    admin.delete_queue(&format!("{}.delay.3600000", admin.queue));
}

/// RabbitMQ replies with 404 both for a crashed classic queue and for one whose node is restarting.
#[test]
#[ignore = "slow"]
fn commands_wait_for_a_temporarily_unavailable_queue() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "crashed", Kind::Plain);
    let set_state = |state: &str| {
        let name = format!(
            "N = rabbit_misc:r(<<\"/\">>, queue, <<\"{}\">>)",
            admin.queue
        );
        let set = format!("F = fun(Q) -> amqqueue:set_state(Q, {state}) end");
        let update = "case erlang:function_exported(rabbit_db_queue, update, 2) of \
                      true -> rabbit_db_queue:update(N, F); \
                      false -> mnesia:transaction(fun() -> rabbit_amqqueue:update(N, F) end) end.";
        broker.ctl(&["eval", &format!("{name}, {set}, {update}")]);
    };
    let start = |name: &str, arguments: &[&str]| {
        let mut command = env::on(name, &broker.url, &admin.queue);
        if name == "new_task" {
            command.args(["--confirm-timeout", "5m", "--retry-for", "5m"]);
        }
        command.args(arguments);
        env::spawn(command)
    };
    set_state("crashed");
    start("worker", &["--dot", "1s", "--retry-for", "100ms"])
        .ended()
        .expect(69);
    let mut waiting = [
        start("new_task", &["x"]),
        start("new_task", &["--delay", "1ms", "x"]),
        start("new_task", &["--results", &admin.queue, "x"]),
        start("worker", &["dead", "list", "--retry-for", "5m"]),
        start("worker", &["--dot", "1s", "--max-tasks", "2"]),
        start(
            "worker",
            &["--dot", "1s", "--max-tasks", "1", "--no-declare"],
        ),
    ];
    for command in &mut waiting {
        command.message("temporarily unavailable");
    }
    set_state("live");
    for command in waiting {
        command.ended().expect(0);
    }
}
