//! Tells `worker --status` that this worker takes no tasks for now, as its host is busy.
//!
//! Such a worker has no consumer on the work queue, so there it looks as if it were gone. It consumes
//! from `QUEUE.paused` instead, which nobody puts anything into: the number of its consumers is that of
//! the workers that are paused. The queue expires when there are none. A connection and a thread of its
//! own are for this, so that nothing that goes wrong here concerns the tasks.

use super::config::Config;
use crate::amqp::connector::{Connector, RetryFor};
use crate::amqp::{Connection, ConsumeOptions, ConsumerEvent, Prefetch, QueueArguments};
use crate::base::{Fault, Kind, spawn};
use crate::queues::{Declare, QueueName, inspect};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, bounded};
use std::convert::Infallible;
use std::time::Duration;

/// How long the queue stays without a consumer.
const EXPIRES: Duration = Duration::from_secs(60);

/// How soon it is tried again after the connection was lost.
const AGAIN: Duration = Duration::from_secs(5);

/// While this is there, the worker counts as paused.
pub(super) type PausedMark = Sender<Infallible>;

/// `None`: the user wants no queue declared, or there is no thread for it.
pub(super) fn set(setup: &Config) -> Option<PausedMark> {
    if setup.queue.declare == Declare::No {
        return None;
    }
    let connector = Connector {
        retry_for: RetryFor::AtMost(Duration::ZERO),
        ..setup.connector.clone()
    };
    let queue = queue(&setup.queue.name);
    let (mark, gone) = bounded(0);
    let started = spawn("paused", move || keep(&connector, &queue, &gone));
    started.ok().map(|()| mark)
}

/// How many workers on this queue are paused, as far as this user may know.
pub(super) fn count(connection: &mut Connection, work: &QueueName) -> Result<u32, Fault> {
    match inspect(connection, &queue(work)) {
        Ok(found) => Ok(found.map_or(0, |found| found.consumers)),
        Err(fault) if fault.kind == Kind::Refused => Ok(0),
        Err(fault) => Err(fault),
    }
}

fn queue(work: &QueueName) -> String {
    format!("{}.paused", work.as_str())
}

/// Consumes until the mark is gone, or it may not.
fn keep(connector: &Connector, queue: &str, gone: &Receiver<Infallible>) {
    while let Err(fault) = consume(connector, queue, gone) {
        let is_set = gone.recv_timeout(AGAIN) == Err(RecvTimeoutError::Timeout);
        if !is_set || !fault.is_transient() {
            return;
        }
    }
}

fn consume(connector: &Connector, queue: &str, gone: &Receiver<Infallible>) -> Result<(), Fault> {
    let mut connection = connector.begin(None, Ok, |_| {})?;
    let channel = connection.channel()?;
    let arguments = QueueArguments::default()
        .with_text("x-queue-type", "classic")
        .with_milliseconds("x-expires", EXPIRES);
    channel.declare(queue, &arguments)?;
    let options = ConsumeOptions::new(Prefetch::from(1));
    let mut consuming = channel.consume(&connection, queue, options)?;
    loop {
        match consuming.wait(gone, Duration::MAX) {
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Cancelled => {
                return Err(Fault::new(Kind::Lost, "the queue was deleted"));
            }
            // Nothing of ours.
            ConsumerEvent::Delivery(_) => {}
            // The mark is gone.
            ConsumerEvent::Timeout | ConsumerEvent::Inbox(_) => break,
        }
    }
    drop(consuming);
    connection.close()
}
