//! Declare requests to the broker.
//!
//! The procedures that declare queues do no I/O. They send each request through a [`Requester`]. If no
//! reply is available yet, the requester returns [`Stop::Unanswered`], and the caller reruns the
//! procedure once the reply has arrived.

use super::durability::{make_durable, may_lose_new_queue};
use crate::task::SHORT_STRING_MAX;
use wq_amqp::{BrokerVersion, Channel, Connection, Declared, QueueArguments};
use wq_base::refusal::{Mismatch, is_missing};
use wq_base::{Fault, Kind, escape};

/// A request to declare one queue. If the broker refuses it, the broker also closes the channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeclareRequest {
    pub queue: String,
    pub what: DeclareMode,
}

/// The kinds of declaration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclareMode {
    /// A passive declare, which checks that the queue exists.
    Passive,
    /// A declare with these arguments.
    Declare(QueueArguments),
    /// A declare of a missing queue, which completes only when the queue is on disk.
    Create(QueueArguments),
}

/// Why a function that declares a queue through a `Requester` did not complete.
#[derive(Clone, Debug)]
pub enum Stop {
    /// The queue cannot be used, for the reason in the fault.
    Refused(Fault),
    /// The reply to this request is not available yet. The caller sends the request, then runs the
    /// declaring function again.
    Unanswered(DeclareRequest),
}

/// A callback that performs one declare request: it sends the request to the broker, or looks up an earlier reply.
pub type Requester<'a> = dyn FnMut(DeclareRequest) -> Result<(), Stop> + 'a;

/// How thoroughly a queue is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Thoroughness {
    /// Check only that the queue exists. A later declare with arguments may still be refused.
    Quick,
    /// Check that the queue can be declared, and find out its type.
    Thorough,
}

impl From<Stop> for Fault {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Refused(fault) => fault,
            Stop::Unanswered(DeclareRequest { queue, .. }) => {
                let text = format!("the broker did not reply to a request for queue `{queue}`");
                Self::new(Kind::Lost, text)
            }
        }
    }
}

impl DeclareRequest {
    pub(super) fn new(queue: &str, what: DeclareMode) -> Self {
        let queue = queue.to_owned();
        Self { queue, what }
    }

    /// Sends this declare request. Returns the queue's message and consumer counts, and the channel unless
    /// the broker closed it. The counts may falsely be zero, as for a quorum queue without a leader.
    pub fn send(
        &self,
        channel: Channel,
        version: BrokerVersion,
    ) -> (Result<Declared, Fault>, Option<Channel>) {
        let requested = match &self.what {
            DeclareMode::Passive => channel.inspect(&self.queue),
            DeclareMode::Declare(arguments) | DeclareMode::Create(arguments) => {
                channel.declare(&self.queue, arguments)
            }
        };

        match (requested, &self.what) {
            (Err(fault), _) => (Err(fault), None),
            (Ok(counts), DeclareMode::Create(_)) if may_lose_new_queue(version) => {
                match make_durable(channel, &self.queue) {
                    Ok(channel) => (Ok(counts), channel),
                    Err(fault) => (Err(fault), None),
                }
            }
            (Ok(counts), _) => (Ok(counts), Some(channel)),
        }
    }
}

/// Sends a declare request for `queue`. Returns the broker's refusal, or `None` if the request succeeded.
pub(super) fn try_declare(
    request: &mut Requester<'_>,
    queue: &str,
    what: DeclareMode,
) -> Result<Option<Fault>, Stop> {
    match request(DeclareRequest::new(queue, what)) {
        Ok(()) => Ok(None),
        Err(Stop::Refused(fault)) => Ok(Some(fault)),
        Err(stop) => Err(stop),
    }
}

/// Whether the queue is missing.
pub(super) fn is_new(request: &mut Requester<'_>, queue: &str) -> Result<bool, Stop> {
    match try_declare(request, queue, DeclareMode::Passive)? {
        None => Ok(false),
        Some(fault) if reports_missing(&fault, queue) => Ok(true),
        Some(fault) => Err(Stop::Refused(fault)),
    }
}

fn reports_missing(fault: &Fault, queue: &str) -> bool {
    fault.reply().is_some_and(|reply| is_missing(reply, queue))
}

/// Returns the message and consumer counts of a queue by a passive declare, or `None` if it does
/// not exist. The counts may falsely be zero, as for a quorum queue without a leader.
pub fn inspect(connection: &mut Connection, queue: &str) -> Result<Option<Declared>, Fault> {
    if_exists(connection, queue, Channel::inspect)
}

/// Returns the counts of a queue, or `None` if it does not exist. Takes less than two seconds.
///
/// # Errors
/// Fails with [`Kind::Unavailable`] if the queue does not respond, or if its counts may be false.
pub fn inspect_briefly(connection: &Connection, queue: &str) -> Result<Option<Declared>, Fault> {
    let name = queue.to_owned();
    let counted = connection.request_briefly(queue, move |shared| {
        if_exists(shared, &name, Channel::count)
    });

    match counted {
        // This 404 does not mean a missing queue: RabbitMQ 3.10 also sends it for a classic queue whose node is down.
        Some(Err(mut fault)) if fault.reply().is_some_and(|reply| reply.code == 404) => {
            fault.kind = Kind::Unavailable;
            Err(fault)
        }
        Some(result) => result,
        None => {
            let queue = escape(queue.as_bytes());
            let text = format!("queue `{queue}` does not respond; its node may be down");
            Err(Fault::new(Kind::Unavailable, text))
        }
    }
}

/// Calls [`inspect_briefly`] for each of the `queues`. The requests may reach the broker in any order.
pub fn inspect_all(
    connection: &Connection,
    queues: impl IntoIterator<Item = impl AsRef<str> + Send>,
) -> Vec<Result<Option<Declared>, Fault>> {
    connection.batch(queues, |shared, queue| {
        inspect_briefly(shared, queue.as_ref())
    })
}

fn if_exists(
    connection: &mut Connection,
    queue: &str,
    declare: fn(&Channel, &str) -> Result<Declared, Fault>,
) -> Result<Option<Declared>, Fault> {
    if queue.len() > SHORT_STRING_MAX {
        return Ok(None);
    }

    match declare(&connection.channel()?, queue) {
        Ok(declared) => Ok(Some(declared)),
        Err(fault) if reports_missing(&fault, queue) => Ok(None),
        Err(fault) => Err(fault),
    }
}

/// If `fault` says that the queue already exists with different arguments, returns the argument that differs.
pub(super) fn mismatch(fault: &Fault) -> Option<Mismatch> {
    Mismatch::parse(&fault.reply()?.text)
}
