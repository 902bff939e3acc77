//! Names and arguments of the exchanges and queues through which the workers of a queue are controlled.

use crate::amqp::QueueArguments;
use crate::queues::QueueName;
use std::time::Duration;

/// The fanout exchange that carries requests to all workers.
///
/// The exchange must not be auto-delete. If RabbitMQ 4.3.6 deletes an exchange while a queue is
/// being bound to it, later declarations close the connection with `INTERNAL_ERROR`. With three
/// series of short-lived workers, that hit over 100 of 150.
pub fn exchange(work: &QueueName) -> String {
    format!("{}.control", work.as_str())
}

/// A new name for the exclusive queue in which one worker receives requests.
pub fn new_request_queue(work: &QueueName) -> String {
    let (_, random) = uuid::Uuid::now_v7().as_u64_pair();
    format!("{}.control.{random:016x}", work.as_str())
}

/// An empty auto-delete queue with one consumer per worker that listens for requests. Its consumer
/// count is the number of replies to expect, including those of paused and draining workers.
pub fn roster(work: &QueueName) -> String {
    format!("{}.control.workers", work.as_str())
}

/// An empty queue with one consumer per paused worker, for `worker --status`.
pub fn paused(work: &QueueName) -> String {
    format!("{}.paused", work.as_str())
}

/// The stream of cancellations and pauses, and the exchange of the same name.
pub fn stream(work: &QueueName) -> String {
    format!("{}.cancelled", work.as_str())
}

/// The stream's arguments. They can never change: existing streams could not be redeclared.
pub fn stream_arguments() -> QueueArguments {
    QueueArguments::default()
        .with_text("x-queue-type", "stream")
        .with_text("x-max-age", "90D")
        .with_number("x-stream-max-segment-size-bytes", 1_000_000)
}

/// The arguments of the queues that only count their consumers: [`roster`] and [`paused`].
pub fn counter_arguments() -> QueueArguments {
    QueueArguments::default()
        .with_text("x-queue-type", "classic")
        .with_milliseconds("x-expires", Duration::from_secs(60))
}

/// The arguments of a worker's request queue. A frozen worker must not accumulate requests.
pub fn request_queue_arguments() -> QueueArguments {
    QueueArguments::default()
        .with_text("x-queue-type", "classic")
        .with_number("x-max-length", 100)
        .with_milliseconds("x-message-ttl", Duration::from_secs(10))
}
