//! Behaviour that depends on the queue type.

use crate::env::{self, Admin, Broker, Kind, Version, report_skipped, unique};
use std::time::{Duration, Instant};

/// A consumer timeout of 3 s, checked often enough to fire at most a second late.
const SHORT_TIMEOUT: &str = "[{rabbit,[{consumer_timeout,3000},{channel_tick_interval,500},\
                             {quorum_tick_interval,500}]}].";

/// The first version in which a vhost can have a default queue type.
const DEFAULT_TYPES: Version = Version(3, 11, 0);
/// The first version in which consumers set their own acknowledgement timeout, and a quorum queue
/// cancels a consumer that exceeds it.
const CONSUMER_TIMEOUTS: Version = Version(4, 3, 0);

/// Whether the broker is at least version `since`. Reports the skipped test otherwise.
fn applies_since(broker: &Broker, since: Version, what: &str) -> bool {
    let found = broker.version();
    if found < since {
        report_skipped(found, &format!("{what} since {since}"));
    }
    found >= since
}

/// Creates a vhost whose default queue type is quorum, and returns its URL.
fn quorum_vhost(broker: &Broker, name: &str) -> String {
    let everything = [".*"; 3];
    broker.ctl(&["-q", "add_vhost", name, "--default-queue-type", "quorum"]);
    let permit = ["-q", "set_permissions", "-p", name, "guest"];
    broker.ctl(&[&permit[..], &everything].concat());
    broker.url_with("guest:guest", &format!("/{name}"))
}

/// The type of `queue` in `vhost`, according to `list_queues`.
fn type_of(broker: &Broker, vhost: &str, queue: &str) -> String {
    let listed = broker.ctl(&["-q", "list_queues", "-p", vhost, "name", "type"]);
    let mut rows = listed.lines().map(|line| line.split_whitespace());
    let row = rows.find_map(|mut row| (row.next() == Some(queue)).then(|| row.next()));
    row.flatten()
        .unwrap_or_else(|| panic!("no {queue} in\n{listed}"))
        .to_owned()
}

/// Makes the broker cancel the consumers of `queue`, as after a timeout or a queue migration.
fn cancel_consumers(broker: &Broker, queue: &str) {
    let script = format!(
        "[rabbit_channel:send_command(proplists:get_value(channel_pid, C), \
         {{'basic.cancel', proplists:get_value(consumer_tag, C), true}}) \
         || C <- rabbit_amqqueue:consumers_all(<<\"/\">>), \
         element(4, proplists:get_value(queue_name, C)) =:= <<\"{queue}\">>]."
    );
    broker.ctl(&["eval", &script]);
}

fn new_task(url: &str, queue: &str, arguments: &[&str]) -> env::Ended {
    let mut command = env::command("new_task");
    command.args(["-u", url, "-q", queue]).args(arguments);
    env::spawn(command).ended()
}

fn worker(url: &str, queue: &str, arguments: &[&str]) -> env::Running {
    let mut command = env::command("worker");
    command.args(["-u", url, "-q", queue, "--log-format", "json"]);
    command.args(arguments);
    env::spawn(command)
}

#[test]
#[ignore = "slow"]
fn dead_letters_survive_fifty_listings_when_quorum_is_the_default_type() {
    let broker = env::shared();
    if !applies_since(broker, DEFAULT_TYPES, "default queue types") {
        return;
    }
    let vhost = unique("quorum-vhost");
    let url = quorum_vhost(broker, &vhost);
    new_task(&url, "q", &["sad"]).expect(0);
    let run = ["--retries", "0", "--exit-when-empty", "--", "false"];
    worker(&url, "q", &run).ended().expect(1);
    assert_eq!(type_of(broker, &vhost, "q.dead"), "quorum");
    // A classic queue gets a classic dead-letter queue even without `--queue-type` on the worker.
    new_task(&url, "c", &["--queue-type", "classic", "sad"]).expect(0);
    worker(&url, "c", &run).ended().expect(1);
    assert_eq!(type_of(broker, &vhost, "c.dead"), "classic");
    for round in 1..=50 {
        // A listed dead letter is briefly invisible until the broker has requeued it.
        env::wait_for(&format!("the letter in listing {round}"), || {
            let listed = worker(&url, "q", &["dead", "list"]).ended().expect(0);
            (listed.events("dead_letter").len() == 1).then_some(())
        });
    }
    broker.delete_vhost(&vhost);
}

