//! Results sent to a waiting client through direct reply-to.

use crate::env::{self, Admin, Answer, Broker, Kind};
use amiquip::{AmqpProperties, AmqpValue};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

fn ask(options: &str, script: &str) -> Answer {
    let broker = env::shared();
    let admin = Admin::new(broker, "answer");
    admin.declare();
    let request = admin.ask("question");
    let options: Vec<&str> = options.split(' ').chain(["--exit-when-empty"]).collect();
    let worker = env::worker_with(broker, &admin.queue, &options, &env::sh(script));
    worker.ended().expect_by_dead_letters();
    request.answer()
}

#[test]
fn a_result_goes_to_a_queue_that_reply_to_allows() {
    let broker = env::shared();
    let [tasks, replies] =
        ["tasks", "replies"].map(|name| Admin::with_queue(broker, name, Kind::Plain));
    tasks.publish_with_reply_to("question", &replies.queue);

    let options = [
        "--reply-to",
        &replies.queue,
        "--max-tasks",
        "1",
        "--",
        "cat",
    ];
    env::worker(broker, &tasks.queue, &options)
        .ended()
        .expect(0);
    replies.wait_for_ready(1);
    assert_eq!(replies.bodies(), [b"question"]);
}

#[test]
fn the_reply_carries_stdout_and_the_exit_status() {
    for (options, script, expected) in [
        ("-j 1", "cat", "done 0: question"),
        ("-j 2", "cat", "done 0: question"),
        ("--on-failure drop", "kill -TERM $$", "dropped 15: "),
        // Only the last attempt is reported.
        (
            "--retries 1 --backoff 50ms",
            "echo $TASK_ATTEMPT; exit 7",
            "dead-lettered 7: 2\n",
        ),
    ] {
        let sent_at = SystemTime::now();
        let answer = ask(options, &format!("echo oops >&2; {script}"));
        let header = |name: &str| answer.headers.get(name).map_or("", String::as_str);
        let status = [header("task-exit-code"), header("task-signal")].concat();
        let outcome = header("task-outcome");
        assert_eq!(format!("{outcome} {status}: {}", answer.body), expected);
        assert_eq!(header("task-stderr"), "oops\n");
        assert_eq!(answer.correlation_id, "question");
        assert!(answer.headers.contains_key("task-host"));
        assert!(header("task-duration-ms").parse::<u64>().is_ok());
        let started = Duration::from_millis(header("task-started-at").parse().unwrap());
        let started = UNIX_EPOCH + started;
        assert!(sent_at <= started + Duration::from_millis(1) && started <= SystemTime::now());
    }
}

#[test]
#[ignore = "slow"]
fn truncated_output_is_a_failure() {
    let broker = env::shared();
    let admin = Admin::new(broker, "cut");
    let script = env::sh("head -c 15728641 /dev/zero | tr '\\0' x");
    let _worker = env::worker_with(broker, &admin.queue, &[], &script);
    let ended = env::send_and_wait(broker, &admin.queue, &["--quiet", "x"]).ended();
    let ended = ended.expect(1).says("is truncated: it was too large");
    assert_eq!(ended.stdout.trim_end().len(), 15_728_640);
    let ended = env::send_and_wait(broker, &admin.queue, &["--log-format", "json", "x"]).ended();
    assert_eq!(ended.expect(1).events("result")[0]["truncated"], true);
}

/// A result repeats its task's body in a header, which may exceed the frame size.
#[test]
#[ignore = "starts a broker"]
fn a_result_arrives_despite_a_small_frame_max() {
    let broker = Broker::private("frame_max = 8192", "");
    let admin = Admin::new(&broker, "frames");
    let _worker = env::worker(&broker, &admin.queue, &["--", "wc", "-c"]);
    let [short, long] = [1000, 10_000].map(|size| env::Scratch::file("body", vec![b'x'; size]));
    let request = env::send_and_wait(&broker, &admin.queue, &["--body-file", short.as_str()]);
    assert_eq!(request.ended().expect(0).stdout, "1000\n");
    let request = env::send_and_wait(&broker, &admin.queue, &["--body-file", long.as_str()]);
    request
        .ended()
        .expect(1)
        .says("is truncated: it was too large");
    // A task with oversized headers is refused without losing the connection.
    let header = format!("x={}", "x".repeat(9000));
    let refused = env::new_task(&broker, &admin.queue, &["-H", &header, "x"]).expect(75);
    assert!(!refused.stderr.contains("warning"), "{refused}");
    refused.says("and the broker accepts 8192");
}

#[test]
fn a_task_cannot_make_the_worker_publish_to_arbitrary_queues() {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, "writes", Kind::Plain);
    let victim = Admin::with_queue(broker, "victim", Kind::Plain);
    admin.publish_with_reply_to("x", &victim.queue);
    let copies = AmqpValue::FieldArray(vec![AmqpValue::LongString(victim.queue.clone())]);
    let headers = [("CC".to_owned(), copies)].into_iter().collect();
    admin.publish_with("y", AmqpProperties::default().with_headers(headers));
    let options = ["--retries", "1", "--backoff", "10ms", "--exit-when-empty"];
    let words = [&options[..], &["--", "false"]].concat();
    let failed = env::worker(broker, &admin.queue, &words).ended().expect(1);
    assert_eq!(failed.events("dead_lettered").len(), 2);
    // The only message is the CC copy of the client's own publish.
    assert_eq!(victim.ready(), 1);
}
