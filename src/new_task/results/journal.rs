//! The journal of a result set: a queue whose messages are updates to its [`State`].

use super::state::State;
use crate::amqp::connector::{Connector, RetryFor};
use crate::amqp::{
    AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, Properties,
};
use crate::base::{Fault, Kind, escape, is_interrupted};
use crate::queues::{
    Auxiliary, Declare, DeclareMode, DeclareRequest, IndexWriter, QueueType, ResultsQueue,
    WorkQueue, inspect, lock,
};
use crate::queues::{NEW_QUEUE_SYNC_TIME, inspect_briefly};
use crossbeam_channel::never;
use std::thread;
use std::time::Duration;

/// Timeout for a journal operation, and for reconnecting to write the final update.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to reconnect for the final update after Ctrl+C.
const INTERRUPTED_TIMEOUT: Duration = Duration::from_secs(2);

/// A journal with more messages than this is compacted into one.
const COMPACTION_THRESHOLD: usize = 32;

/// What a sender found in the broker.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Found {
    /// The results queue or its journal was missing.
    Nothing,
    Results,
    /// The results have outlived their work queue, so they belong to an earlier job.
    Leftovers,
}

/// Returns the number of ready results and the merged state. The journal is locked while it is read.
/// The journal's messages are consumed together, so that they do not cost a round trip each.
///
/// Fails with [`Kind::Queue`] if the result set does not exist.
pub fn read(connection: &mut Connection, queue: &ResultsQueue) -> Result<(u32, State), Fault> {
    let Some(found) = inspect_briefly(connection, &queue.name)? else {
        let text = format!(
            "there are no results `{}` (queue `{}`): they were never sent, were all collected, or have expired",
            queue.results,
            escape(queue.name.as_bytes())
        );
        return Err(Fault::new(Kind::Queue, text));
    };
    let name = queue.state().name;
    // Messages that one reader holds are invisible to another.
    let lock_name = Auxiliary::ResultsLock.name(&name);
    let channel = lock(connection, &lock_name)?;
    let (state, tokens) = messages(&channel, connection, &name)?;
    if tokens.len() > COMPACTION_THRESHOLD && append(connection, queue, &state).is_ok() {
        // If the ack is lost, merging the old messages again is harmless.
        let _ = channel.ack_all(tokens);
    }
    // Closing the channel requeues the messages before the lock is released.
    drop(channel);
    connection.channel()?.delete_nowait(&lock_name)?;
    Ok((found.ready, state))
}

fn messages(
    channel: &Channel,
    connection: &Connection,
    queue: &str,
) -> Result<(State, Vec<AckToken>), Fault> {
    let ready = channel.count(queue)?.ready as usize;
    let options = ConsumeOptions::new(Prefetch::Unlimited);
    let mut consuming = channel.consume(connection, queue, options)?;
    let mut state = State::default();
    let mut tokens = Vec::new();
    while tokens.len() < ready {
        let delivery = match consuming.wait(&never::<()>(), JOURNAL_TIMEOUT) {
            ConsumerEvent::Delivery(delivery) => delivery,
            ConsumerEvent::Cancelled => break,
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => {
                let text = "the broker did not deliver the state of the results";
                return Err(Fault::new(Kind::Lost, text));
            }
        };
        // Malformed messages are ignored, and removed by the next compaction.
        if let Some(update) = State::parse(&delivery.body) {
            state.merge(&update);
        }
        tokens.push(delivery.token);
    }
    // Later updates are requeued for the next read.
    let _ = consuming.cancel();
    Ok((state, tokens))
}

/// Appends `update` to the journal and waits for its confirm. If the journal was deleted, that is not an error.
pub fn append(
    connection: &mut Connection,
    queue: &ResultsQueue,
    update: &State,
) -> Result<(), Fault> {
    let properties = Properties::persistent().with_content_type("application/json".to_owned());
    let state = queue.state().name;
    connection
        .publish(&state, properties, &update.to_json(), JOURNAL_TIMEOUT)
        .map(drop)
}

