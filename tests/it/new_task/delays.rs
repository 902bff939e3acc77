//! Delays, priorities and expiration on classic and quorum queues.

use crate::env::{self, Admin, Kind, Scratch};
use std::time::{Duration, Instant};

/// Declares one classic and one quorum queue.
fn queues(what: &str) -> [Admin; 2] {
    [Kind::Plain, Kind::Quorum].map(|kind| Admin::with_queue(env::shared(), what, kind))
}

#[test]
#[ignore = "real time"]
fn a_shorter_delay_does_not_wait_behind_a_longer_one() {
    for admin in queues("delay") {
        let broker = env::shared();
        let mut worker = env::worker(broker, &admin.queue, &["--dot", "0s"]);
        let started = Instant::now();
        let sending = [("1h", "long"), ("500ms", "short")].map(|(delay, body)| {
            let mut sending = env::on("new_task", &broker.url, &admin.queue);
            sending.args(["--delay", delay, body]);
            env::spawn(sending)
        });
        for sent in sending {
            sent.ended().expect(0);
        }
        assert_eq!(worker.event("done")["body"], "short");
        assert!(started.elapsed() >= Duration::from_millis(500));
        let longer = format!("{}.delay.3600000", admin.queue);
        assert_eq!(admin.ready_in(&longer), 1);
        worker.stopped().expect(0);
        for delay in [longer, format!("{}.delay.500", admin.queue)] {
            admin.delete_queue(&delay);
        }
    }
}

/// RabbitMQ 3.10 may ignore a queue's message TTL for its first messages.
#[test]
fn a_delayed_task_has_a_per_message_expiration() {
    let broker = env::shared();
    let admin = Admin::new(broker, "own-expiration");
    let delayed = format!("{}.delay.3600000", admin.queue);
    let hour = Some("3600000".to_owned());
    env::new_task(broker, &admin.queue, &["--delay", "1h", "sent"]).expect(0);
    let options = ["--backoff", "1h", "--backoff-max", "1h"];
    let mut worker = env::worker_with(broker, &admin.queue, &options, &["false".to_owned()]);
    admin.publish(&["failed"]);
    worker.event("retried");
    worker.stopped().expect(0);
    for body in ["sent", "failed"] {
        let (got, properties) = admin.get_from(&delayed).unwrap();
        assert_eq!(String::from_utf8(got).unwrap(), body);
        assert_eq!(*properties.expiration(), hour);
    }
    // A queue declared by someone else may lack a dead-letter target, so expiry would lose tasks.
    let arguments = ["--no-declare", "--delay", "1h", "elsewhere"];
    env::new_task(broker, &admin.queue, &arguments).expect(0);
    let (_, properties) = admin.get_from(&delayed).unwrap();
    assert_eq!(*properties.expiration(), None);
    admin.delete_queue(&delayed);
}

#[test]
fn delayed_bulk_tasks_keep_their_properties() {
    let broker = env::shared();
    let admin = Admin::new(broker, "many-delayed");
    let file = Scratch::file("list", "1\n2\n3\n");
    let arguments = ["-f", file.as_str(), "--delay", "100ms", "-H", "colour=red"];
    env::new_task(broker, &admin.queue, &arguments)
        .expect(0)
        .says("sent 3, confirmed 3, failed 0");
    admin.wait_for_ready(3);
    let (body, properties) = admin.get().unwrap();
    assert_eq!(body, b"1");
    assert_eq!(*properties.delivery_mode(), Some(2));
    assert!(properties.message_id().is_some());
    assert!(format!("{:?}", properties.headers()).contains("colour"));
    admin.delete_queue(&format!("{}.delay.100", admin.queue));
}

#[test]
fn a_delayed_task_returns_its_result_despite_a_conflicting_delay_queue() {
    let broker = env::shared();
    let admin = Admin::new(broker, "delayed-wait");
    admin.declare_named(&format!("{}.delay.700", admin.queue));
    let words = ["cat".to_owned()];
    let _worker = env::worker_with(broker, &admin.queue, &[], &words);
    let arguments = ["--wait", "--delay", "700ms", "hello"];
    let ended = env::new_task(broker, &admin.queue, &arguments).expect(0);
    assert_eq!(ended.stdout.trim_end(), "hello");
    for delay in ["700", "701"] {
        admin.delete_queue(&format!("{}.delay.{delay}", admin.queue));
    }
}

#[test]
fn higher_priorities_are_delivered_first() {
    let broker = env::shared();
    let admin = Admin::new(broker, "priority");
    for (priority, body) in [("1", "low"), ("5", "high"), ("3", "middle")] {
        let arguments = ["--max-priority", "5", "--priority", priority, body];
        env::new_task(broker, &admin.queue, &arguments).expect(0);
    }
    let options = ["--max-priority", "5", "--dot", "0s", "--exit-when-empty"];
    let done = env::worker(broker, &admin.queue, &options)
        .ended()
        .expect(0);
    assert_eq!(done.bodies("done"), ["high", "middle", "low"]);
}
