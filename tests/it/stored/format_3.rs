//! Cancellations, batch IDs and replayed tasks, which f87a397 was the first release to store.

use crate::env::{self, Admin, Ended, words, worker_with};
use amiquip::{AmqpProperties, AmqpValue, Connection, ExchangeDeclareOptions, ExchangeType};

const BATCH: &str = "84b3c1ceca76";
const SENT_AT: u64 = 1_798_194_471;

pub(super) fn text(name: &str, value: &str) -> (String, AmqpValue) {
    (name.to_owned(), AmqpValue::LongString(value.to_owned()))
}

pub(super) fn persistent(timestamp: u64) -> AmqpProperties {
    AmqpProperties::default()
        .with_delivery_mode(2)
        .with_timestamp(timestamp)
}

/// A queue with a batch of two tasks, a task with ID `c`, and task `r`, which was replayed three seconds later.
fn queue_with_tasks() -> Admin {
    let admin = Admin::new(env::shared(), "stored-cancelled");
    admin.declare();
    let task = |id: &str, number: &str| {
        persistent(SENT_AT)
            .with_message_id(id.to_owned())
            .with_correlation_id(number.to_owned())
    };
    let replay = [
        text("task-replayed-at", "1798194474"),
        text("task-replays", "1"),
    ];
    let tasks = [
        ("first", task("01a2acbe-21dd-7000-8000-84b3c1ceca76", "1")),
        ("second", task("01a2acbe-21dd-7000-8001-84b3c1ceca76", "2")),
        ("single", task("c", "1")),
        ("replayed", task("r", "1").with_headers(replay.into())),
    ];
    admin.publish_all(&admin.queue, tasks.into_iter());
    admin
}

/// Stores what `worker cancel c r` and `worker cancel --batch` stored: a stream and a fanout exchange.
fn store_cancellations(admin: &Admin) {
    let name = format!("{}.cancelled", admin.queue);
    let segment_size = AmqpValue::LongLongInt(1_000_000);
    let arguments = [
        text("x-queue-type", "stream"),
        text("x-max-age", "90D"),
        ("x-stream-max-segment-size-bytes".to_owned(), segment_size),
    ];
    admin.declare_with(&name, arguments.into());
    let batch = persistent(SENT_AT + 2).with_headers([text("task-batch", BATCH)].into());
    let records = [("c\0r", persistent(SENT_AT)), ("", batch)];
    admin.publish_all(&name, records.into_iter());
    announce_stream(admin);
}

/// Declares the exchange that shows workers that the stream of cancellations exists.
pub(super) fn announce_stream(admin: &Admin) {
    let name = format!("{}.cancelled", admin.queue);
    let mut connection = Connection::insecure_open(&env::shared().url).unwrap();
    let channel = connection.open_channel(None).unwrap();
    let durable = ExchangeDeclareOptions {
        durable: true,
        ..ExchangeDeclareOptions::default()
    };
    let declared = channel.exchange_declare(ExchangeType::Fanout, name, durable);
    declared.unwrap();
}

fn drain(admin: &Admin) -> Ended {
    let options = ["--exit-when-empty"];
    let worker = worker_with(env::shared(), &admin.queue, &options, &words(&["true"]));
    worker.ended().expect(0)
}

#[test]
fn stored_cancellations_apply() {
    let admin = queue_with_tasks();
    store_cancellations(&admin);
    let ended = drain(&admin);
    assert_eq!(ended.bodies("cancelled"), ["first", "second", "single"]);
    assert_eq!(ended.bodies("done"), ["replayed"]);
}

#[test]
fn a_stored_batch_can_be_cancelled() {
    let admin = queue_with_tasks();
    super::administer(&admin, &["cancel", "--batch", BATCH]);
    let ended = drain(&admin);
    assert_eq!(ended.bodies("cancelled"), ["first", "second"]);
    assert_eq!(ended.bodies("done"), ["single", "replayed"]);
}
