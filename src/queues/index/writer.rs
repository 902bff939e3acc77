//! Appends to the indexes, prunes them, and deletes optional queues to make room.

use super::{GUESSED_DELAYS, Index, OptionalQueue, ROUND_TRIPS, TIMEOUT};
use crate::amqp::connector::Connector;
use crate::amqp::{
    BrokerVersion, Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, Properties,
};
use crate::base::refusal::is_missing;
use crate::base::{Fault, Kind, Limit, run_with_timeout};
use crate::queues::auxiliary::Auxiliary;
use crate::queues::name::QueueName;
use crate::queues::request::{DeclareMode, DeclareRequest, inspect, inspect_briefly, mismatch};
use crate::queues::results::{ResultsName, ResultsQueue};
use crate::queues::work_queue::{Declare, WorkQueue};
use crossbeam_channel::never;
use humantime::format_duration;
use std::time::Duration;

/// Changes the indexes of a work queue. Each change uses a short-lived connection, so that a
/// refusal, an alarm or a node that is down cannot disturb the connection that carries tasks.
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

    /// Lists new results in an index that outlasts them, if the broker allows it.
    pub fn record_results(&self, queue: &ResultsQueue) {
        let (name, expires) = (queue.results.as_str().to_owned(), queue.expires);
        // Results that are not listed still expire.
        let _ = self.try_briefly(move |connection, work| {
            append(
                connection,
                work,
                Index::ExpiringResults,
                Some(expires),
                &name,
            )
            .or_else(|_| append(connection, work, Index::Results, None, &name))
        });
    }

    /// Lists a new delay queue. Returns a warning if nobody will find it.
    fn record_delay(&self, delay: Duration) -> Option<String> {
        let work = &self.work.name;
        let entry = delay.as_millis().to_string();
        let recorded = self.try_briefly(move |connection, work| {
            append(connection, work, Index::Delays, None, &entry)
        });
        let fault = recorded
            .err()
            .filter(|_| !GUESSED_DELAYS.contains(&delay))?;
        let index = Auxiliary::DelayIndex.name(work);
        let cause = match fault.kind {
            Kind::Interrupted => return None,
            Kind::Refused => format!("listing them needs the configure permission on `{index}`"),
            _ => format!("they could not be listed in `{index}`: {fault}"),
        };
        Some(format!(
            "`worker wait`, `status` and `delete` may overlook tasks that are delayed by {}: {cause}",
            format_duration(delay)
        ))
    }

    /// Removes the oldest entries whose results are gone, and with the last one their index.
    pub fn prune_results(&self) {
        let _ = self.try_briefly(|connection, work| {
            for index in Index::OF_RESULTS {
                // The user may have permission for only one of them.
                let _ = prune(connection, work, index);
            }
            Ok(())
        });
    }

    /// Sends `request` like [`DeclareRequest::put`], and maintains the indexes.
    ///
    /// A delay queue is recorded when it is found missing, before it is created, so that no crash
    /// leaves it unlisted. A request that `max-queues` refuses is repeated without the optional queues.
    pub fn put(
        &self,
        request: &DeclareRequest,
        channel: Channel,
        version: BrokerVersion,
        mut warn: impl FnMut(String),
    ) -> (Result<(), Fault>, Option<Channel>) {
        let (mut result, channel) = request.put(channel, version);
        let fault = result.as_ref().err();
        let new_delay = fault.and_then(|fault| self.missing_delay(request, fault));
        if let Some(warning) = new_delay.and_then(|delay| self.record_delay(delay)) {
            warn(warning);
        }
        for optional in OptionalQueue::DELETION_ORDER {
            if result
                .as_ref()
                .is_err_and(|fault| fault.limit() == Some(Limit::Queues))
            {
                // The request follows the deletion directly, or a worker could take the place again.
                self.delete_with(optional, &mut warn, |channel, queue| {
                    channel.delete_nowait(queue)?;
                    (result, _) = request.put(channel, version);
                    Ok(())
                });
            }
        }
        (result, channel)
    }

    /// The delay in the queue's name, if `request` has found a delay queue missing.
    fn missing_delay(&self, request: &DeclareRequest, fault: &Fault) -> Option<Duration> {
        let is_missing =
            request.what == DeclareMode::Passive && is_missing(fault.reply()?, &request.queue);
        Auxiliary::delay_of(&request.queue, &self.work.name).filter(|_| is_missing)
    }

    /// Deletes `optional` to make room for a queue that the work needs. Returns whether it existed.
    pub fn make_room(&self, optional: OptionalQueue, warn: impl FnOnce(String)) -> bool {
        self.delete_with(optional, warn, |channel, queue| {
            channel.delete(queue).map(drop)
        })
    }

    /// Calls `delete` if `optional` exists, and warns about what that hides. Returns whether it succeeded.
    fn delete_with(
        &self,
        optional: OptionalQueue,
        warn: impl FnOnce(String),
        delete: impl FnOnce(Channel, &str) -> Result<(), Fault>,
    ) -> bool {
        let work = &self.work.name;
        let queue = optional.name(work);
        let mut has_deleted = false;
        let _ = self.with_connection(|connection| {
            if inspect_briefly(connection, &queue)?.is_none()
                || !optional.is_own(connection, work)?
            {
                return Ok(());
            }
            let warning = optional.warning(connection, work);
            delete(connection.channel()?, &queue)?;
            has_deleted = true;
            if let Some(warning) = warning {
                warn(warning);
            }
            Ok(())
        });
        has_deleted
    }

    /// Waits only briefly for `change`, as the index's node may be down.
    fn try_briefly(
        &self,
        change: impl FnOnce(&mut Connection, &QueueName) -> Result<(), Fault> + Send + 'static,
    ) -> Result<(), Fault> {
        let writer = self.clone();
        let timeout = TIMEOUT + self.connector.options.route.time_for(ROUND_TRIPS);
        let when_interrupted = &self.connector.options.when_interrupted;
        let changed = run_with_timeout(timeout, when_interrupted, move || {
            writer.with_connection(|connection| change(connection, &writer.work.name))
        });
        changed.unwrap_or_else(|| Err(Fault::new(Kind::Unavailable, "its node may be down")))
    }

    fn with_connection(
        &self,
        change: impl FnOnce(&mut Connection) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        if self.work.declare == Declare::No {
            return Ok(());
        }
        let mut connection = self.connector.connect()?;
        let changed = change(&mut connection);
        let _ = connection.close();
        changed
    }
}

