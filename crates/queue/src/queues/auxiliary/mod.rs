//! The catalogue of the queues, streams and exchanges that belong to a work queue.
//!
//! Names and arguments are stored data: a queue cannot be redeclared with other arguments, so they
//! can never change.

use super::queue_type::QueueType;
use std::time::Duration;
use wq_amqp::QueueArguments;

/// The number of messages (tokens) in the queue [`Auxiliary::Rate`], which is the lock with which workers share
/// `--rate`. A worker has the lock once it receives a token. There are several tokens so that the next worker need not
/// wait until the previous worker has requeued its token.
pub const RATE_TOKENS: u32 = 3;

/// The maximum number of messages in a queue that lists the names of delay queues or results queues. When such a queue
/// is full, the broker drops its oldest messages. `MAX_INDEX_BYTES` likewise limits their total size.
const MAX_INDEX_ENTRIES: i64 = 10_000;
const MAX_INDEX_BYTES: i64 = 1 << 20;

/// A queue, stream or exchange that belongs to a work queue. Its name is the name of its parent
/// plus a suffix. The parent is the work queue, unless the variant's comment names another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Auxiliary<'a> {
    /// The queue that holds tasks for this delay, then returns them to the work queue. Each delay
    /// has its own queue, because only the message at the head of a queue expires.
    ///
    /// A delay queue is always a quorum queue (RabbitMQ 3.10 or later), the only type that
    /// dead-letters at least once. A classic queue drops a task before the work queue has it on
    /// disk: of 200 tasks on a killed broker, the 2 to 4 moved in the last 0.4 s were lost.
    ///
    /// A delay queue has no `x-expires`. Redeclaring a quorum queue does not restart that timer, so
    /// the queue would expire with tasks in it (measured: 22 of 32 lost).
    Delay(Duration),
    /// The default dead-letter queue.
    DeadLetters,
    /// The queue that stores the tasks' results under this name.
    Results(&'a str),
    /// The queue that records how many results are expected and which were collected. Its name
    /// extends that of [`Self::Results`].
    ResultsState,
    /// A queue that serves as the lock for reading [`Self::ResultsState`], whose name it extends.
    ResultsLock,
    /// The stream that stores the work queue's cancellations and pauses.
    Stream,
    /// The exchange that carries pause requests to [`Self::Stream`], the stream of cancellations and pauses. The
    /// exchange's type also serves as a flag, from which workers learn whether that stream exists.
    StreamExchange,
    /// A queue that serves as a lock, so that one command at a time replaces [`Self::StreamExchange`].
    StreamLock,
    /// The stream that stores the records of `--history`.
    History,
    /// The fanout exchange that carries requests to all workers.
    ///
    /// The exchange must not be auto-delete. If RabbitMQ 4.3.6 deletes an exchange while a queue is being bound to it,
    /// later declarations close the connection with `INTERNAL_ERROR`. In a test with three parallel series of
    /// short-lived workers, over 100 of 150 workers got that error.
    ControlExchange,
    /// The queue in which one worker receives requests. The number is random, and makes the queue's name unique.
    Requests(u64),
    /// An empty queue that exists only to count workers: each worker that listens for requests consumes from it, even
    /// while paused or draining. The sender of a request reads the consumer count to know how many replies to expect.
    Roster,
    /// An empty queue with one consumer per paused worker.
    Paused,
    /// An empty queue that counts the paused or draining workers that lack permission for the `Roster` queue. Each such
    /// worker consumes from this queue, so that clients see the worker in the queue's consumer count. The name is that
    /// of a 0 ms delay queue, because every worker with a command may use delay queues.
    Unlisted,
    /// The queue that serves as the lock for `--rate`. The queue's single active consumer holds the lock.
    Rate,
    /// The queue whose messages list the work queue's delay queues.
    DelayIndex,
    /// The queue whose messages list the names of stored results (`--results NAME`). Release 0.2.0 created this queue
    /// with an expiry time. If `new_task` finds such a queue, it replaces it with a permanent queue.
    ResultsIndex,
    /// An exchange that is declared and deleted to flush the declaration of a new queue to disk. Its
    /// parent is the new queue.
    SyncExchange,
}

