//! Indexes of the auxiliary queues whose names depend on options, since AMQP cannot list queues.
//!
//! An index is a classic queue with one message per entry. Whoever creates a delay queue or named
//! results appends an entry; only administrative commands read them. Work never depends on an
//! index: a failed write costs only a warning, and the indexes are deleted when `max-queues` is reached.
//! Whoever thereby hides delayed tasks from `worker wait` warns.
//!
//! The index of results goes with what it lists: it expires as they do, and the collector of the
//! last results deletes it. Delay queues are permanent, and so is their index.

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::{DeclareMode, DeclareRequest, inspect, inspect_briefly, mismatch};
use super::results::{ResultsName, ResultsQueue};
use super::work_queue::{Declare, WorkQueue};
use crate::amqp::connector::Connector;
use crate::amqp::{
    BrokerVersion, Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, Properties,
    QueueArguments,
};
use crate::base::refusal::is_missing;
use crate::base::{Fault, Kind, Limit, run_with_timeout};
use crossbeam_channel::never;
use humantime::format_duration;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};

/// How long a writer waits for its confirm, and a reader for its turn.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The round trips that are added to that, for a distant broker.
const ROUND_TRIPS: u32 = 12;

/// The delays whose queues are found without an index: common ones, and those of default retries.
pub const GUESSED_DELAYS: [Duration; 9] = [
    Duration::from_secs(1),
    Duration::from_secs(2),
    Duration::from_secs(4),
    Duration::from_secs(5),
    Duration::from_secs(10),
    Duration::from_secs(30),
    Duration::from_secs(60),
    Duration::from_secs(300),
    Duration::from_secs(3600),
];

/// One of the two indexes of a work queue. They are separate so that the names of results, which
/// accumulate, never displace a delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Index {
    /// Each entry is a delay in milliseconds.
    Delays,
    /// Each entry is the NAME of `new_task --results NAME`.
    Results,
}

impl Index {
    /// The order in which the indexes give way. Results that are not listed still expire.
    pub const DELETION_ORDER: [Self; 2] = [Self::Results, Self::Delays];

