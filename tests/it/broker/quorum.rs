//! A quorum queue runs each task once and in order, as a classic queue does.

use crate::env::{self, Admin, Broker, Gate, Kind, Proxy, Version, numbered, report_skipped};
use rustix::process::Signal;

fn filled_queue(broker: &Broker, count: u32) -> Admin {
    let admin = Admin::with_queue(broker, "quorum", Kind::Quorum);
    admin.publish(&numbered(count).lines().collect::<Vec<_>>());
    admin
}

fn lines(bodies: &[String]) -> String {
    bodies.join("\n") + "\n"
}

#[test]
fn one_slot_keeps_the_order_while_its_prefetch_changes() {
    let broker = env::shared();
    let admin = filled_queue(broker, 200);

    let options = ["--exit-when-empty", "--", "true"];
    let ended = env::worker(broker, &admin.queue, &options)
        .ended()
        .expect(0);

    assert_eq!(lines(&ended.bodies("done")), numbered(200));
    let received = ended.events("received");
    assert!(
        received.iter().all(|event| event["redelivered"] == false),
        "{ended}"
    );
}

#[test]
fn a_stopping_worker_loses_no_acknowledgement() {
    let broker = env::shared();
    for declare in [None, Some("--no-declare")] {
        let admin = filled_queue(broker, 300);
        let gate = Gate::new();
        let mut options = vec!["--prefetch", "300"];
        options.extend(declare);
        // The sleep makes the task count as long, so that the worker returns all the others.
        let mut worker =
            env::worker_with(broker, &admin.queue, &options, &gate.before("sleep 0.3"));

        admin.wait_for_ready(0);
        worker.signal(Signal::TERM);
        worker.event("draining");
        gate.open();
        assert_eq!(worker.ended().expect(0).bodies("done"), ["1"]);

        admin.wait_for_consumers(0);
        assert_eq!(admin.ready(), 299, "{declare:?}");
    }
}

#[test]
fn a_worker_without_acknowledgements_sees_the_queue_empty() {
    let broker = env::shared();
    let admin = filled_queue(broker, 3);

    let options = ["--ack", "auto", "--exit-when-empty", "--", "true"];
    let ended = env::worker(broker, &admin.queue, &options)
        .ended()
        .expect(0);
    assert_eq!(lines(&ended.bodies("done")), numbered(3));
}

#[test]
#[ignore = "slow"]
fn lost_connections_do_not_use_up_the_deliveries_of_a_running_task() {
    const LIMIT: u32 = 12;
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "quorum", Kind::Quorum);
    let policy = format!(r#"{{"delivery-limit": {LIMIT}}}"#);
    broker.set_policy(&admin.queue, &format!("^{}$", admin.queue), &policy);
    env::new_task(broker, &admin.queue, &["film"]).expect(0);

    let (proxy, gate) = (Proxy::start(&broker.url), Gate::new());
    let mut command = env::on("worker", &proxy.url, &admin.queue);
    command
        .args(["--log-format", "json", "--"])
        .args(gate.before("true"));
    let mut worker = env::spawn(command);
    worker.event("received");

    for loss in 1..=LIMIT + 2 {
        proxy.cut();
        worker.event("reconnected");

        // The tenth redelivery is replaced by a copy, for which the busy worker has no room.
        if loss == 10 {
            admin.wait_for_consumers(0);
        } else {
            admin.wait_for_ready(0);
        }
    }
    worker.kill();
    broker.clear_policy(&admin.queue);

    admin.wait_for_consumers(0);
    let options = ["--exit-when-empty", "--", "true"];
    let ended = env::worker(broker, &admin.queue, &options)
        .ended()
        .expect(0);
    assert!(ended.bodies("done").contains(&"film".to_owned()), "{ended}");
}

#[test]
#[ignore = "slow"]
fn both_commands_name_the_way_out_of_a_queue_without_a_leader() {
    let broker = env::shared();
    if broker.version() >= Version(4, 3, 0) {
        return report_skipped(broker.version(), "the broker repairs such a queue itself");
    }

    let admin = Admin::with_queue(broker, "leaderless", Kind::Quorum);
    let queue = admin.queue.as_str();
    // This is how the broker restarts a queue whose registration had not reached the disk.
    let forget = format!(
        r#"{{ok, Queue}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)),
           ra:force_delete_server(quorum_queues, amqqueue:get_pid(Queue)),
           rabbit_quorum_queue:recover(<<"/">>, [Queue])."#
    );
    broker.ctl(&["eval", &forget]);
    let way_out = format!("`worker -q {queue} delete --yes`");

    let mut command = env::on("worker", &broker.url, queue);
    command.args(["--quiet", "--max-tasks", "1", "--", "echo", "{}"]);
    let mut worker = env::spawn(command);
    let sent = env::new_task(broker, queue, &["--confirm-timeout", "2s", "x"]);
    sent.expect(75).says(&way_out);
    // The worker's requests take up to a minute to time out.
    worker.message_within(&way_out, 3 * env::DEADLINE);
    worker.kill();

    let mut delete = env::on("worker", &broker.url, queue);
    delete.args(["delete", "--yes"]);
    env::spawn(delete).ended().expect(0);
    env::new_task(broker, queue, &["x"]).expect(0);
}
