//! The tasks of a work queue that users have cancelled.
//!
//! They are in `QUEUE.cancelled`, a stream: each worker reads it from its beginning, also one that starts next week.
//! Whether there is one is told by an exchange of the same name, which costs a worker less than a millisecond to ask,
//! and leaves nothing in the broker's log. Workers declare it as `direct`; who cancels makes it a `fanout`, so that the
//! next declaration is refused.

use super::{QueueName, inspect, make_durable, may_forget};
use crate::amqp::{
    Channel, Connection, ConsumerEvent, Delivery, ExchangeKind, Properties, QueueArguments,
};
use crate::base::{Fault, Kind};
use crate::queues::NEW_QUEUE_SYNC_TIME;
use crossbeam_channel::{Receiver, TryRecvError, never};
use std::convert::Infallible;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How many ids stand in one message.
const TOGETHER: usize = 1000;

/// How long the broker may take to write one, or to read the first.
const LIMIT: Duration = Duration::from_secs(10);

/// How long a message of the stream's end may come after the one before it.
const PAUSE: Duration = Duration::from_millis(20);

/// The header that names a run of `new_task`.
const BATCH: &str = "task-batch";

/// Tasks that users have cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cancellation {
    /// When, in seconds since 1970.
    pub at: u64,
    /// Which.
    pub tasks: Cancelled,
}

/// Which tasks are cancelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cancelled {
    /// Those with these ids.
    Ids(Vec<String>),
    /// All that one `new_task` has sent, by the mark that their ids share.
    Batch(String),
}

impl Cancelled {
    /// Tells all workers of the queue, present and future ones. It is safe when this returns.
    pub fn tell(&self, connection: &mut Connection, work: &QueueName) -> Result<(), Fault> {
        let name = name(work);
        let is_new = inspect(connection, &name)?.is_none();
        connection.channel()?.declare(&name, &arguments())?;
        let at = SystemTime::now().duration_since(UNIX_EPOCH);
        let properties = Properties::persistent().with_timestamp(at.unwrap_or_default().as_secs());
        let messages = match self {
            Self::Ids(ids) => {
                let bodies = ids.chunks(TOGETHER).map(|ids| ids.join("\0"));
                bodies.map(|body| (properties.clone(), body)).collect()
            }
            Self::Batch(mark) => {
                let properties = properties.with_header(BATCH, mark.clone());
                vec![(properties, String::new())]
            }
        };
        for (properties, body) in messages {
            if !connection.publish(&name, properties, body.as_bytes(), LIMIT)? {
                let text = "the list of cancelled tasks was deleted";
                return Err(Fault::new(Kind::Lost, text));
            }
        }
        // A worker may make its own exchange in between.
        while !declare(&connection.channel()?, &name, ExchangeKind::Fanout)? {
            connection.channel()?.delete_exchange(&name)?;
        }
        if may_forget(connection.version()) {
            make_durable(connection.channel()?, &name)?;
        }
        if is_new {
            thread::sleep(NEW_QUEUE_SYNC_TIME);
        }
        Ok(())
    }
}

impl Cancellation {
    fn of(delivery: &Delivery) -> Self {
        let text = String::from_utf8_lossy(&delivery.body);
        let ids = || text.split('\0').map(str::to_owned).collect();
        let batch = delivery.properties.header(BATCH);
        Self {
            at: delivery.properties.timestamp().unwrap_or_default(),
            tasks: batch.map_or_else(|| Cancelled::Ids(ids()), Cancelled::Batch),
        }
    }

    /// Reads all there are, and then those that come, until the other end of `gone` is. `heard` gets each, and `None` when
    /// those are read that were there.
    pub fn read(
        connection: &mut Connection,
        work: &QueueName,
        gone: &Receiver<Infallible>,
        mut heard: impl FnMut(Option<Self>),
    ) -> Result<(), Fault> {
        let name = name(work);
        let last = last_offset(connection, &name)?;
        let channel = connection.channel()?;
        let mut consuming = channel.consume_stream(connection, &name, "first")?;
        let (mut is_behind, mut limit) = (true, LIMIT);
        loop {
            match consuming.wait(gone, limit) {
                ConsumerEvent::Delivery(delivery) => {
                    heard(Some(Self::of(&delivery)));
                    channel.ack_all([delivery.token])?;
                    if is_behind && offset(&delivery) >= last {
                        limit = PAUSE;
                    }
                }
                ConsumerEvent::Timeout | ConsumerEvent::Inbox(_) => {
                    if gone.try_recv() != Err(TryRecvError::Empty) {
                        return Ok(());
                    }
                    if std::mem::take(&mut is_behind) {
                        heard(None);
                    }
                    limit = Duration::MAX;
                }
                ConsumerEvent::Ended(fault) => return Err(fault),
                ConsumerEvent::Cancelled => {
                    let text = "the list of cancelled tasks moved, or was deleted";
                    return Err(Fault::new(Kind::Lost, text));
                }
            }
        }
    }
}

/// The name of the stream, and of the exchange.
fn name(work: &QueueName) -> String {
    format!("{}.cancelled", work.as_str())
}

/// These never change: another declaration would be refused.
fn arguments() -> QueueArguments {
    QueueArguments::default()
        .with_text("x-queue-type", "stream")
        .with_text("x-max-age", "90D")
        .with_number("x-stream-max-segment-size-bytes", 1_000_000)
}

/// The place of a message among the last ones; `None`: there is none.
fn last_offset(connection: &mut Connection, stream: &str) -> Result<Option<u64>, Fault> {
    let channel = connection.channel()?;
    let mut consuming = channel.consume_stream(connection, stream, "last")?;
    match consuming.wait(&never::<()>(), LIMIT) {
        ConsumerEvent::Delivery(last) => Ok(offset(&last)),
        ConsumerEvent::Ended(fault) => Err(fault),
        _ => Ok(None),
    }
}

fn offset(delivery: &Delivery) -> Option<u64> {
    let offset = delivery.properties.header("x-stream-offset")?;
    offset.parse().ok()
}

/// Whether nobody has ever cancelled a task of this queue. If somebody has, the channel is closed.
pub fn is_none_cancelled(channel: &Channel, work: &QueueName) -> Result<bool, Fault> {
    declare(channel, &name(work), ExchangeKind::Direct)
}

/// Whether the exchange is of this type now. If it is of another one, the channel is closed.
fn declare(channel: &Channel, name: &str, kind: ExchangeKind) -> Result<bool, Fault> {
    match channel.declare_exchange(name, kind) {
        Ok(()) => Ok(true),
        Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(false),
        Err(fault) => Err(fault),
    }
}
