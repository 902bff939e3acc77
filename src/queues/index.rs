//! Indexes of the auxiliary queues whose names depend on options, since AMQP cannot list queues.
//!
//! An index is a classic queue with one message per entry. Whoever creates a delay queue or named
//! results appends an entry; only administrative commands read them. Work never depends on an
//! index: a failed write costs only a warning, and the indexes are deleted when `max-queues` is reached.
//! Whoever thereby hides delayed tasks from `worker wait` warns.
//!
//! Delay queues are permanent, and so is their index. An index of results goes with what it lists:
//! the collector of the last results deletes it, and otherwise it expires as they do. A queue's
//! expiry cannot be raised, and release a530c8f writes only to an index without one. So a second,
//! permanent index takes the names from such senders, and those that would outlive the first.

mod optional;
mod writer;

pub use optional::OptionalQueue;
pub use writer::IndexWriter;

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::{inspect_briefly, mismatch};
use crate::amqp::{Connection, ConsumeOptions, ConsumerEvent, Prefetch, QueueArguments};
use crate::base::{Fault, Kind};
use crossbeam_channel::never;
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

/// An index of a work queue. The names of results, which accumulate, are kept apart so that they
/// never displace a delay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Index {
    /// Each entry is a delay in milliseconds.
    Delays,
    /// Each entry is the NAME of `new_task --results NAME`.
    ExpiringResults,
    /// Has the same kind of entries.
    Results,
}

impl Index {
    /// The indexes that list results.
    pub const OF_RESULTS: [Self; 2] = [Self::ExpiringResults, Self::Results];

    fn object(self) -> Auxiliary<'static> {
        match self {
            Self::Delays => Auxiliary::DelayIndex,
            Self::ExpiringResults => Auxiliary::ExpiringResultsIndex,
            Self::Results => Auxiliary::ResultsIndex,
        }
    }

    /// Whether the existing queue with the index's name is the index, and not somebody else's.
    pub fn is_own(self, connection: &mut Connection, work: &QueueName) -> Result<bool, Fault> {
        Ok(self.expiry(connection, work)?.is_some())
    }

    /// How long the existing index is sure to last unused, or `None` if the queue is somebody else's.
    fn expiry(
        self,
        connection: &mut Connection,
        work: &QueueName,
    ) -> Result<Option<Duration>, Fault> {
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
            return Ok(Some(Duration::MAX));
        };
        let expiry =
            mismatch(&fault).filter(|found| self != Self::Delays && found.argument == "x-expires");
        match expiry.map(|found| found.current.parse()) {
            Some(Ok(expiry)) => {
                let is_own = conflict(&arguments.with_number("x-expires", expiry))?.is_none();
                Ok(is_own.then_some(Duration::from_millis(expiry.unsigned_abs())))
            }
            // With a long name, the reply is truncated before the value.
            Some(Err(_)) => Ok(Some(Duration::ZERO)),
            None => Ok(None),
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
