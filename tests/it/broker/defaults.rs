//! A queue that the commands create keeps its tasks, and an existing queue stays as it is.

use crate::env::{self, Admin, Broker, Ended, Kind, Proxy, Shell, Version, report_skipped};
use amiquip::{AmqpValue, FieldTable};

const FIRST_WITH_QUORUM_DEFAULT: Version = Version(4, 0, 0);

fn is_quorum(broker: &Broker, queue: &str) -> bool {
    let name = broker.queue_info(queue, "type");
    assert_ne!(name, "not_found", "{queue}");
    name.contains("quorum")
}

fn worker(broker: &Broker, queue: &str, arguments: &[&str]) -> Ended {
    let mut command = env::on("worker", &broker.url, queue);
    command.args(arguments);
    env::spawn(command).ended()
}

#[test]
fn a_new_queue_its_dead_letters_and_its_results_have_the_safe_type() {
    let broker = env::shared();
    let admin = Admin::new(broker, "safe");
    let queue = admin.queue.as_str();
    let expects_quorum = broker.version() >= FIRST_WITH_QUORUM_DEFAULT;

    let sent = env::new_task(broker, queue, &["--results", "night", "--each", "a", "b"]);
    assert!(!sent.expect(0).stderr.contains("warning"));
    let work = [
        "--exit-when-empty",
        "--retries",
        "0",
        "--",
        "test",
        "{}",
        "=",
        "a",
    ];
    let worked = worker(broker, queue, &work);
    assert!(!worked.stderr.contains("declared with"), "{worked}");

    for suffix in ["", ".dead", ".results.night", ".results.night.state"] {
        let name = format!("{queue}{suffix}");
        assert_eq!(is_quorum(broker, &name), expects_quorum, "{name}");
    }

    env::new_task(broker, queue, &["--collect", "night"]).expect(1);
    let again = env::new_task(broker, queue, &["--collect", "night"]);
    again.expect(73).says("were all collected");
    env::new_task(broker, queue, &["--max-priority", "5", "c"])
        .expect(73)
        .says("priority");
}

#[test]
#[ignore = "real time"]
fn an_empty_list_waits_until_its_queue_is_created() {
    let broker = env::shared();
    let admin = Admin::new(broker, "empty-list");
    let proxy = Proxy::sluggish(&broker.url);

    let mut sender = env::on("new_task", &proxy.url, &admin.queue);
    sender.args(["--file", "/dev/null"]);
    env::spawn(sender).ended().expect(0);

    assert_ne!(broker.queue_info(&admin.queue, "type"), "not_found");
}

#[test]
fn a_job_keeps_a_classic_queue() {
    let broker = env::shared();
    let mut shell = Shell::new();
    let queue = shell.admin().queue.clone();

    shell.run(&format!("worker run -q {queue} false ::: a"));
    assert!(!is_quorum(broker, &queue));
    shell.delete_jobs();
}

#[test]
#[ignore = "slow"]
fn a_task_outlives_more_than_twenty_deliveries_and_keeps_its_place() {
    let broker = env::shared();
    let admin = Admin::new(broker, "looks");
    env::new_task(broker, &admin.queue, &["--each", "first", "second"]).expect(0);

    for _ in 0..25 {
        let look = [
            "--quiet",
            "--ack",
            "never",
            "--max-tasks",
            "1",
            "--",
            "echo",
            "{}",
        ];
        let looked = worker(broker, &admin.queue, &look).expect(0);
        assert_eq!((&*looked.stdout, &*looked.stderr), ("first\n", ""));
        admin.wait_for_ready(2);
    }
}

#[test]
fn a_worker_creates_a_deleted_queue_again_with_the_type_that_it_had() {
    let broker = env::shared();
    let own = Admin::new(broker, "own");
    let shared = Admin::with_queue(broker, "shared", Kind::Plain);
    let own_is_quorum = broker.version() >= FIRST_WITH_QUORUM_DEFAULT;

    for (admin, expects_quorum) in [(&own, own_is_quorum), (&shared, false)] {
        let mut worker = env::worker(broker, &admin.queue, &["--", "true"]);
        admin.wait_for_consumers(1);
        admin.delete();

        worker.message("created queue");
        admin.wait_for_consumers(1);
        assert_eq!(is_quorum(broker, &admin.queue), expects_quorum);
    }
    shared.declare();
}

/// RabbitMQ 4.3 compares the consumer timeout with which a queue was created on 4.2.
#[test]
fn a_queue_of_an_earlier_broker_version_is_still_ours() {
    let broker = env::shared();
    let admin = Admin::new(broker, "upgraded");
    let arguments = [
        ("x-queue-type", AmqpValue::LongString("quorum".to_owned())),
        ("x-delivery-limit", AmqpValue::LongLongInt(1_000_000_000)),
        ("x-consumer-timeout", AmqpValue::LongLongInt(31_536_000_000)),
    ];
    let arguments = arguments.map(|(name, value)| (name.to_owned(), value));
    admin.declare_with(&admin.queue, FieldTable::from(arguments));

    let mut worker = env::worker(broker, &admin.queue, &["--", "true"]);
    assert_eq!(
        env::new_task(broker, &admin.queue, &["x"]).expect(0).stderr,
        ""
    );
    worker.event_of("done", "x");
    assert!(!worker.stopped().expect(0).stderr.contains("warning"));
}

#[test]
#[ignore = "starts a broker"]
fn a_long_task_on_a_new_queue_runs_once() {
    let short_timeout = "[{rabbit,[{consumer_timeout,2000},{channel_tick_interval,500},\
                         {quorum_tick_interval,500}]}].";
    let version = env::shared().version();
    if version < Version(3, 12, 0) {
        return report_skipped(version, "a queue has its own timeout since 3.12");
    }

    let broker = Broker::private("", short_timeout);
    let admin = Admin::new(&broker, "long");
    env::new_task(&broker, &admin.queue, &["film"]).expect(0);

    let options = ["--max-tasks", "1", "--", "sleep", "5"];
    let ended = env::worker(&broker, &admin.queue, &options)
        .ended()
        .expect(0);
    assert!(!ended.stderr.contains("warning"), "{ended}");
}

#[test]
#[ignore = "slow"]
fn looks_at_the_tutorials_queue_discard_no_task() {
    let (broker, vhost) = (env::shared(), env::unique("looks"));
    broker.add_limited_vhost(&vhost, "guest", 100);
    let url = broker.url_with("guest:guest", &format!("/{vhost}"));

    let mut shell = Shell::new();
    shell.run(&format!("export AMQP_URL={url} && unset TASK_QUEUE"));
    env::replay(
        &mut shell,
        "
$ new_task --quiet --each a b c
$ for _ in $(seq 25); do worker --ack never --quiet --max-tasks 3 -- echo {} 2> /dev/null | xargs; done | uniq -c
… 25 a b c
$ worker --quiet --exit-when-empty --max-redeliveries 30 -- echo {} | sort | xargs
a b c
",
    );
    broker.delete_vhost(&vhost);
}

#[test]
#[ignore = "slow"]
fn prefetched_tasks_that_a_pause_returns_are_not_marked_as_redelivered() {
    env::replay(
        &mut Shell::new(),
        "
$ seq 20 | new_task --quiet -f -
$ worker --quiet -p 20 --exit-when-empty -- sh -c 'echo $TASK_REDELIVERED >> ran; until [ -e go ]; do sleep 0.05; done' &
$ until [ -e ran ]; do sleep 0.05; done; worker pause && touch go
$ until worker status | grep -q 'waiting 19'; do sleep 0.1; done; worker resume && wait $! && uniq -c ran
… 20 0
",
    );
}
