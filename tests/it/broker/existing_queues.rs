//! An existing durable queue is used as it is.

use crate::env::{self, Admin, Broker, Kind, Shell, replay};
use std::process::Command;

const QUORUM: &str = r#"x-queue-type="quorum""#;

/// Arguments for either type, and whether they let the broker drop tasks.
const COMMON: [(&str, bool); 9] = [
    ("x-expires=3600000", true),
    ("x-message-ttl=3600000", true),
    ("x-max-length=100", true),
    (r#"x-max-length-bytes=100000 x-overflow="drop-head""#, true),
    (r#"x-max-length=100 x-overflow="reject-publish""#, false),
    (r#"x-dead-letter-exchange="amq.fanout""#, false),
    (
        r#"x-dead-letter-exchange="" x-dead-letter-routing-key="a" x-max-length=100"#,
        true,
    ),
    ("x-single-active-consumer=true", false),
    ("x-unknown=1", false),
];
const CLASSIC_ONLY: [(&str, bool); 4] = [
    ("x-max-priority=5", false),
    (r#"x-queue-mode="lazy""#, false),
    ("x-queue-version=2", false),
    (r#"x-max-length=100 x-overflow="reject-publish-dlx""#, false),
];
const QUORUM_ONLY: [(&str, bool); 5] = [
    (r#"x-queue-leader-locator="balanced""#, false),
    ("x-quorum-initial-group-size=1 x-delivery-limit=50", true),
    ("x-consumer-timeout=3600000", false),
    ("x-max-in-memory-length=1 x-max-in-memory-bytes=1", false),
    (
        r#"x-dead-letter-exchange="" x-dead-letter-strategy="at-least-once" x-overflow="reject-publish""#,
        false,
    ),
];

const JOB: &str = "
$ new_task --each good bad 2> sender.log && new_task --delay 50ms good
$ worker --retries 1 --backoff 50ms --max-tasks 4 -- grep good 2> worker.log
[exit 1]
$ tail -1 worker.log
stopped: 2 done…
$ worker dead list --bodies
bad
$ worker dead replay && worker status && worker --max-tasks 1 -- true && worker wait
 [x] Received bad
";

fn pika(queue: &str, words: &str) -> Command {
    let mut command = Command::new(env::root().join("target/venv/bin/python3"));
    command.arg(env::root().join("tests/interop/pika/declare.py"));
    command.args(words.split_whitespace());
    command
        .env("AMQP_URL", &env::shared().url)
        .env("TASK_QUEUE", queue);
    command
}

fn declare(queue: &str, words: &str) {
    env::spawn(pika(queue, words)).ended().expect(0);
}

fn run_job(arguments: &str, may_drop: bool) {
    let mut shell = Shell::new();
    let queue = shell.admin().queue.clone();
    declare(&queue, arguments);
    replay(&mut shell, JOB);

    for log in ["sender.log", "worker.log"] {
        let warnings = shell.read(log).matches("may drop tasks").count();
        assert_eq!(warnings, usize::from(may_drop), "{log} with {arguments}");
    }

    // The queue is unchanged, and its dead letters are replicated if its tasks are.
    declare(&queue, arguments);
    if arguments.contains(QUORUM) {
        declare(
            &format!("{queue}.dead"),
            &format!("{QUORUM} x-delivery-limit=1000000000"),
        );
    }
    replay(&mut shell, "$ worker purge --yes && worker delete --yes");
}

fn run_jobs(queue_type: &str, further_cases: &[(&str, bool)]) {
    // The jobs mostly wait for their new queues to reach the disk.
    for cases in [&COMMON, further_cases].concat().chunks(5) {
        std::thread::scope(|scope| {
            for (arguments, may_drop) in cases {
                scope.spawn(move || run_job(&format!("{queue_type} {arguments}"), *may_drop));
            }
        });
    }
}

#[test]
#[ignore = "needs pika"]
fn a_classic_queue_serves_a_job_with_any_argument() {
    run_jobs("", &CLASSIC_ONLY);
}

#[test]
#[ignore = "needs pika"]
fn a_quorum_queue_serves_a_job_with_any_argument() {
    run_jobs(QUORUM, &QUORUM_ONLY);
}

#[test]
#[ignore = "needs pika"]
fn an_argument_hides_no_reason_for_a_refusal_or_a_warning() {
    for (words, option, code, text) in [
        ("", "--queue-type=quorum", 73, "is of type classic"),
        ("", "--queue-type=classic", 0, "may drop tasks"),
        ("", "--max-priority=3", 73, "omit --max-priority"),
        ("", "--priority=3", 0, "--priority has no effect"),
        ("x-max-priority=3", "--max-priority=3", 0, "may drop tasks"),
        (QUORUM, "--queue-type=classic", 73, "is of type quorum"),
        (QUORUM, "--queue-type=quorum", 0, "may drop tasks"),
        (r#"x-queue-type="stream""#, "--quiet", 73, "is a stream"),
        (
            "auto_delete",
            "--quiet",
            73,
            "when its last consumer leaves",
        ),
    ] {
        let admin = Admin::new(env::shared(), "hidden");
        declare(&admin.queue, &format!("x-max-length-bytes=1000000 {words}"));
        env::new_task(env::shared(), &admin.queue, &[option, "x"])
            .expect(code)
            .says(text);
    }
}

#[test]
#[ignore = "needs pika"]
fn a_worker_waits_until_an_exclusive_consumer_has_left() {
    let mut shell = Shell::new();
    shell.admin().declare();
    let mut other_program = env::spawn(pika(&shell.admin().queue, "exclusive"));
    shell.admin().wait_for_consumers(1);

    let refused = shell.run("worker --retry-for 0s -- true");
    assert_eq!(refused.code, 69, "{refused:?}");

    shell.run("worker --max-tasks 1 -- cat > log 2>&1 & until grep -q 'exclusive consumer' log; do sleep 0.02; done");
    other_program.kill();
    replay(
        &mut shell,
        "$ new_task x && wait $! && cat log\n [x] Received x",
    );
}

#[test]
#[ignore = "starts a broker"]
fn a_retry_that_a_full_queue_refuses_arrives_later() {
    // By default, the broker tries again only after three minutes.
    let broker = Broker::private(
        "",
        "[{rabbit,[{dead_letter_worker_publisher_confirm_timeout,2000}]}].",
    );

    for option in ["--on-failure=requeue", "--backoff=1s"] {
        let admin = Admin::with_queue(&broker, "full", Kind::Full(1));
        let folder = tempfile::tempdir().unwrap();
        let gate = folder.path().join("gate");
        let script = format!(
            "case $(cat) in bad) [ $TASK_ATTEMPT -gt 1 ] || {{ until [ -e {} ]; do sleep 0.02; done; false; }} ;; \
             slow) sleep 4; esac",
            gate.display()
        );
        let mut worker = env::worker_with(&broker, &admin.queue, &[option], &env::sh(&script));

        // The queue is full when the task fails, and again when the retry is due.
        env::new_task(&broker, &admin.queue, &["bad"]).expect(0);
        worker.event_of("received", "bad");
        env::new_task(&broker, &admin.queue, &["slow"]).expect(0);
        std::fs::write(gate, "").unwrap();
        env::new_task(&broker, &admin.queue, &["last"]).expect(0);

        let mut done = [(); 3].map(|()| worker.event("done")["body"].as_str().unwrap().to_owned());
        done.sort();
        assert_eq!(done, ["bad", "last", "slow"]);
    }
}

#[test]
#[ignore = "needs pika"]
fn a_replay_pushes_no_task_out_of_the_queue() {
    let mut shell = Shell::new();
    declare(&shell.admin().queue, "x-max-length=2");
    replay(
        &mut shell,
        "
$ new_task --each a b && worker --retries 0 --max-tasks 2 -- false
[exit 1]
$ new_task c
$ worker dead replay
[exit 75]
$ worker --max-tasks 2 -- cat && worker dead replay && worker --max-tasks 1 -- cat
c
a
b
",
    );
}

#[test]
#[ignore = "real time, needs Python"]
fn a_classic_queue_does_not_expire_under_a_paused_worker() {
    let mut shell = Shell::new();
    declare(&shell.admin().queue, "x-expires=5000");
    shell.run("worker --max-tasks 1 -- tee ran > /dev/null &");
    shell.admin().wait_for_consumers(1);

    replay(
        &mut shell,
        "$ worker pause && new_task kept && sleep 7 && worker resume && wait && cat ran\nkept",
    );
}
