//! Appends to the indexes (the queues that list delay queues and results queues), prunes them, and
//! deletes optional queues when the broker's `max-queues` is reached.

use super::{GUESSED_DELAYS, Index, OptionalQueue, ROUND_TRIPS, TIMEOUT};
use crate::queues::auxiliary::{Auxiliary, Lifetime};
use crate::queues::name::QueueName;
use crate::queues::request::{DeclareMode, DeclareRequest, inspect, inspect_briefly, mismatch};
use crate::queues::results::ResultsName;
use crate::queues::work_queue::{Declare, WorkQueue};
use crossbeam_channel::never;
use humantime::format_duration;
use std::time::Duration;
use wq_amqp::connector::Connector;
use wq_amqp::{
    BrokerVersion, Channel, Connection, ConsumeOptions, ConsumerEvent, Declared, Prefetch,
    Properties,
};
use wq_base::refusal::is_missing;
use wq_base::{Fault, Kind, Limit, run_with_timeout};

const NOTICE_LIFETIME: Duration = Duration::from_hours(30 * 24);

/// Changes the indexes of a work queue, which are the queues that list its delay queues and results
/// queues. Each change uses a short-lived connection, so that a refusal, an alarm or a node that is
/// down cannot disturb the connection that carries tasks.
#[derive(Clone)]
pub struct IndexWriter {
    connector: Connector,
    work: WorkQueue,
}

impl IndexWriter {
    pub fn new(connector: &Connector, work: &WorkQueue) -> Self {
        let mut connector = connector.without_retries();
        connector.options.expected_queue = None;
        Self {
            connector,
            work: work.clone(),
        }
    }

    /// Adds `name` to the index that lists the results queues. Errors are ignored, because unlisted
    /// results can still be collected.
    pub fn record_results(&self, name: &ResultsName) {
        let name = name.as_str().to_owned();
        let appended = self
            .try_briefly(move |connection, work| append(connection, work, Index::Results, &name));

        if matches!(appended, Ok(Some(Lifetime::Expiring))) {
            // The index (the queue that lists results queues) was created with an expiry, so recreate it without one.
            // No overall timeout applies, because stopping halfway would lose entries. A hang is unlikely, since the
            // index's node has just responded.
            let _ = self.with_connection(|connection| remove_expiry(connection, &self.work.name));
        }
    }

    /// Stores `entry`, a notice for `worker wait` that a list was not sent completely. Errors and signals are ignored.
    /// The notice goes into the queue that lists the delay queues. It expires, so that notices cannot fill that queue
    /// and push out its real entries.
    pub fn record_notice(&self, entry: String) {
        let mut writer = self.clone();
        writer.connector.options.when_interrupted = never();
        let properties = Properties::persistent().with_expiration(NOTICE_LIFETIME.as_millis());

        let _ = writer.try_briefly(move |connection, work| {
            append_with(connection, work, Index::Delays, &entry, &properties)
        });
    }

    /// Adds `delay` to the index that lists the delay queues. Returns a warning if that fails,
    /// unless the delay is so common that its queue is found without the index.
    fn record_delay(&self, delay: Duration) -> Option<String> {
        let work = &self.work.name;
        let entry = delay.as_millis().to_string();
        let recorded = self
            .try_briefly(move |connection, work| append(connection, work, Index::Delays, &entry));

        let fault = recorded.err()?;
        if GUESSED_DELAYS.contains(&delay) {
            return None;
        }

        let index = Auxiliary::DelayIndex.name(work);
        let cause = match fault.kind {
            Kind::Interrupted => return None,
            Kind::Refused => {
                format!("recording their delay queue needs the configure permission on `{index}`")
            }
            _ => format!("their delay queue could not be recorded in `{index}`: {fault}"),
        };

        Some(format!(
            "`worker wait`, `status` and `delete` may overlook tasks that are delayed by {}: {cause}",
            format_duration(delay)
        ))
    }

    /// Removes the oldest entries from the index of results queues, up to the first entry whose
    /// queue still exists. Deletes the index if no entry remains.
    pub fn prune_results(&self) {
        let _ = self.try_briefly(prune);
    }

    /// Sends the declare `request` like [`DeclareRequest::send`], with two additions.
    ///
    /// If the reply shows that a delay queue is missing, the queue is added to the list of delay queues. This happens
    /// before the queue is created, so that no crash leaves it unlisted.
    ///
    /// If the broker's `max-queues` is reached, non-essential queues are deleted one at a time, and the request is
    /// repeated after each deletion.
    pub fn send_declare(
        &self,
        request: &DeclareRequest,
        channel: Channel,
        version: BrokerVersion,
        mut warn: impl FnMut(String),
    ) -> (Result<Declared, Fault>, Option<Channel>) {
        let (result, channel) = request.send(channel, version);
        let fault = match result {
            Ok(counts) => return (Ok(counts), channel),
            Err(fault) => fault,
        };

        if let Some(delay) = self.missing_delay(request, &fault)
            && let Some(warning) = self.record_delay(delay)
        {
            warn(warning);
        }
        (
            self.retry_at_queue_limit(request, fault, version, warn),
            channel,
        )
    }

