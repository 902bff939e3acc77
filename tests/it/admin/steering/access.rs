//! Control messages count only if they came through an exchange that senders cannot write to.

use super::Job;
use crate::env;
use amiquip::{AmqpProperties, AmqpValue, Publish};

#[test]
#[ignore = "slow"]
fn requests_and_records_from_the_default_exchange_are_ignored() {
    let broker = env::shared();
    let (job, admin) = Job::new(broker);
    let mut worker = job.consumer(&["--", "true"]);
    job.await_workers(1);
    job.run(&["cancel", "--body", "other"]).expect(0);
    let control = format!("{}.control", job.queue);
    let stream = format!("{}.cancelled", job.queue);
    let stop = r#"{"protocol":1,"request":"stop","targets":[]}"#;
    let pause = r#"{"protocol":1,"record":"pause","host":"a\u001bb"}"#;

    let mut connection = amiquip::Connection::insecure_open(&broker.url).unwrap();
    let channel = connection.open_channel(None).unwrap();
    let confirms = channel.listen_for_publisher_confirms().unwrap();
    channel.enable_publisher_confirms().unwrap();
    let publish = |exchange: &str, queue: &str, body: &str| {
        // A stream stores a message's exchange as `x-exchange`; a header must not override that.
        let headers = [("task-batch", "-"), ("x-exchange", &stream)]
            .map(|(name, value)| (name.to_owned(), AmqpValue::LongString(value.to_owned())));
        let properties = AmqpProperties::default().with_headers(headers.into());
        channel
            .basic_publish(
                exchange,
                Publish::with_properties(body.as_bytes(), queue, properties),
            )
            .unwrap();
        confirms.recv().unwrap();
    };
    let queues = broker.ctl(&["-q", "list_queues", "name"]);
    let queues: Vec<&str> = queues
        .lines()
        .filter(|name| name.starts_with(&control))
        .collect();
    assert_eq!(queues.len(), 2);
    for queue in queues {
        publish("", queue, stop);
    }
    publish("", &stream, pause);
    publish(&control, "", "not JSON");
    // The worker confirms this record only after all of the messages above.
    job.run(&["cancel", "other"]).expect(0);
    admin.publish(&["x"]);
    worker.event("done");

    publish(&stream, "", pause);
    assert!(
        worker.event("paused")["reason"]
            .as_str()
            .unwrap()
            .contains(r"a\x1bb")
    );
    publish(&control, "", stop);
    worker.ended().expect(0);
}
