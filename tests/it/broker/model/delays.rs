//! Messages that expire in a delay queue and move to the work queue.

use super::Comparison;
use super::claims::{confirms, consume, delete, durable, passive, publish, quorum, settle};
use crate::env::{Broker, shared, unique};
use std::time::Duration;
use wq_broker_model::declaration::Arguments;
use wq_broker_model::method::{Request, Settle};

/// The arguments of a delay queue.
fn delay(milliseconds: i64, work: &str) -> Arguments {
    quorum()
        .with_number("x-message-ttl", milliseconds)
        .with_text("x-dead-letter-exchange", "")
        .with_text("x-dead-letter-routing-key", work)
        .with_text("x-dead-letter-strategy", "at-least-once")
        .with_text("x-overflow", "reject-publish")
}

#[test]
fn expired_messages_reach_the_work_queue_with_death_headers() {
    for work_arguments in [Arguments::default(), quorum()] {
        let work = unique("model");
        let [first, second] = ["model", "model"].map(unique);
        let mut comparison = Comparison::new(shared());
        comparison.run([
            (1, durable(&work, &work_arguments)),
            (1, durable(&first, &delay(100, &work))),
            // The second delay queue feeds the first, so its messages expire twice.
            (1, durable(&second, &delay(100, &first))),
            (1, confirms()),
            (2, consume(&work, 1)),
            (1, publish(&first, "a")),
            (1, publish(&second, "b")),
            (2, settle(1, false, Settle::Nack)),
            (2, settle(2, true, Settle::Ack)),
            (1, passive(&first)),
            (1, passive(&second)),
        ]);
        comparison.run(delete(&[&work, &first, &second]));
    }
}

#[test]
#[ignore = "starts a broker"]
fn expired_messages_wait_for_a_missing_or_full_work_queue() {
    let broker = Broker::with_fast_dead_lettering();
    let mut comparison = Comparison::with(&broker, &broker.url, |settings| {
        settings.dead_letter_retry = Duration::from_secs(1);
    });
    let work = unique("model");
    let delayed = unique("model");
    let full = Arguments::default()
        .with_number("x-max-length", 1)
        .with_text("x-overflow", "reject-publish");
    comparison.run([
        (1, durable(&delayed, &delay(100, &work))),
        (1, confirms()),
        (1, publish(&delayed, "a")),
        (1, publish(&delayed, "b")),
        (1, passive(&delayed)),
        (1, durable(&work, &full)),
        (1, passive(&delayed)),
        (2, Request::Prefetch(1)),
        (2, consume(&work, 1)),
        (2, settle(1, false, Settle::Ack)),
        (1, passive(&delayed)),
    ]);
}