    /// Repeats `request`, which has failed with `fault`, for as long as the broker's `max-queues` is the cause and a
    /// non-essential queue can be deleted. Returns the result of the last attempt.
    fn retry_at_queue_limit(
        &self,
        request: &DeclareRequest,
        fault: Fault,
        version: BrokerVersion,
        mut warn: impl FnMut(String),
    ) -> Result<Declared, Fault> {
        let mut result = Err(fault);
        for optional in OptionalQueue::DELETION_ORDER {
            let is_at_queue_limit = result
                .as_ref()
                .is_err_and(|fault| fault.limit() == Some(Limit::Queues));
            if !is_at_queue_limit {
                break;
            }

            if let Some(new_result) = self.send_in_place_of(optional, request, version, &mut warn) {
                result = new_result;
            }
        }
        result
    }

    /// Deletes the queue `optional`, and sends `request`. Returns the request's result, or `None` if the queue could not
    /// be deleted and the request was therefore not sent.
    fn send_in_place_of(
        &self,
        optional: OptionalQueue,
        request: &DeclareRequest,
        version: BrokerVersion,
        warn: impl FnOnce(String),
    ) -> Option<Result<Declared, Fault>> {
        // Send the request at once, on the channel that deletes the queue. After any gap, a worker could have used the
        // freed place under `max-queues` for another queue.
        self.delete_with(optional, warn, |channel, queue| {
            channel.delete_nowait(queue)?;
            let (result, _channel) = request.send(channel, version);
            Ok(result)
        })
    }

    /// If `request` is a passive declare of a delay queue and `fault` says that the queue is
    /// missing, returns its delay.
    fn missing_delay(&self, request: &DeclareRequest, fault: &Fault) -> Option<Duration> {
        let is_missing =
            request.what == DeclareMode::Passive && is_missing(fault.reply()?, &request.queue);
        if !is_missing {
            return None;
        }
        Auxiliary::delay_of(&request.queue, &self.work.name)
    }

    /// Deletes the queue `optional`, so that the broker's `max-queues` allows a more important one.
    /// Returns whether the queue was deleted.
    pub fn make_room(&self, optional: OptionalQueue, warn: impl FnOnce(String)) -> bool {
        let deleted = self.delete_with(optional, warn, |channel, queue| {
            channel.delete(queue).map(drop)
        });
        deleted.is_some()
    }

    /// Calls `delete` if the queue `optional` exists, and warns if the deletion may hide tasks or
    /// workers. Returns the value of `delete`, or `None` if the queue was not deleted.
    fn delete_with<T>(
        &self,
        optional: OptionalQueue,
        warn: impl FnOnce(String),
        delete: impl FnOnce(Channel, &str) -> Result<T, Fault>,
    ) -> Option<T> {
        let work = &self.work.name;
        let queue = optional.name(work);

        let outcome = self.with_connection(|connection| {
            // Never delete an unrelated queue that merely has the same name.
            let exists = inspect_briefly(connection, &queue)?.is_some();
            let may_delete = exists && optional.is_own(connection, work)?;
            if !may_delete {
                return Ok(None);
            }

            let warning = optional.warning(connection, work);
            let value = delete(connection.channel()?, &queue)?;
            if let Some(warning) = warning {
                warn(warning);
            }
            Ok(Some(value))
        });

        // An error can be ignored, because it only means that the queue is not deleted.
        outcome.unwrap_or(None).flatten()
    }

    /// Runs `change` on a new connection with a short timeout, because the index's node may be down.
    fn try_briefly<T: Send + 'static>(
        &self,
        change: impl FnOnce(&mut Connection, &QueueName) -> Result<T, Fault> + Send + 'static,
    ) -> Result<Option<T>, Fault> {
        let writer = self.clone();
        let timeout = TIMEOUT + self.connector.options.route.time_for(ROUND_TRIPS);
        let when_interrupted = &self.connector.options.when_interrupted;

        let changed = run_with_timeout(timeout, when_interrupted, move || {
            writer.with_connection(|connection| change(connection, &writer.work.name))
        });
        changed.unwrap_or_else(|| Err(Fault::new(Kind::Unavailable, "its node may be down")))
    }

    /// Runs `change` on a new connection. With `--no-declare`, leaves the indexes unchanged and returns `None`.
    fn with_connection<T>(
        &self,
        change: impl FnOnce(&mut Connection) -> Result<T, Fault>,
    ) -> Result<Option<T>, Fault> {
        if self.work.declare == Declare::No {
            return Ok(None);
        }

        let mut connection = self.connector.connect()?;
        let changed = change(&mut connection);
        let _ = connection.close();
        changed.map(Some)
    }
}

