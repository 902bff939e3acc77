//! The journal of a result set: a queue that records which tasks were sent and which results were
//! collected. Each message is an update to the [`JournalState`].

use super::state::JournalState;
use crossbeam_channel::never;
use std::thread;
use std::time::Duration;
use wq_amqp::connector::{Connector, RetryFor};
use wq_amqp::{AckToken, Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, Properties};
use wq_base::{Fault, Kind, escape, is_interrupted};
use wq_queue::queues::{
    Auxiliary, Declare, DeclareMode, DeclareRequest, IndexWriter, KnownQueue, NEW_QUEUE_SYNC_TIME,
    QueueType, ResultsQueue, WorkQueue, inspect, inspect_briefly, lock,
};

/// The timeout for reading or writing the journal (the queue that records which results were
/// collected), and for reconnecting to write the final update.
const JOURNAL_TIMEOUT: Duration = Duration::from_secs(10);

/// After Ctrl+C, how long to try to reconnect in order to record which tasks were sent or collected.
const INTERRUPTED_TIMEOUT: Duration = Duration::from_secs(2);

/// When the journal queue holds more updates than this, a reader replaces them with one merged message.
const COMPACTION_THRESHOLD: usize = 32;

/// Which queues of a result set already existed when a sender declared them.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Found {
    /// The results queue or its journal (the queue that records what was collected) did not exist.
    Nothing,
    Results,
    /// The results queue existed but the work queue did not, so the results belong to an earlier job.
    Leftovers,
}

/// Reads the journal of the results `queue`, a second queue that records which tasks were sent and which results were
/// collected. Returns the number of messages in the results queue, and the journal's merged content. The journal is
/// locked meanwhile, and its messages are consumed together to avoid a round trip for each.
///
/// Fails with [`Kind::Queue`] if the result set does not exist.
pub(crate) fn read(
    connection: &mut Connection,
    queue: &ResultsQueue,
) -> Result<(u32, JournalState), Fault> {
    let Some(counts) = inspect_briefly(connection, &queue.name)? else {
        let text = format!(
            "there are no results `{}` (queue `{}`): they were never sent, were all collected, or have expired",
            queue.results,
            escape(queue.name.as_bytes())
        );
        return Err(Fault::new(Kind::Queue, text));
    };

    let journal_name = queue.state().name;
    // Readers take turns under a lock, because the messages that one reader holds are invisible to another.
    let lock_name = Auxiliary::ResultsLock.name(&journal_name);
    let channel = lock(connection, &lock_name)?;
    let (state, tokens) = consume_and_merge(&channel, connection, &journal_name)?;

    let needs_compaction = tokens.len() > COMPACTION_THRESHOLD;
    if needs_compaction {
        // Replace the journal's messages with one merged message. A lost ack is harmless, since merging the old
        // messages again changes nothing.
        let appended = append(connection, queue, &state);
        if appended.is_ok() {
            let _ = channel.ack_all(tokens);
        }
    }

    // Close the channel, which requeues the unacknowledged messages. Only then release the lock, by deleting its queue.
    drop(channel);
    connection.channel()?.delete_nowait(&lock_name)?;
    Ok((counts.ready, state))
}

/// Consumes the messages that are now in the journal `queue`. Returns their merged content, and the tokens that
/// acknowledge them.
fn consume_and_merge(
    channel: &Channel,
    connection: &Connection,
    queue: &str,
) -> Result<(JournalState, Vec<AckToken>), Fault> {
    // A quorum queue may not have requeued the messages of the previous reader yet.
    let ready = channel.await_no_consumers(queue)?.ready as usize;
    let options = ConsumeOptions::new(Prefetch::Unlimited);
    let mut consuming = channel.consume(connection, queue, options)?;

    let mut state = JournalState::default();
    let mut tokens = Vec::new();
    while tokens.len() < ready {
        let delivery = match consuming.wait(&never::<()>(), JOURNAL_TIMEOUT) {
            ConsumerEvent::Delivery(delivery) => delivery,
            ConsumerEvent::Cancelled => break,
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => {
                let text = "the broker did not deliver the list of results that are expected";
                return Err(Fault::new(Kind::Lost, text));
            }
        };

        // Malformed messages are ignored, and removed by the next compaction.
        if let Some(update) = JournalState::parse(&delivery.body) {
            state.merge(&update);
        }
        tokens.push(delivery.token);
    }

    // Cancel the consumer. Any journal messages beyond the `ready` that were counted are requeued for the next read.
    let _ = consuming.cancel();
    Ok((state, tokens))
}

/// Appends `update` to the journal queue of the result set, and waits for the broker's confirm. A
/// deleted journal is not an error.
pub(crate) fn append(
    connection: &mut Connection,
    queue: &ResultsQueue,
    update: &JournalState,
) -> Result<(), Fault> {
    let properties = Properties::persistent().with_content_type("application/json".to_owned());
    let state = queue.state().name;
    connection
        .publish(&state, properties, &update.to_json(), JOURNAL_TIMEOUT)
        .map(drop)
}