/// Appends `entry`, and creates the index if it is missing. With `expires`, a new index gets that
/// expiry, and one with a shorter expiry is not used.
fn append(
    connection: &mut Connection,
    work: &QueueName,
    index: Index,
    expires: Option<Duration>,
    entry: &str,
) -> Result<(), Fault> {
    let queue = index.object().name(work);
    let mut arguments = index.object().arguments(work);
    if let Some(expires) = expires {
        arguments = arguments.with_milliseconds("x-expires", expires);
    }
    let is_enough = |expiry| expiry >= expires.unwrap_or_default();
    let mut failure = Fault::new(Kind::Queue, "it was deleted");
    // A collector may delete the index between its declaration and the entry.
    for _ in 0..2 {
        match connection.channel()?.declare(&queue, &arguments) {
            Ok(_) => {}
            // Appending to an existing index needs no permission on it.
            Err(fault) if fault.kind == Kind::Refused => failure = fault,
            Err(fault)
                if mismatch(&fault).is_some()
                    && index.expiry(connection, work)?.is_some_and(is_enough) => {}
            Err(fault) => return Err(fault),
        }
        if connection.publish(&queue, Properties::persistent(), entry.as_bytes(), TIMEOUT)? {
            return Ok(());
        }
    }
    Err(failure)
}

fn prune(connection: &mut Connection, work: &QueueName, index: Index) -> Result<(), Fault> {
    let queue = index.object().name(work);
    if inspect(connection, &queue)?.is_none() || !index.is_own(connection, work)? {
        return Ok(());
    }
    let channel = connection.channel()?;
    let options = ConsumeOptions::new(Prefetch::from(1));
    let mut consumer = channel.consume(connection, &queue, options)?;
    while let ConsumerEvent::Delivery(entry) = consumer.wait(&never::<()>(), TIMEOUT) {
        if results_exist(connection, work, &entry.body)? {
            break;
        }
        // While this entry is held, a new one stays ready and prevents the deletion.
        if channel.inspect(&queue)?.ready == 0 {
            return channel.delete_empty(&queue);
        }
        channel.ack_all([entry.token])?;
    }
    Ok(())
}

/// Whether a queue of the results that `entry` names still exists.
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