    fn object(self) -> Auxiliary<'static> {
        match self {
            Self::Delays => Auxiliary::DelayIndex,
            Self::Results => Auxiliary::ResultsIndex,
        }
    }

    /// Whether the existing queue with the index's name is the index, and not somebody else's.
    pub fn is_own(self, connection: &mut Connection, work: &QueueName) -> Result<bool, Fault> {
        let queue = self.object().name(work);
        // The broker's refusal, if the queue has other arguments.
        let mut conflict = |arguments: &QueueArguments| match connection
            .channel()?
            .declare(&queue, arguments)
        {
            Ok(_) => Ok(None),
            Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(Some(fault)),
            Err(fault) => Err(fault),
        };
        let arguments = self.object().arguments(work);
        let Some(fault) = conflict(&arguments)? else {
            return Ok(true);
        };
        let expiry =
            mismatch(&fault).filter(|found| self == Self::Results && found.argument == "x-expires");
        match expiry.map(|found| found.current.parse()) {
            Some(Ok(expiry)) => {
                Ok(conflict(&arguments.with_number("x-expires", expiry))?.is_none())
            }
            // With a long name, the reply is truncated before the value.
            Some(Err(_)) => Ok(true),
            None => Ok(false),
        }
    }

    /// The entries, or `None` if the index does not exist. Any sender can write entries, so they
    /// are untrusted.
    pub fn read(
        self,
        connection: &mut Connection,
        work: &QueueName,
    ) -> Result<Option<BTreeSet<String>>, Fault> {
        match inspect_briefly(connection, &self.object().name(work))? {
            Some(_) => self.read_existing(connection, work),
            None => Ok(None),
        }
    }

    /// Like [`Self::read`], for an index that has just responded.
    pub fn read_existing(
        self,
        connection: &mut Connection,
        work: &QueueName,
    ) -> Result<Option<BTreeSet<String>>, Fault> {
        let queue = self.object().name(work);
        let timeout = TIMEOUT + connection.round_trip() * ROUND_TRIPS;
        let busy = || {
            Fault::new(
                Kind::NotAccepted,
                format!("queue `{queue}` is busy; try again"),
            )
        };
        // Closing this channel requeues all entries in one step, for the next reader.
        let channel = connection.channel()?;
        let options = ConsumeOptions::new(Prefetch::Unlimited);
        let mut consumer = channel.consume(connection, &queue, options)?;
        let mut entries = match consumer.wait(&never::<()>(), timeout) {
            ConsumerEvent::Delivery(first) => vec![first],
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Cancelled => return Ok(None),
            _ if channel.inspect(&queue)?.consumers > 1 => return Err(busy()),
            _ => Vec::new(),
        };
        let deadline = Instant::now() + timeout;
        while channel.inspect(&queue)?.ready > 0 {
            if Instant::now() > deadline {
                return Err(busy());
            }
        }
        entries.extend(consumer.cancel()?);
        let entries = entries
            .into_iter()
            .map(|entry| String::from_utf8(entry.body));
        Ok(Some(entries.flatten().collect()))
    }
}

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

    /// Lists new results, if the broker allows it. A new index gets their expiry.
    pub fn record_results(&self, queue: &ResultsQueue) {
        let arguments = Auxiliary::ResultsIndex.arguments(&self.work.name);
        let arguments = arguments.with_milliseconds("x-expires", queue.expires);
        // Results that are not listed still expire.
        let _ = self.record(Index::Results, arguments, queue.results.as_str().to_owned());
    }

    /// Lists a new delay queue. Returns a warning if nobody will find it.
    fn record_delay(&self, delay: Duration) -> Option<String> {
        let work = &self.work.name;
        let arguments = Auxiliary::DelayIndex.arguments(work);
        let recorded = self.record(Index::Delays, arguments, delay.as_millis().to_string());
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

    /// Appends `entry`, and creates the index with `arguments` if it is missing.
    fn record(&self, index: Index, arguments: QueueArguments, entry: String) -> Result<(), Fault> {
        self.try_briefly(move |connection, work| {
            let queue = index.object().name(work);
            let mut failure = Fault::new(Kind::Queue, "it was deleted");
            // A collector may delete the index between its declaration and the entry.
            for _ in 0..2 {
                match connection.channel()?.declare(&queue, &arguments) {
                    Ok(_) => {}
                    // Appending to an existing index needs no permission on it.
                    Err(fault) if fault.kind == Kind::Refused => failure = fault,
                    Err(fault)
                        if mismatch(&fault).is_some() && index.is_own(connection, work)? => {}
                    Err(fault) => return Err(fault),
                }
                let properties = Properties::persistent();
                if connection.publish(&queue, properties, entry.as_bytes(), TIMEOUT)? {
                    return Ok(());
                }
            }
            Err(failure)
        })
    }

    /// Removes the oldest entries whose results are gone, and with the last one the index.
    pub fn prune_results(&self) {
        let _ = self.try_briefly(|connection, work| {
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
                // While this entry is held, a new one stays ready and prevents the deletion.
                if channel.inspect(&queue)?.ready == 0 {
                    return channel.delete_empty(&queue);
                }
                channel.ack_all([entry.token])?;
            }
            Ok(())
        });
    }

    /// Sends `request` like [`DeclareRequest::put`], and maintains the indexes.
    ///
    /// A delay queue is recorded when it is found missing, before it is created, so that no crash
    /// leaves it unlisted. A request that `max-queues` refuses is repeated without the indexes.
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
        let is_refused = |fault: &Fault| fault.limit() == Some(Limit::Queues);
        for index in Index::DELETION_ORDER {
            if result.as_ref().is_err_and(is_refused) && self.make_room(index, &mut warn) {
                let _ = self.with_connection(|connection| {
                    (result, _) = request.put(connection.channel()?, version);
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

    /// Deletes `index` to make room for a queue that the work needs. Returns whether it existed.
    pub fn make_room(&self, index: Index, warn: impl FnOnce(String)) -> bool {
        let work = &self.work.name;
        let queue = index.object().name(work);
        let mut has_deleted = false;
        let _ = self.with_connection(|connection| {
            if inspect_briefly(connection, &queue)?.is_none() || !index.is_own(connection, work)? {
                return Ok(());
            }
            let hides_tasks = index == Index::Delays && may_list_unusual_delays(connection, work);
            connection.channel()?.delete(&queue)?;
            has_deleted = true;
            if hides_tasks {
                warn(format!(
                    "`worker wait`, `status` and `delete` may overlook delayed tasks: `{queue}` was \
                     deleted to make room; raise the broker's `max-queues`"
                ));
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

/// Whether the index of delays has an entry that nobody would guess, or cannot be read.
fn may_list_unusual_delays(connection: &mut Connection, work: &QueueName) -> bool {
    let Ok(entries) = Index::Delays.read(connection, work) else {
        return true;
    };
    let mut delays = entries.iter().flatten().flat_map(|entry| entry.parse());
    delays.any(|ms| !GUESSED_DELAYS.contains(&Duration::from_millis(ms)))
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