/// Declares the results queue, its journal queue and the `work` queue if they are missing. Then
/// waits, once for all of them, until the new queues are on disk. Returns which queues already existed.
fn declare_queues(
    connection: &mut Connection,
    queue: &ResultsQueue,
    work: Option<&WorkQueue>,
    index: Option<&IndexWriter>,
) -> Result<Found, Fault> {
    let new_work_queue = match work {
        Some(work) => create_work_queue_if_missing(connection, work)?,
        None => None,
    };
    let queue = match work {
        Some(work) => with_type_of(work, queue, connection)?,
        None => queue.clone(),
    };

    let declare = work.map_or(Declare::Yes, |work| work.declare);
    let is_results_queue_new = create_if_missing(connection, queue.clone(), declare, index)?;
    let is_journal_new = create_if_missing(connection, queue.state(), declare, index)?;
    let are_results_new = is_results_queue_new || is_journal_new;

    // A new classic queue is already on disk, but a new quorum queue may not be.
    let may_be_quorum = |known: &KnownQueue| known.queue_type != Some(QueueType::Classic);
    let work_needs_sync = new_work_queue.as_ref().is_some_and(may_be_quorum);
    let results_need_sync = are_results_new && queue.queue_type == QueueType::Quorum;
    if work_needs_sync || results_need_sync {
        thread::sleep(NEW_QUEUE_SYNC_TIME);
    }

    if are_results_new {
        Ok(Found::Nothing)
    } else if new_work_queue.is_some() {
        // Results that are older than their work queue belong to an earlier job.
        Ok(Found::Leftovers)
    } else {
        Ok(Found::Results)
    }
}

/// Returns the newly created `work` queue, or `None` if it already existed or may not be declared.
fn create_work_queue_if_missing(
    connection: &mut Connection,
    work: &WorkQueue,
) -> Result<Option<KnownQueue>, Fault> {
    if work.declare == Declare::No || inspect(connection, work.name.as_str())?.is_some() {
        return Ok(None);
    }
    let (_, created) = work.open(connection)?;
    Ok(Some(created))
}

/// Returns the results `queue` with the actual type of the `work` queue, so that results are as safe as their tasks.
fn with_type_of(
    work: &WorkQueue,
    queue: &ResultsQueue,
    connection: &mut Connection,
) -> Result<ResultsQueue, Fault> {
    let (channel, known) = work.open(connection)?;
    connection.spare = Some(channel);

    Ok(ResultsQueue {
        queue_type: known.queue_type.unwrap_or(queue.queue_type),
        ..queue.clone()
    })
}

/// Creates a results queue or its journal unless it exists. Returns whether the queue was created.
fn create_if_missing(
    connection: &mut Connection,
    queue: ResultsQueue,
    declare: Declare,
    index: Option<&IndexWriter>,
) -> Result<bool, Fault> {
    if inspect(connection, &queue.name)?.is_some() {
        return Ok(false);
    }
    if declare == Declare::No {
        let text = format!(
            "there is no queue `{}`; with --no-declare it must already exist",
            escape(queue.name.as_bytes())
        );
        return Err(Fault::new(Kind::Queue, text));
    }

    declare_queue(connection, queue, index)?;
    Ok(true)
}

/// Declares a results queue or its journal, through `index` if there is one.
fn declare_queue(
    connection: &mut Connection,
    queue: ResultsQueue,
    index: Option<&IndexWriter>,
) -> Result<(), Fault> {
    let what = match queue.queue_type {
        QueueType::Quorum => DeclareMode::Declare(queue.arguments()),
        QueueType::Classic => DeclareMode::Create(queue.arguments()),
    };
    let request = DeclareRequest {
        queue: queue.name,
        what,
    };

    let channel = connection.channel()?;
    let (declared, _) = match index {
        Some(index) => index.send_declare(&request, channel, connection.version(), drop),
        None => request.send(channel, connection.version()),
    };
    declared.map(drop)
}

/// Appends `update` to the journal queue of the result set over a new connection, after declaring any missing queues.
pub(crate) fn record(
    connector: &Connector,
    queue: &ResultsQueue,
    update: &JournalState,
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

    if found != Found::Results
        && let Some(index) = index
    {
        index.record_results(&queue.results);
    }
    Ok(found)
}

/// Returns a copy of `connector` for recording, just before exit, which tasks were sent or collected. The copy ignores
/// Ctrl+C, and retries only briefly.
pub(crate) fn for_cleanup(connector: &Connector) -> Connector {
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

/// Records on the broker which tasks this `new_task --results` call has sent, and that it will send no more.
/// `--collect` needs this record to know when it has all results.
///
/// Fails with [`Kind::NotAccepted`] if the record cannot be written, or if the results were deleted meanwhile.
pub(crate) fn close_run(
    connector: &Connector,
    queue: &ResultsQueue,
    sent: &JournalState,
) -> Result<(), Fault> {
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
