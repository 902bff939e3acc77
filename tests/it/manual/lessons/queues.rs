//! Conflicting queue declarations, and backlogs.

use super::send;
use crate::env::{self, Admin, Kind, Version};

// Lesson 7 (Ctrl+C) is in `stopping`, and lesson 8 (a broker crash) is in `recovery`.

#[test]
fn lesson_9_a_queue_with_other_properties_is_refused() {
    let broker = env::shared();
    let other_priorities = &["--max-priority", "3"][..];
    for (kind, options, why) in [
        (
            Kind::Priorities(5),
            other_priorities,
            "has `x-max-priority` set to 5",
        ),
        (
            Kind::Priorities(4),
            other_priorities,
            "use --max-priority 4",
        ),
        (
            Kind::Priorities(4),
            &["--queue-type", "quorum"],
            "exists and ",
        ),
        (
            Kind::Full(3),
            &["--queue-type", "quorum"],
            "is of type classic",
        ),
    ] {
        refuse_both(&Admin::with_queue(broker, "differs", kind), options, why);
    }
}

#[test]
fn lesson_9_a_queue_that_is_not_durable_is_refused() {
    let broker = env::shared();
    let version = broker.version();
    match Admin::try_queue(broker, "not-durable", Kind::NotDurable) {
        Ok(admin) => refuse_both(&admin, &[], "is not durable"),
        Err(error) => {
            assert!(version >= Version(4, 3, 0), "{version}: {error}");
            let why = format!("the broker itself refuses queues that are not durable: {error}");
            env::report_skipped(version, &why);
        }
    }
}

/// Asserts that both commands refuse the queue with the message `why`.
fn refuse_both(admin: &Admin, options: &[&str], why: &str) {
    let broker = env::shared();
    let sent = env::new_task(broker, &admin.queue, &[options, &["x"]].concat()).expect(73);
    let sent = sent.says(why).says("406 PRECONDITION_FAILED");
    assert_eq!(sent.stdout, "");
    let mut command = env::on("worker", &broker.url, &admin.queue);
    command.args(["--dot", "1s"]).args(options);
    env::spawn(command).ended().expect(73).says(why);
    assert_eq!(admin.ready(), 0);
}

#[test]
fn lesson_10_a_late_worker_gets_only_undelivered_tasks() {
    for (prefetch, expected) in [("0", 0), ("1", 1)] {
        let broker = env::shared();
        let admin = Admin::new(broker, "late");
        send(broker, &admin.queue, &["1.", "2."]);
        let mut early = env::worker(
            broker,
            &admin.queue,
            &["--prefetch", prefetch, "--dot", "60s"],
        );
        early.event("received");
        env::wait_for("handed out", || (admin.ready() == expected).then_some(()));
        // The idle timeout costs time, so it is used only when no task is expected.
        let late = if expected == 0 {
            env::worker(broker, &admin.queue, &["--idle-timeout", "300ms"]).ended()
        } else {
            env::worker(broker, &admin.queue, &["--max-tasks", "1"]).ended()
        };
        assert_eq!(late.expect(0).events("done").len(), expected as usize);
    }
}

#[test]
fn lesson_11_a_backlog_can_be_watched() {
    let broker = env::shared();
    let admin = Admin::new(broker, "status");
    send(broker, &admin.queue, &["1", "2"]);
    let status = |format: &str| {
        let mut command = env::on("worker", &broker.url, &admin.queue);
        command.args(["status", "--log-format", format]);
        env::spawn(command).ended().expect(0)
    };
    let expected = format!(
        "queue {}: no workers\nwaiting 2, running 0, delayed 0, dead 0\n",
        admin.queue
    );
    assert!(status("text").stdout.starts_with(&expected));
    let _worker = env::worker(broker, &admin.queue, &["--max-tasks", "9"]);
    admin.wait_for_ready(0);
    let event = &status("json").events("status")[0];
    assert_eq!(event["workers"].as_array().unwrap().len(), 1);
    assert_eq!(event["waiting"], 0);
}
