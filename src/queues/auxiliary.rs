//! The catalogue of the queues, streams and exchanges that belong to a work queue.
//!
//! Names and arguments are stored data: a queue cannot be redeclared with other arguments, so they
//! can never change.

use super::queue_type::QueueType;
use crate::amqp::QueueArguments;
use std::time::Duration;

/// The number of tokens in [`Auxiliary::Rate`]. With spare tokens, the next holder of the lock need not
/// wait until the previous holder has requeued its token.
pub const RATE_TOKENS: u32 = 3;

/// The maximum number of entries in an index; the next constant limits its bytes. A full index drops
/// its oldest entries.
const MAX_INDEX_ENTRIES: i64 = 10_000;
const MAX_INDEX_BYTES: i64 = 1 << 20;

/// A broker object whose name is that of its parent with a suffix. The parent is the work queue,
/// unless the variant names another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Auxiliary<'a> {
    /// Returns tasks to the work queue after this delay. Each delay has its own queue, because only
    /// the message at the head of a queue expires.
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
    /// The results with this name.
    Results(&'a str),
    /// Records how many results are expected and which were collected. Its parent is
    /// [`Self::Results`].
    ResultsState,
    /// The lock for reading its parent, [`Self::ResultsState`].
    ResultsLock,
    /// Stores cancellations and pauses.
    Stream,
    /// Carries pauses to [`Self::Stream`]. The type of the exchange shows whether the stream exists.
    StreamExchange,
    /// The lock for replacing [`Self::StreamExchange`].
    StreamLock,
    /// Stores the records of `--history`.
    History,
    /// The fanout exchange that carries requests to all workers.
    ///
    /// The exchange must not be auto-delete. If RabbitMQ 4.3.6 deletes an exchange while a queue is
    /// being bound to it, later declarations close the connection with `INTERNAL_ERROR`. With three
    /// series of short-lived workers, that hit over 100 of 150.
    ControlExchange,
    /// The queue in which one worker receives requests. The number is random, and makes the queue's name unique.
    Requests(u64),
    /// An empty queue with one consumer per worker that listens for requests. Its consumer count is
    /// the number of replies to expect, including those of paused and draining workers.
    Roster,
    /// An empty queue with one consumer per paused worker.
    Paused,
    /// An empty queue with one consumer per worker that no other count includes. Such a worker is not permitted to join
    /// the roster, and is either paused or holds tasks without consuming. The queue has the name of a delay queue that
    /// no task uses, because every worker with a command has permission for delay queues.
    Unlisted,
    /// The lock of `--rate`, which its single active consumer holds.
    Rate,
    /// Lists the delay queues.
    DelayIndex,
    /// Lists the named results. An index that release 0.2.0 created has an expiry, until a sender replaces the index.
    ResultsIndex,
    /// An exchange that is declared and deleted to flush the declaration of a new queue to disk. Its
    /// parent is the new queue.
    SyncExchange,
}

/// What kind of object the broker holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectType {
    /// A queue that always has this type.
    Queue(QueueType),
    /// A queue whose type follows the work queue's.
    LikeWorkQueue,
    Stream,
    Exchange,
}

/// What removes an object.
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
    /// The objects that every work queue has at most once, in the order of deletion. The indexes
    /// come last, so that an interrupted deletion can be repeated.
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
        splits.filter_map(move |(owner, suffix)| is_suffix(suffix).then_some(owner))
    }

    /// Returns the delay of `queue`, if that is the name of a delay queue of `work`.
    pub fn delay_of(queue: &str, work: impl AsRef<str>) -> Option<Duration> {
        let (_, milliseconds) = queue.rsplit_once('.')?;
        let delay = Duration::from_millis(milliseconds.parse().ok()?);
        (Self::Delay(delay).name(work) == queue).then_some(delay)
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
        let none = QueueArguments::default();
        let classic = QueueType::Classic.arguments();
        match self {
            Self::Delay(delay) => none
                .with_text("x-queue-type", "quorum")
                .with_milliseconds("x-message-ttl", delay)
                .with_text("x-dead-letter-exchange", "")
                .with_text("x-dead-letter-routing-key", work.as_ref())
                // A task leaves the delay queue only after the work queue has confirmed it.
                // RabbitMQ requires `reject-publish` for this strategy.
                .with_text("x-dead-letter-strategy", "at-least-once")
                .with_text("x-overflow", "reject-publish"),
            Self::Stream => none
                .with_text("x-queue-type", "stream")
                .with_text("x-max-age", "90D")
                .with_number("x-stream-max-segment-size-bytes", 1_000_000),
            // A stream drops only whole segments.
            Self::History => none
                .with_text("x-queue-type", "stream")
                .with_number("x-max-length-bytes", 64_000_000)
                .with_number("x-stream-max-segment-size-bytes", 2_000_000),
            // A frozen worker must not accumulate requests.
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
            | Self::SyncExchange => none,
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
            // A binding takes `write` on the queue and `read` on the exchange.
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