#[test]
#[ignore = "slow"]
fn priorities_work_when_quorum_is_the_default_type() {
    let broker = env::shared();
    if !applies_since(broker, DEFAULT_TYPES, "default queue types") {
        return;
    }
    let vhost = unique("quorum-vhost");
    let url = quorum_vhost(broker, &vhost);

    for priority in ["1", "2"] {
        new_task(
            &url,
            "q",
            &["--max-priority", "5", "--priority", priority, priority],
        )
        .expect(0);
    }
    let ended = worker(&url, "q", &["--dot", "1s", "--max-tasks", "2"])
        .ended()
        .expect(0);
    assert_eq!(ended.bodies("done"), ["2", "1"]);
    broker.delete_vhost(&vhost);
}

#[test]
#[ignore = "starts a broker"]
fn new_queues_that_default_to_quorum_survive_a_broker_crash() {
    let broker = Broker::private("", "");
    if !applies_since(&broker, DEFAULT_TYPES, "default queue types") {
        return;
    }
    let url = quorum_vhost(&broker, "young");
    // This send gives the new vhost time to reach the disk.
    new_task(&url, "settled", &["first"]).expect(0);
    let crash = || {
        broker.script("kill");
        broker.script("start");
    };

    new_task(&url, "fresh", &["task"]).expect(0);
    crash();
    let ended = worker(&url, "fresh", &["--dot", "1ms", "--max-tasks", "1"]).ended();
    assert_eq!(ended.expect(0).bodies("done"), ["task"]);

    new_task(&url, "settled", &["sad"]).expect(0);
    let mut failing = worker(&url, "settled", &["--retries", "0", "--", "false"]);
    failing.event_of("dead_lettered", "first");
    crash();
    failing.stopped();
    // The queue appears empty until it has elected a leader.
    env::wait_for("the dead letter", || {
        let listed = worker(&url, "settled", &["dead", "list"]).ended().expect(0);
        let letters = listed.events("dead_letter");
        letters
            .iter()
            .find(|letter| letter["body"] == "first")
            .map(drop)
    });
}

#[test]
#[ignore = "starts a broker"]
fn a_long_task_runs_once_whatever_the_brokers_consumer_timeout() {
    let broker = Broker::private("", SHORT_TIMEOUT);
    if !applies_since(&broker, CONSUMER_TIMEOUTS, "consumers set their time-out") {
        return;
    }
    let admin = Admin::with_queue(&broker, "long", Kind::Quorum);
    env::new_task(&broker, &admin.queue, &["long"]).expect(0);
    let command = ["--", "sleep", "7"];
    let workers = [0, 1].map(|_| env::worker(&broker, &admin.queue, &command));
    admin.wait_for_ready(0);
    // A worker with `--timeout` derives its consumer timeout from that option.
    let other = Admin::with_queue(&broker, "long", Kind::Quorum);
    env::new_task(&broker, &other.queue, &["long"]).expect(0);
    let limited = env::worker(
        &broker,
        &other.queue,
        &["--timeout", "20s", "--max-tasks", "1", "--", "sleep", "7"],
    );
    let limited = limited.ended().expect(0);
    assert!(!limited.stderr.contains("cancelled"), "{limited}");
    admin.expect_empty(&admin.queue);
    env::wait_for("the task to be acknowledged", || {
        (admin.unsettled(&broker) == 0).then_some(())
    });
    let ended = workers.map(env::Running::stopped);
    let received = ended.iter().map(|ended| ended.events("received").len());
    assert_eq!(received.sum::<usize>(), 1);
    for ended in ended {
        let ended = ended.expect(0);
        assert!(!ended.stderr.contains("cancelled"), "{ended}");
    }
}