/// Appends `entry` to the queue of `index`, which is created if it is missing. Returns whether that
/// queue is permanent or expiring.
fn append(
    connection: &mut Connection,
    work: &QueueName,
    index: Index,
    entry: &str,
) -> Result<Lifetime, Fault> {
    append_with(connection, work, index, entry, &Properties::persistent())
}

/// Declares `index` and publishes `entry` to it. Returns [`Lifetime::Expiring`] if the index exists with an expiry, as
/// release 0.2.0 created it.
fn append_with(
    connection: &mut Connection,
    work: &QueueName,
    index: Index,
    entry: &str,
    properties: &Properties,
) -> Result<Lifetime, Fault> {
    let queue = index.object().name(work);
    let arguments = index.object().arguments(work);
    // The error to return if the index stays missing.
    let mut why_missing = Fault::new(Kind::Queue, "it was deleted");

    // Try twice, because `new_task --collect` may delete the index between the declare and the publish.
    for _ in 0..2 {
        let lifetime = match connection.channel()?.declare(&queue, &arguments) {
            Ok(_) => Lifetime::Permanent,
            // The declare was refused, but publish anyway: appending to an existing index needs no permission on it.
            Err(fault) if fault.kind == Kind::Refused => {
                why_missing = fault;
                Lifetime::Permanent
            }
            // The index differs only by its expiry.
            Err(fault) if mismatch(&fault).is_some() && index.is_own(connection, work)? => {
                Lifetime::Expiring
            }
            Err(fault) => return Err(fault),
        };

        let is_routed =
            connection.publish(&queue, properties.clone(), entry.as_bytes(), TIMEOUT)?;
        if is_routed {
            return Ok(lifetime);
        }
    }

    // The index is missing: either this user may not create it, or it was deleted both times.
    Err(why_missing)
}

/// Replaces an index of results that has an expiry, as release 0.2.0 created it, by a permanent one
/// with the same entries. The queue must be recreated because its arguments cannot be changed.
fn remove_expiry(connection: &mut Connection, work: &QueueName) -> Result<(), Fault> {
    let object = Auxiliary::ResultsIndex;
    let queue = object.name(work);

    let channel = connection.channel()?;
    let Some(mut entries) = Index::Results.consume_unacked(&channel, connection, work)? else {
        return Ok(());
    };

    // Delete the index queue so that it can be recreated. Its entries, which this channel holds unacknowledged, are
    // saved in `entries`, and the broker counts the queue as empty despite them. If another process has appended an
    // entry meanwhile, the queue is not empty and the deletion fails, so no entry is lost.
    channel.delete_empty(&queue)?;
    channel.declare(&queue, &object.arguments(work))?;

    // Put the entries back. Only the last entry is published with a confirm.
    let last = entries.pop_last();
    let mut burst = channel.burst(TIMEOUT);
    for entry in entries {
        burst.publish(&queue, Properties::persistent(), entry.as_bytes())?;
    }
    drop(burst);
    drop(channel);

    // The confirm of the last entry shows that the queue has written the other entries too.
    if let Some(last) = last {
        append(connection, work, Index::Results, &last)?;
    }
    Ok(())
}

fn prune(connection: &mut Connection, work: &QueueName) -> Result<(), Fault> {
    let queue = Auxiliary::ResultsIndex.name(work);
    if inspect(connection, &queue)?.is_none() || !Index::Results.is_own(connection, work)? {
        return Ok(());
    }

    let channel = connection.channel()?;
    let options = ConsumeOptions::new(Prefetch::from(1));
    let mut consumer = channel.consume(connection, &queue, options)?;

    while let ConsumerEvent::Delivery(entry) = consumer.wait(&never::<()>(), TIMEOUT) {
        if results_exist(connection, work, &entry.body)? {
            break;
        }

        // The entry just received is obsolete. If no other entry is left, delete the whole index queue. The deletion
        // fails, as it should, if another process has appended an entry meanwhile.
        if channel.inspect(&queue)?.ready == 0 {
            return channel.delete_empty(&queue);
        }
        channel.ack_all([entry.token])?;
    }

    Ok(())
}

/// Whether the results queue that the index `entry` names, or its state queue, still exists.
fn results_exist(
    connection: &mut Connection,
    work: &QueueName,
    entry: &[u8],
) -> Result<bool, Fault> {
    let name = String::from_utf8_lossy(entry).parse::<ResultsName>();
    let Some(queue) = name.ok().and_then(|name| name.queue(work)) else {
        return Ok(false);
    };

    Ok(inspect(connection, &queue)?.is_some()
        || inspect(connection, &Auxiliary::ResultsState.name(&queue))?.is_some())
}
