//! Interoperability with the tutorial's Python and PHP programs, in both directions.

use crate::env::{self, Admin, Broker, Kind, Version};
use std::process::Command;

/// A tutorial program of `tests/interop`, on `queue`.
fn tutorial(language: &str, program: &str, broker: &Broker, queue: &str) -> Command {
    let directory = env::root().join("tests/interop");
    let mut command = if language == "pika" {
        let python = env::root().join("target/venv/bin/python3");
        assert!(
            python.exists(),
            "run scripts/setup test: it installs pika in target/venv"
        );
        let mut command = Command::new(python);
        command.arg(directory.join("pika").join(format!("{program}.py")));
        command
    } else {
        let mut command = Command::new("php");
        command.arg(directory.join("php").join(format!("{program}.php")));
        command
    };
    let (_, address) = broker.url.rsplit_once('@').unwrap();
    let (host, port) = address.split('/').next().unwrap().rsplit_once(':').unwrap();
    command
        .env("AMQP_HOST", host)
        .env("AMQP_PORT", port)
        .env("TASK_QUEUE", queue)
        .env("PYTHONUNBUFFERED", "1");
    command
}

/// Sends a task from the tutorial's producer to our worker, and from `new_task` to its worker.
fn exchange(language: &str, kind: Kind) {
    let broker = env::shared();
    let admin = Admin::with_queue(broker, language, kind);
    let run = |program| {
        let mut command = tutorial(language, program, broker, &admin.queue);
        if matches!(kind, Kind::Quorum) {
            command.env("TASK_QUEUE_TYPE", "quorum");
        }
        command
    };
    let mut theirs = run("new_task");
    theirs.args(["From", language]);
    let sent = env::spawn(theirs).ended().expect(0);
    assert_eq!(sent.stdout.trim_end(), format!(" [x] Sent From {language}"));
    let ours = env::worker(broker, &admin.queue, &["--exit-when-empty"])
        .ended()
        .expect(0);
    assert_eq!(ours.bodies("done"), [format!("From {language}")]);

    env::new_task(broker, &admin.queue, &["From us"]).expect(0);
    let mut theirs = env::spawn(run("worker"));
    assert_eq!(
        theirs.line(),
        " [*] Waiting for messages. To exit press CTRL+C"
    );
    assert_eq!(theirs.line(), " [x] Received From us");
    assert_eq!(theirs.line(), " [x] Done");
    admin.wait_for_unsettled(broker, 0);
}

/// The test's own client declares and publishes as the tutorial's programs do, and needs neither Python nor PHP.
#[test]
fn lesson_12_another_client_shares_the_queue() {
    let broker = env::shared();
    for kind in [Kind::Plain, Kind::Quorum] {
        let theirs = Admin::with_queue(broker, "other-client", kind);
        theirs.publish(&["From them"]);
        let ours = env::worker(broker, &theirs.queue, &["--max-tasks", "1"]);
        assert_eq!(ours.ended().expect(0).bodies("done"), ["From them"]);

        env::new_task(broker, &theirs.queue, &["From", "us"]).expect(0);
        let (body, properties) = theirs.get().unwrap();
        assert_eq!(body, b"From us");
        assert_eq!(*properties.delivery_mode(), Some(2), "not persistent");
    }
}

#[test]
#[ignore = "needs pika"]
fn lesson_12_pika() {
    exchange("pika", Kind::Plain);
}

#[test]
#[ignore = "needs pika"]
fn lesson_12_pika_with_a_quorum_queue() {
    exchange("pika", Kind::Quorum);
}

/// Both generations of the tutorial's programs share `task_queue` with ours, in both orders.
#[test]
#[ignore = "needs pika"]
fn lesson_12_each_generation_in_each_order() {
    let broker = Broker::private("", "");
    let admin = Admin::new(&broker, "generations");
    let default_type = if broker.version() >= Version(4, 0, 0) {
        "quorum"
    } else {
        "classic"
    };

    for (their_variable, their_type) in [("quorum", "quorum"), ("", "classic")] {
        let theirs = || {
            let mut command = tutorial("pika", "new_task", &broker, "task_queue");
            command.env("TASK_QUEUE_TYPE", their_variable).arg("theirs");
            env::spawn(command).ended()
        };
        let ours = |options: &[&str]| {
            env::new_task(&broker, "task_queue", &[options, &["ours"]].concat()).expect(0);
        };
        let finish = |expected: [&str; 2]| {
            let worker = env::worker(&broker, "task_queue", &["--max-tasks", "2"]);
            assert_eq!(worker.ended().expect(0).bodies("done"), expected);
            admin.delete_queue("task_queue");
        };

        theirs().expect(0);
        admin.wait_for_ready_in("task_queue", 1);
        ours(&[]);
        finish(["theirs", "ours"]);

        ours(&[]);
        if their_type != default_type {
            theirs().expect(1).says("PRECONDITION_FAILED");
            admin.delete_queue("task_queue");
            ours(&["--queue-type", their_type]);
        }
        theirs().expect(0);
        finish(["ours", "theirs"]);
    }
}