#[test]
fn running_tasks_are_acknowledged_after_the_consumer_is_cancelled() {
    let broker = env::shared();
    for kind in [Kind::Plain, Kind::Quorum] {
        let admin = Admin::with_queue(broker, "cancelled", kind);
        let folder = tempfile::tempdir().unwrap();
        let gate = folder.path().join("gate");
        std::fs::write(&gate, "").unwrap();
        let script = format!("while [ -e {} ]; do sleep 0.05; done", gate.display());
        let options = ["-j", "2", "--", "sh", "-c", &script];
        let mut worker = env::worker(broker, &admin.queue, &options);
        admin.publish(&["1", "2"]);
        worker.event_of("received", "1");
        worker.event_of("received", "2");
        cancel_consumers(broker, &admin.queue);
        worker.message("cancelled the consumer");
        std::fs::remove_file(&gate).unwrap();
        worker.event_of("done", "1");
        admin.publish(&["3"]);
        worker.event_of("done", "3");
        let ended = worker.stopped().expect(0);
        assert_eq!(ended.events("received").len(), 3);
        assert_eq!(ended.events("done").len(), 3);
        assert!(!ended.stderr.contains("cannot be acknowledged"), "{ended}");
        admin.expect_empty(&admin.queue);
    }
}

#[test]
#[ignore = "slow"]
fn only_the_first_use_of_a_delay_waits_for_its_queue() {
    let broker = env::shared();
    let admin = Admin::new(broker, "delay");

    // The first send waits for the new delay queue to reach the disk.
    let started = Instant::now();
    env::new_task(broker, &admin.queue, &["--delay", "3s", "1"]).expect(0);
    assert!(started.elapsed() >= Duration::from_millis(1500));

    for body in ["2", "3"] {
        env::new_task(broker, &admin.queue, &["--delay", "3s", body]).expect(0);
    }
    admin.wait_for_ready(3);

    // An existing but empty delay queue costs at most one extra round trip, so it is not taken for a new queue. The
    // publisher's `waits_only_for_a_newly_declared_queue` shows, under a virtual clock, that it then causes no wait.
    let count = |arguments: &[&str]| {
        let proxy = env::LatencyProxy::to(broker, Duration::from_millis(20));
        let mut command = env::on("new_task", &proxy.url, &admin.queue);
        command.args(arguments);
        env::spawn(command).ended().expect(0);
        proxy.round_trips()
    };
    let at_once = count(&["4"]);
    let delayed = count(&["--delay", "3s", "5"]);
    assert!(
        delayed <= at_once + 1,
        "{delayed} round trips, {at_once} without a delay"
    );
    admin.delete_queue(&format!("{}.delay.3000", admin.queue));
}

#[test]
fn an_ineffective_priority_is_reported() {
    let broker = env::shared();
    let send = |admin: &Admin, arguments: &[&str]| {
        env::new_task(broker, &admin.queue, arguments)
            .expect(0)
            .stderr
    };
    let no_effect = "--priority has no effect";
    let plain = Admin::with_queue(broker, "priority", Kind::Plain);
    assert!(send(&plain, &["--priority", "5", "x"]).contains(no_effect));
    assert_eq!(send(&plain, &["x"]), "");
    let fresh = Admin::new(broker, "priority");
    let with = ["--max-priority", "5", "--priority", "5", "x"];
    assert!(!send(&fresh, &with).contains(no_effect));
    assert_eq!(send(&fresh, &["--priority", "5", "x"]), "");
    let quorum = Admin::with_queue(broker, "priority", Kind::Quorum);
    let stderr = send(&quorum, &["--priority", "5", "x"]);
    assert_eq!(
        stderr.contains(no_effect),
        broker.version() < Version(4, 0, 0),
        "{stderr}"
    );
}
