//! Amazon MQ, LavinMQ, an old RabbitMQ and a node without a stream's replica, imitated with a real broker.

use crate::env::fake::short;
use crate::env::{self, Admin, Ended, Kind, Running, relay, shared};
use crate::run::User;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

const CONNECTION_START: [u8; 4] = [0, 10, 0, 10];
const CHANNEL_CLOSE: [u8; 4] = [0, 20, 0, 40];
const BASIC_CONSUME: [u8; 4] = [0, 60, 0, 20];

/// Starts a command line, split at spaces, on the test's queue.
fn start(url: &str, admin: &Admin, line: &str) -> Running {
    let (program, arguments) = line.split_once(' ').unwrap();
    let mut command = env::on(program, url, &admin.queue);
    command.args(arguments.split(' '));
    env::spawn(command)
}

fn run(url: &str, admin: &Admin, line: &str) -> Ended {
    start(url, admin, line).ended()
}

/// If `method` closes a channel, lets `reword` replace its code and text. It gets the code and the
/// text's parts between quotes.
fn reworded(method: Vec<u8>, reword: impl Fn(u16, &[&str]) -> Option<(u16, String)>) -> Vec<u8> {
    if !method.starts_with(&CHANNEL_CLOSE) {
        return method;
    }
    let (text, cause) = method[7..].split_at(method[6].into());
    let parts: Vec<_> = std::str::from_utf8(text).unwrap().split('\'').collect();
    match reword(u16::from_be_bytes([method[4], method[5]]), &parts) {
        Some((code, text)) => [
            &method[..4],
            &code.to_be_bytes(),
            &short(text.as_bytes()),
            cause,
        ]
        .concat(),
        None => method,
    }
}

#[test]
fn no_stream_is_created_on_amazon_mq() {
    let admin = Admin::new(shared(), "amazon");
    // The server name is never resolved: the connection goes to the test's broker.
    let url = format!(
        "{}?server_name_indication=b-1.mq.eu-west-1.on.aws",
        shared().url
    );
    run(&url, &admin, "new_task --id j a").expect(0);
    for line in ["worker pause", "worker cancel j"] {
        run(&url, &admin, line).expect(78).says("Amazon MQ");
    }
    let resumed = run(&url, &admin, "worker resume").expect(0);
    assert!(resumed.stdout.contains("not paused"), "{resumed}");
    run(&url, &admin, "worker --history --exit-when-empty -- true")
        .expect(0)
        .says("Amazon MQ")
        .says("1 done");

    // A pause in an existing stream can still be ended.
    run(&shared().url, &admin, "worker pause").expect(0);
    let resumed = run(&url, &admin, "worker resume").expect(0);
    assert!(resumed.stdout.contains("is resumed"), "{resumed}");
}

fn lavinmq() -> String {
    relay(&shared().url, |method| {
        reworded(method, |code, parts| {
            let text = match (code, parts) {
                (404, ["NOT_FOUND - no queue ", name, ..]) => {
                    format!("NOT_FOUND - Queue '{name}' doesn't exists")
                }
                (404, ["NOT_FOUND - no exchange ", name, ..]) => {
                    format!("NOT_FOUND - Exchange '{name}' doesn't exists")
                }
                (406, [_, _, " for queue ", name, ..]) => format!(
                    "PRECONDITION_FAILED - Existing queue '{name}' declared with other arguments"
                ),
                _ => return None,
            };
            Some((code, text))
        })
    })
}

#[test]
fn queues_are_created_after_the_replies_of_lavinmq() {
    let url = lavinmq();
    for first in ["new_task a", "worker --exit-when-empty -- true"] {
        let admin = Admin::new(shared(), "lavin");
        let created = run(&url, &admin, first).expect(0);
        assert!(!created.stderr.contains("retrying"), "{created}");
        run(&url, &admin, "new_task b").expect(0);
        run(
            &url,
            &admin,
            "worker --exit-when-empty --retries 0 -- test {} = a",
        )
        .expect(1);
        let status = run(&url, &admin, "worker status").expect(0);
        let counts = "waiting 0, running 0, delayed 0, dead 1";
        assert!(status.stdout.contains(counts), "{status}");
    }
}

#[test]
fn a_conflict_that_lavinmq_does_not_explain_fails_at_once() {
    let admin = Admin::with_queue(shared(), "lavin", Kind::Priorities(5));
    run(&lavinmq(), &admin, "worker -- true")
        .expect(73)
        .says("unsupported");
}

/// A broker that reports `version`, padded to the length of its own.
fn with_version(version: &'static str) -> String {
    relay(&shared().url, move |mut method| {
        const FIELD: &[u8] = b"\x07versionS\0\0\0";
        let at = method.windows(FIELD.len()).position(|bytes| bytes == FIELD);
        if let Some(at) = at.filter(|_| method.starts_with(&CONNECTION_START)) {
            let (length, text) = method[at + FIELD.len()..].split_first_mut().unwrap();
            let length = usize::from(*length);
            text[..length].copy_from_slice(format!("{version:0<length$}").as_bytes());
        }
        method
    })
}

