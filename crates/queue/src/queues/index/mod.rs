//! Indexes of the auxiliary queues whose names depend on options, since AMQP cannot list queues.
//!
//! An index is a classic queue with one message per entry. The process that creates a delay queue or named results
//! appends an entry, and only administrative commands read the entries. Tasks never depend on an index: a failed write
//! causes at most a warning, and the indexes are deleted to make room when `max-queues` is reached. If such a deletion
//! hides delayed tasks from `worker wait`, the process that deletes the index prints a warning.
//!
//! An index has no expiry, because it could expire before the queues that it lists. The collector of the last results
//! deletes the index of results.

mod optional;
mod writer;

pub use optional::OptionalQueue;
pub use writer::IndexWriter;

use super::auxiliary::Auxiliary;
use super::name::QueueName;
use super::request::{inspect_briefly, mismatch};
use crossbeam_channel::never;
use std::collections::BTreeSet;
use std::time::{Duration, Instant};
use wq_amqp::{Channel, Connection, ConsumeOptions, ConsumerEvent, Prefetch, QueueArguments};
use wq_base::{Fault, Kind};

/// How long a writer of an index (a queue that lists auxiliary queues) waits for its confirm, and
/// how long a reader waits for other readers to finish.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The number of round trips whose time is added to `TIMEOUT`, to allow for a distant broker.
const ROUND_TRIPS: u32 = 12;

/// The delays whose queues are always looked for, even if the index of delay queues does not list
/// them: common delays, and the delays of retries with default options.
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

/// A queue whose messages name other auxiliary queues of a work queue. It is needed because AMQP cannot list queues.
/// Delay queues and results queues are listed separately, because a full list drops its oldest entries, and the many
/// names of results could push out the delays.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Index {
    /// The index of delay queues. Each entry is a delay in milliseconds. Entries that are not
    /// numbers are notices, such as that a sender was interrupted.
    Delays,
    /// The index of results queues. Each entry is the NAME of `new_task --results NAME`.
    Results,
}

impl Index {
    fn object(self) -> Auxiliary<'static> {
        match self {
            Self::Delays => Auxiliary::DelayIndex,
            Self::Results => Auxiliary::ResultsIndex,
        }
    }

    /// Whether the existing queue with the index's name really is the index, and not an unrelated queue. The test is
    /// whether the broker accepts a declaration with the index's arguments.
    pub fn is_own(self, connection: &mut Connection, work: &QueueName) -> Result<bool, Fault> {
        let queue = self.object().name(work);

        let arguments = self.object().arguments(work);
        let Some(refusal) = declare_or_refusal(connection, &queue, &arguments)? else {
            return Ok(true);
        };

        // An index of results that differs only by `x-expires` is ours too, because release 0.2.0 set that argument.
        let expiry_mismatch = mismatch(&refusal)
            .filter(|found| self == Self::Results && found.argument == "x-expires");
        let Some(expiry_mismatch) = expiry_mismatch else {
            return Ok(false);
        };
        let Ok(expiry) = expiry_mismatch.current.parse() else {
            // With a long queue name, the broker's error text is cut off before the expiry's value, so assume a match.
            return Ok(true);
        };

        let with_expiry = arguments.with_number("x-expires", expiry);
        let refusal = declare_or_refusal(connection, &queue, &with_expiry)?;
        Ok(refusal.is_none())
    }

    /// Returns the entries of this index, or `None` if its queue does not exist. Any sender can
    /// write entries, so they are untrusted.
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

    /// Reads the entries like [`Self::read`], but without first checking that the index exists and responds.
    pub fn read_existing(
        self,
        connection: &mut Connection,
        work: &QueueName,
    ) -> Result<Option<BTreeSet<String>>, Fault> {
        // Closing the channel requeues all entries in one step, for the next reader.
        let channel = connection.channel()?;
        self.consume_unacked(&channel, connection, work)
    }

    /// Consumes all entries of this index on `channel` and returns them, or `None` if its queue is
    /// deleted meanwhile. The messages stay unacknowledged until the channel closes.
    fn consume_unacked(
        self,
        channel: &Channel,
        connection: &Connection,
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

        let options = ConsumeOptions::new(Prefetch::Unlimited);
        let mut consumer = channel.consume(connection, &queue, options)?;
        let mut entries = match consumer.wait(&never::<()>(), timeout) {
            ConsumerEvent::Delivery(first) => vec![first],
            ConsumerEvent::Ended(fault) => return Err(fault),
            ConsumerEvent::Cancelled => return Ok(None),
            ConsumerEvent::Inbox(()) | ConsumerEvent::Timeout => {
                // Nothing has arrived: either another reader is the single active consumer, or the index is empty.
                let has_other_reader = channel.inspect(&queue)?.consumers > 1;
                if has_other_reader {
                    return Err(busy());
                }
                Vec::new()
            }
        };

        // Wait until the broker has delivered all entries. Cancelling the consumer then yields those after the first.
        let deadline = Instant::now() + timeout;
        while channel.inspect(&queue)?.ready > 0 {
            if Instant::now() > deadline {
                return Err(busy());
            }
        }

        entries.extend(consumer.cancel()?);

        let texts = entries
            .into_iter()
            .filter_map(|entry| String::from_utf8(entry.body).ok());
        Ok(Some(texts.collect()))
    }
}

/// Declares `queue`. Returns the broker's refusal if the queue exists with other arguments, and `None` on success.
fn declare_or_refusal(
    connection: &mut Connection,
    queue: &str,
    arguments: &QueueArguments,
) -> Result<Option<Fault>, Fault> {
    match connection.channel()?.declare(queue, arguments) {
        Ok(_) => Ok(None),
        Err(fault) if fault.reply().is_some_and(|reply| reply.code == 406) => Ok(Some(fault)),
        Err(fault) => Err(fault),
    }
}