/// The kind of broker object: a queue, a stream or an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectType {
    /// A queue that has the given type, whatever the type of the work queue.
    Queue(QueueType),
    /// A queue that has the same type as the work queue.
    LikeWorkQueue,
    Stream,
    Exchange,
}

/// How an auxiliary queue or exchange is removed from the broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lifetime {
    /// Only `worker delete` removes the object.
    Permanent,
    /// The broker removes the queue once it has been unused for some time. `worker delete` also removes it.
    Expiring,
    /// The broker removes the queue when its last consumer leaves.
    AutoDelete,
    /// The process that declared the object removes it, or the broker does when that process disconnects.
    Temporary,
}

/// One of the three permissions of a RabbitMQ user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    Configure,
    Write,
    Read,
}

impl Auxiliary<'_> {
    /// The auxiliary queues and exchanges of which a work queue has at most one each, in the order in which they are
    /// deleted. The queues that list other queues come last, so that an interrupted deletion can still find the rest.
    pub const SINGLETONS: [Self; 12] = [
        Self::StreamExchange,
        Self::ControlExchange,
        Self::DeadLetters,
        Self::Stream,
        Self::StreamLock,
        Self::History,
        Self::Roster,
        Self::Paused,
        Self::Unlisted,
        Self::Rate,
        Self::DelayIndex,
        Self::ResultsIndex,
    ];

    /// Returns the object's name, which may exceed the 255 bytes that AMQP allows.
    pub fn name(self, parent: impl AsRef<str>) -> String {
        let parent = parent.as_ref();
        match self {
            Self::Delay(delay) => format!("{parent}.delay.{}", delay.as_millis()),
            Self::DeadLetters => format!("{parent}.dead"),
            Self::Results(name) => format!("{parent}.results.{name}"),
            Self::ResultsState => format!("{parent}.state"),
            Self::ResultsLock => format!("{parent}.lock"),
            Self::Stream | Self::StreamExchange => format!("{parent}.cancelled"),
            Self::StreamLock => format!("{parent}.cancelled.sync"),
            Self::History => format!("{parent}.history"),
            Self::ControlExchange => format!("{parent}.control"),
            Self::Requests(number) => format!("{parent}.control.{number:016x}"),
            Self::Roster => format!("{parent}.control.workers"),
            Self::Paused => format!("{parent}.paused"),
            Self::Unlisted => Self::Delay(Duration::ZERO).name(parent),
            Self::Rate => format!("{parent}.rate"),
            Self::DelayIndex => format!("{parent}.index.delays"),
            Self::ResultsIndex => format!("{parent}.index.results"),
            Self::SyncExchange => format!("{parent}.sync"),
        }
    }

    /// Returns the names of the work queues of which `name` could be an auxiliary object.
    pub fn possible_owners(name: &str) -> impl Iterator<Item = &str> {
        let is_suffix = |suffix: &str| {
            let word = |suffix: &str| suffix.split('.').nth(1).map(str::to_owned);
            let mut objects = Self::SINGLETONS.into_iter().chain([Self::Results("")]);
            objects.any(|object| word(&object.name("")) == word(suffix))
        };

        let splits = name.match_indices('.').map(|(at, _)| name.split_at(at));
        splits
            .filter(move |(_, suffix)| is_suffix(suffix))
            .map(|(owner, _)| owner)
    }

    /// Returns the delay of `queue`, if that is the name of a delay queue of `work`.
    pub fn delay_of(queue: &str, work: impl AsRef<str>) -> Option<Duration> {
        let (_, milliseconds) = queue.rsplit_once('.')?;
        let delay = Duration::from_millis(milliseconds.parse().ok()?);
        if Self::Delay(delay).name(work) != queue {
            return None;
        }
        Some(delay)
    }

    pub fn object_type(self) -> ObjectType {
        match self {
            Self::Delay(_) => ObjectType::Queue(QueueType::Quorum),
            Self::DeadLetters | Self::Results(_) | Self::ResultsState => ObjectType::LikeWorkQueue,
            Self::Stream | Self::History => ObjectType::Stream,
            Self::StreamExchange | Self::ControlExchange | Self::SyncExchange => {
                ObjectType::Exchange
            }
            Self::ResultsLock
            | Self::StreamLock
            | Self::Requests(_)
            | Self::Roster
            | Self::Paused
            | Self::Unlisted
            | Self::Rate
            | Self::DelayIndex
            | Self::ResultsIndex => ObjectType::Queue(QueueType::Classic),
        }
    }

    /// Returns the object's arguments that do not depend on options. For a queue of type
    /// [`ObjectType::LikeWorkQueue`], the result is empty.
    pub fn arguments(self, work: impl AsRef<str>) -> QueueArguments {
        let empty = QueueArguments::default();
        let classic = QueueType::Classic.arguments();
        match self {
            Self::Delay(delay) => empty
                .with_text("x-queue-type", "quorum")
                .with_milliseconds("x-message-ttl", delay)
                .with_text("x-dead-letter-exchange", "")
                .with_text("x-dead-letter-routing-key", work.as_ref())
                // A task leaves the delay queue only after the work queue has confirmed it.
                // RabbitMQ requires `reject-publish` for this strategy.
                .with_text("x-dead-letter-strategy", "at-least-once")
                .with_text("x-overflow", "reject-publish"),
            Self::Stream => empty
                .with_text("x-queue-type", "stream")
                .with_text("x-max-age", "90D")
                .with_number("x-stream-max-segment-size-bytes", 1_000_000),
            // The segments are small compared with the size limit, because a stream drops only whole segments.
            Self::History => empty
                .with_text("x-queue-type", "stream")
                .with_number("x-max-length-bytes", 64_000_000)
                .with_number("x-stream-max-segment-size-bytes", 2_000_000),
            // The limits keep requests from piling up for a worker that is frozen.
            Self::Requests(_) => classic
                .with_number("x-max-length", 100)
                .with_milliseconds("x-message-ttl", Duration::from_secs(10)),
            Self::Roster | Self::Paused | Self::Unlisted => {
                classic.with_milliseconds("x-expires", Duration::from_secs(60))
            }
            Self::Rate => classic
                .with_flag("x-single-active-consumer")
                .with_number("x-max-length", RATE_TOKENS.into()),
            // A single active consumer makes readers take turns, so that each receives all entries.
            Self::DelayIndex | Self::ResultsIndex => classic
                .with_flag("x-single-active-consumer")
                .with_number("x-max-length", MAX_INDEX_ENTRIES)
                .with_number("x-max-length-bytes", MAX_INDEX_BYTES),
            Self::DeadLetters
            | Self::Results(_)
            | Self::ResultsState
            | Self::ResultsLock
            | Self::StreamExchange
            | Self::StreamLock
            | Self::ControlExchange
            | Self::SyncExchange => empty,
        }
    }

    pub fn lifetime(self) -> Lifetime {
        match self {
            Self::Delay(_)
            | Self::DeadLetters
            | Self::Stream
            | Self::History
            | Self::StreamExchange
            | Self::ControlExchange
            | Self::Rate
            | Self::DelayIndex
            | Self::ResultsIndex => Lifetime::Permanent,
            Self::Results(_) | Self::ResultsState | Self::Paused => Lifetime::Expiring,
            Self::Roster | Self::Unlisted => Lifetime::AutoDelete,
            Self::ResultsLock | Self::StreamLock | Self::Requests(_) | Self::SyncExchange => {
                Lifetime::Temporary
            }
        }
    }

    /// Returns the permissions that a user needs on this object to create and use it. Publishing to a
    /// queue goes through the default exchange, and needs no permission on the queue.
    pub fn permissions(self) -> &'static [Permission] {
        use Permission::{Configure, Read, Write};
        match self {
            Self::ResultsLock | Self::StreamLock | Self::SyncExchange => &[Configure],
            // These objects are part of a binding, which needs `write` on the queue and `read` on the exchange.
            Self::Stream | Self::StreamExchange | Self::ControlExchange | Self::Requests(_) => {
                &[Configure, Write, Read]
            }
            Self::Delay(_)
            | Self::DeadLetters
            | Self::Results(_)
            | Self::ResultsState
            | Self::History
            | Self::Roster
            | Self::Paused
            | Self::Unlisted
            | Self::Rate
            | Self::DelayIndex
            | Self::ResultsIndex => &[Configure, Read],
        }
    }
}

#[cfg(test)]
mod tests;