#[test]
#[ignore = "needs PHP"]
fn lesson_12_php_amqplib() {
    exchange("php", Kind::Plain);
}

/// Runs the RPC tutorial's client with our worker as the server.
fn rpc(language: &str) {
    let broker = env::shared();
    let admin = Admin::new(broker, "rpc");
    admin.declare();
    let fib = "read n || :; a=0; b=1; while [ $n -gt 0 ]; do \
               t=$((a + b)); a=$b; b=$t; n=$((n - 1)); done; echo $a";
    let words = ["sh", "-c", fib].map(str::to_owned);
    let _server = env::worker_with(broker, &admin.queue, &[], &words);
    let mut client = tutorial(language, "rpc_client", broker, &admin.queue);
    client.args(["30", "10"]);
    let stdout = env::spawn(client).ended().expect(0).stdout;
    let lines: Vec<_> = stdout.lines().collect();
    assert_eq!(
        lines,
        [
            " [x] Requesting fib(30)",
            " [.] Got 832040",
            " [x] Requesting fib(10)",
            " [.] Got 55",
        ]
    );
}

#[test]
#[ignore = "needs pika"]
fn rpc_tutorial_pika() {
    rpc("pika");
}

#[test]
#[ignore = "needs PHP"]
fn rpc_tutorial_php_amqplib() {
    rpc("php");
}

/// A script that prints its trace context.
const SHOW: &str = "echo \"$TRACEPARENT $TRACESTATE $BAGGAGE\"";

/// The context passes from a pika producer to a command, and on to the tasks that the command
/// sends.
#[test]
#[ignore = "needs pika"]
fn trace_context_is_propagated() {
    let broker = env::shared();
    let admin = Admin::new(broker, "trace");
    let second = Admin::new(broker, "trace-on");
    admin.declare();
    let mut theirs = tutorial("pika", "traced", broker, &admin.queue);
    let trace = [
        (
            "TRACEPARENT",
            "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
        ),
        ("TRACESTATE", "vendor=t61rcWkgMzE"),
        ("BAGGAGE", "userId=alice,serverNode=DF%2028"),
    ];
    theirs.envs(trace).arg("first");
    env::spawn(theirs).ended().expect(0);
    // Tasks do not inherit the worker's own trace context.
    let pass_on = format!("{SHOW}; exec \"$0\" --url \"$1\" -q \"$2\" second >&2");
    let program = env!("CARGO_BIN_EXE_new_task");
    let words = ["sh", "-c", &pass_on, program, &broker.url, &second.queue];
    let worker = |queue: &str, words: &[&str]| {
        let mut worker = env::on("worker", &broker.url, queue);
        worker.args(["--exit-when-empty", "--"]);
        worker
            .args(words)
            .env("TRACEPARENT", "00-worker")
            .env("BAGGAGE", "of=worker");
        env::spawn(worker).ended().expect(0).stdout
    };
    let expected = trace.map(|(_, value)| value).join(" ");
    assert!(worker(&admin.queue, &words).contains(&expected));
    let show = ["sh", "-c", SHOW];
    assert!(worker(&second.queue, &show).contains(&expected));
    // A newline in the value could inject headers into the command's HTTP requests.
    let two_lines = ["-H", "traceparent=00-a\nX-Admin: yes", "third"];
    env::new_task(broker, &second.queue, &two_lines).expect(0);
    let unset = "test -z \"${TRACEPARENT+x}${TRACESTATE+x}${BAGGAGE+x}\" && echo none";
    assert!(worker(&second.queue, &["sh", "-c", unset]).contains("none"));
}