#[test]
fn an_old_rabbitmq_causes_one_warning() {
    let admin = Admin::new(shared(), "old-broker");
    for (version, warnings) in [("3.9.", 1), ("3.10.", 0), ("2.4.", 0)] {
        let url = with_version(version);
        for line in ["new_task a", "worker --quiet --max-tasks 1 -- cat"] {
            let ended = run(&url, &admin, line).expect(0);
            let count = ended.stderr.matches("is too old").count();
            assert_eq!(count, warnings, "{ended}");
        }
    }
}

#[test]
fn a_name_that_rabbitmq_3_13_cannot_handle_causes_a_warning() {
    for (version, name, warnings) in [("3.13.", "é", 1), ("3.13.", "e", 0), ("4.0.", "é", 0)] {
        let admin = Admin::new(shared(), name);
        let url = with_version(version);
        // With a type, the queue gets no argument that only the pretended version would accept.
        for line in [
            "new_task --queue-type classic a",
            "worker --queue-type classic --quiet --max-tasks 1 -- cat",
        ] {
            let ended = run(&url, &admin, line).expect(0);
            let count = ended.stderr.matches("is not ASCII").count();
            assert_eq!(count, warnings, "{ended}");
        }
    }
}

/// A node that refuses the consumers of the stream whose name ends with `suffix`, until `has_replica` is set.
fn added_node(suffix: &'static str, has_replica: Arc<AtomicBool>) -> String {
    relay(&shared().url, move |mut method| {
        // Consuming from a misspelt name makes the broker close the channel.
        if method.starts_with(&BASIC_CONSUME) && !has_replica.load(Ordering::SeqCst) {
            let end = 7 + usize::from(method[6]);
            if method[..end].ends_with(suffix.as_bytes()) {
                method[end - 1] = b'?';
            }
        }
        reworded(method, |_, parts| {
            let name = parts.get(1)?.strip_suffix('?')?;
            let text = format!(
                "PRECONDITION_FAILED - stream queue '{name}' in vhost '/' does not have a \
                 running replica on the local node"
            );
            Some((406, text))
        })
    })
}

#[test]
#[ignore = "slow"]
fn the_history_is_read_once_its_replica_has_started() {
    let admin = Admin::with_queue(shared(), "starting", Kind::Plain);
    run(&shared().url, &admin, "new_task --history a").expect(0);
    let has_replica = Arc::new(AtomicBool::new(false));
    let node = added_node(".history", Arc::clone(&has_replica));
    let refused = run(&node, &admin, "worker history").expect(73);
    refused.says("rabbitmq-streams add_replica");
    let impatient = run(&node, &admin, "worker history --retry-for 0").expect(73);
    assert!(!impatient.stderr.contains("waiting"), "{impatient}");

    let mut history = start(&node, &admin, "worker history");
    history.message("waiting for the broker to load");
    has_replica.store(true, Ordering::SeqCst);
    history.ended().expect(0);
}

#[test]
fn a_run_says_that_it_cannot_read_the_history() {
    let mut user = User::new();
    user.url = added_node(".history", Arc::new(AtomicBool::new(false)));
    user.start("--max-tasks 1", "a b c").ended().expect(75);
    let other = format!("--history --max-tasks 1 -q {} -- echo", user.latest_name());
    user.worker(&other).expect(0);

    let jobs = user.worker("jobs --retry-for 1s").expect(0);
    jobs.says("waiting for the broker to load the history")
        .says("cannot read the job's history")
        .says("rabbitmq-streams add_replica");

    let mut resumed = env::spawn(user.command("run --resume --max-tasks 9"));
    resumed.message("cannot read the job's history, so the job's end may be noticed 20s late");
    resumed.kill();
    user.url.clone_from(&shared().url);
}

#[test]
fn a_worker_without_a_replica_is_reported_until_it_has_one() {
    let admin = Admin::with_queue(shared(), "replica", Kind::Plain);
    let run = |line| run(&shared().url, &admin, line).expect(0);
    run("worker cancel earlier");
    let has_replica = Arc::new(AtomicBool::new(false));
    let node = added_node(".cancelled", Arc::clone(&has_replica));
    let mut worker = start(&node, &admin, "worker --log-format json -- true");
    worker.message("rabbitmq-streams add_replica");

    let named = format!(":{}: the broker's node has no replica", worker.id());
    let names_worker = |text: &str| {
        let parts = ["not obeying", &named, "add_replica -p VHOST STREAM NODE"];
        parts.iter().all(|part| text.contains(part)).then_some(())
    };
    for line in ["worker status", "worker status --log-format json"] {
        env::wait_for(line, || names_worker(&run(line).stdout));
    }
    for line in ["worker cancel later", "worker pause"] {
        env::wait_for(line, || {
            names_worker(&run(line).says("did not confirm").stderr)
        });
    }

    has_replica.store(true, Ordering::SeqCst);
    worker.event("paused");
    let status = run("worker status");
    assert!(!status.stdout.contains("not obeying"), "{status}");
}