/// Declares the results queue, its journal and `work` if they are missing, then waits once until
/// all are durable.
fn declare_queues(
    connection: &mut Connection,
    queue: &ResultsQueue,
    work: Option<&WorkQueue>,
    index: Option<&IndexWriter>,
) -> Result<Found, Fault> {
    let mut found = Found::Results;
    let mut has_new_quorum_queue = false;
    let must_exist = work.is_some_and(|work| work.declare == Declare::No);
    if let Some(work) = work.filter(|_| !must_exist) {
        if inspect(connection, work.name.as_str())?.is_none() {
            found = Found::Leftovers;
            let (_, made) = work.open(connection)?;
            has_new_quorum_queue = made.queue_type != Some(QueueType::Classic);
        }
    }
    for queue in [queue.clone(), queue.state()] {
        if inspect(connection, &queue.name)?.is_some() {
            continue;
        }
        if must_exist {
            let text = format!(
                "there is no queue `{}`; with --no-declare it must already exist",
                escape(queue.name.as_bytes())
            );
            return Err(Fault::new(Kind::Queue, text));
        }
        found = Found::Nothing;
        has_new_quorum_queue |= queue.queue_type == QueueType::Quorum;
        let what = match queue.queue_type {
            QueueType::Quorum => DeclareMode::Declare(queue.arguments()),
            QueueType::Classic => DeclareMode::Create(queue.arguments()),
        };
        let queue = queue.name;
        let request = DeclareRequest { queue, what };
        let channel = connection.channel()?;
        let (declared, _) = match index {
            Some(index) => index.put(&request, channel, connection.version(), drop),
            None => request.put(channel, connection.version()),
        };
        declared?;
    }
    if has_new_quorum_queue {
        thread::sleep(NEW_QUEUE_SYNC_TIME);
    }
    Ok(found)
}

/// Appends an update over a new connection, declaring missing queues first.
pub fn record(
    connector: &Connector,
    queue: &ResultsQueue,
    update: &State,
    work: Option<&WorkQueue>,
    retrying: impl FnMut(&Fault),
) -> Result<Found, Fault> {
    let index = work.map(|work| IndexWriter::new(connector, work));
    let record = |mut connection: Connection| {
        let found = declare_queues(&mut connection, queue, work, index.as_ref())?;
        append(&mut connection, queue, update)?;
        let _ = connection.close();
        Ok(found)
    };
    let found = connector.connect_with(None, record, retrying)?;
    if let Some(index) = index.filter(|_| found != Found::Results) {
        index.record_results(&queue.results);
    }
    Ok(found)
}

/// Returns a copy of `connector` for the final journal update. The copy ignores Ctrl+C, and retries only briefly.
pub fn for_cleanup(connector: &Connector) -> Connector {
    let mut connector = connector.clone();
    let is_interrupted = is_interrupted(&connector.options.when_interrupted);
    connector.retry_for = RetryFor::AtMost(if is_interrupted {
        INTERRUPTED_TIMEOUT
    } else {
        JOURNAL_TIMEOUT
    });
    connector.options.when_interrupted = never();
    connector
}

/// Records which tasks a `--results` run has sent.
///
/// Fails with [`Kind::NotAccepted`] if results were lost or `--collect` will not terminate.
pub fn close_run(connector: &Connector, queue: &ResultsQueue, sent: &State) -> Result<(), Fault> {
    let name = &queue.results;
    let text = match record(connector, queue, sent, None, |_| {}) {
        Ok(Found::Results | Found::Leftovers) => return Ok(()),
        Ok(Found::Nothing) => format!(
            "the tasks are in the queue, but the results `{name}` were deleted or have expired \
             meanwhile; earlier results are lost"
        ),
        Err(fault) => format!(
            "the tasks are in the queue, but their count could not be recorded ({fault}); \
             `--collect {name}` will print their results but never exit"
        ),
    };
    Err(Fault::new(Kind::NotAccepted, text))
}
