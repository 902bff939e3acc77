//! The state of results, in the broker: a queue with messages, each of which says a part of it.

use super::state::State;
use crate::amqp::connector::{Connector, RetryFor};
use crate::amqp::{
    AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, Properties,
};
use crate::base::{Fault, Kind, escape, is_cancelled};
use crate::queues::NEW_QUEUE_SYNC_TIME;
use crate::queues::{Ask, Declare, QueueType, ResultsQueue, What, WorkQueue, inspect};
use crossbeam_channel::never;
use std::thread;
use std::time::{Duration, Instant};

/// How long the end of a command may take that notes which tasks it has sent.
const LIMIT: Duration = Duration::from_secs(10);

/// The same after Ctrl+C.
const IMPATIENT: Duration = Duration::from_secs(2);

/// More messages than these are replaced by one that says the same.
const MANY: usize = 32;

/// How many results lie in their queue, and their state: all its messages, which come at once, however long the way
/// to the broker is. Nobody else can read them meanwhile.
///
/// # Errors
/// [`Kind::Queue`] if there are no such results.
pub(super) fn read(
    connection: &mut Connection,
    queue: &ResultsQueue,
) -> Result<(u32, State), Fault> {
    let Some(found) = inspect(connection, &queue.name)? else {
        let text = format!(
            "there are no results `{}` (queue `{}`): they were never sent, were all collected, or have expired",
            queue.results,
            escape(queue.name.as_bytes())
        );
        return Err(Fault::new(Kind::Queue, text));
    };
    let name = queue.state().name;
    let channel = lock(connection, &name)?;
    let (state, tokens) = messages(&channel, connection, &name)?;
    if tokens.len() > MANY && add(connection, queue, &state).is_ok() {
        // What is left is read again, and says the same.
        let _ = channel.ack_all(tokens);
    }
    // The messages that were read are in their queue again before others look.
    drop(channel);
    connection
        .channel()?
        .delete_nowait(&format!("{name}.lock"))?;
    Ok((found.ready, state))
}

fn messages(
    channel: &Channel,
    connection: &Connection,
    queue: &str,
) -> Result<(State, Vec<AckToken>), Fault> {
    let ready = channel.inspect(queue)?.ready as usize;
    let options = ConsumeOptions::new(Prefetch::Unlimited);
    let mut consuming = channel.consume(connection, queue, options)?;
    let (mut state, mut tokens) = (State::default(), Vec::new());
    while tokens.len() < ready {
        let delivery = match consuming.wait(&never::<()>(), LIMIT) {
            ConsumerEvent::Delivery(delivery) => delivery,
            ConsumerEvent::Cancelled => break,
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => {
                let text = "the broker does not deliver the state of the results";
                return Err(Fault::new(Kind::Lost, text));
            }
        };
        // What is no such message is nobody's, and goes with the others.
        if let Some(part) = State::parse(&delivery.body) {
            state.merge(&part);
        }
        tokens.push(delivery.token);
    }
    // What came later returns to its queue, and is read another time.
    let _ = consuming.cancel();
    Ok((state, tokens))
}

/// A channel of a connection that alone may read the state, until it ends: what one reader has in hand,
/// another one would not see.
fn lock(connection: &mut Connection, name: &str) -> Result<Channel, Fault> {
    const RESOURCE_LOCKED: u16 = 405;
    let deadline = Instant::now() + LIMIT;
    loop {
        let channel = connection.channel()?;
        let Err(fault) = channel.declare_exclusive(&format!("{name}.lock")) else {
            return Ok(channel);
        };
        let is_locked = fault
            .reply()
            .is_some_and(|reply| reply.code == RESOURCE_LOCKED);
        if !is_locked || Instant::now() > deadline {
            return Err(fault);
        }
        drop(channel);
        thread::sleep(Duration::from_millis(20));
    }
}

/// Adds a part to the state, and returns when it is safe. Nobody needs it if the queue is gone.
pub(super) fn add(
    connection: &mut Connection,
    queue: &ResultsQueue,
    part: &State,
) -> Result<(), Fault> {
    let properties = Properties::persistent().with_content_type("application/json".to_owned());
    let state = queue.state().name;
    connection
        .publish(&state, properties, &part.to_json(), LIMIT)
        .map(drop)
}

/// Makes the queues of results that are collected later, where they are missing, and the work queue if it
/// is given and may be made. They are safe when this returns: new ones wait for that together. Whether those of
/// results were there.
fn make(
    connection: &mut Connection,
    queue: &ResultsQueue,
    work: Option<&WorkQueue>,
) -> Result<bool, Fault> {
    let (mut were_there, mut is_young) = (true, false);
    let is_fixed = work.is_some_and(|work| work.declare == Declare::No);
    if let Some(work) = work.filter(|_| !is_fixed) {
        if inspect(connection, work.name.as_str())?.is_none() {
            let (_, made) = work.open(connection)?;
            is_young = made.queue_type != Some(QueueType::Classic);
        }
    }
    for queue in [queue.clone(), queue.state()] {
        if inspect(connection, &queue.name)?.is_some() {
            continue;
        }
        if is_fixed {
            let text = format!(
                "there is no queue `{}`; with --no-declare it must be made beforehand",
                escape(queue.name.as_bytes())
            );
            return Err(Fault::new(Kind::Queue, text));
        }
        were_there = false;
        is_young |= queue.queue_type == QueueType::Quorum;
        let what = match queue.queue_type {
            QueueType::Quorum => What::Declare(queue.arguments()),
            QueueType::Classic => What::Make(queue.arguments()),
        };
        let queue = queue.name;
        let (made, _) = Ask { queue, what }.put(connection.channel()?, connection.version());
        made?;
    }
    if is_young {
        thread::sleep(NEW_QUEUE_SYNC_TIME);
    }
    Ok(were_there)
}

/// Adds a part to the state, over a connection of its own. Queues that are missing are made, with `work` among
/// them. Whether those of results were there.
pub(in crate::new_task) fn note(
    connector: &Connector,
    queue: &ResultsQueue,
    part: &State,
    work: Option<&WorkQueue>,
    retrying: impl FnMut(&Fault),
) -> Result<bool, Fault> {
    let note = |mut connection: Connection| {
        let were_there = make(&mut connection, queue, work)?;
        add(&mut connection, queue, part)?;
        let _ = connection.close();
        Ok(were_there)
    };
    connector.begin(None, note, retrying)
}

/// Connects for what must be done although the user has asked to stop.
pub(in crate::new_task) fn undeterred(connector: &Connector) -> Connector {
    let mut connector = connector.clone();
    let is_cancelled = is_cancelled(&connector.options.when_cancelled);
    connector.retry_for = RetryFor::AtMost(if is_cancelled { IMPATIENT } else { LIMIT });
    connector.options.when_cancelled = never();
    connector
}
