//! Decides how many tasks a replay may send to a bounded queue, and how long it waits for more room.
//!
//! The broker reports the number of waiting tasks, but not their size. So only the replay's own tasks count towards a
//! limit in bytes.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::{Duration, Instant};
use wq_amqp::{BrokerVersion, Declared};
use wq_base::{Fault, Kind};
use wq_queue::queues::{Bounds, KnownQueue, Overflow, QueueType};
use wq_queue::task::Task;

/// How long to wait for room in a queue without consumers. A worker may be starting, or replacing its consumer.
const CONSUMER_GRACE: Duration = Duration::from_secs(1);

/// How long a replay may go on waiting for room. The replay holds its letters unacknowledged, which the broker allows
/// for 30 minutes by default.
const MAX_WAIT: Duration = Duration::from_mins(25);

/// The first RabbitMQ version whose quorum queues count a message's properties towards its size.
const FIRST_COUNTING_PROPERTIES: BrokerVersion = (4, 3);

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Now,
    Later,
    /// The task alone exceeds the queue's limit in bytes.
    Never,
}

pub(super) struct Room {
    pub bounds: Bounds,
    counts_properties: bool,
    message_ttl: Option<Duration>,
    /// The tasks at the latest count, plus those admitted since.
    waiting: u64,
    /// The sizes of the admitted tasks that may still be waiting, the smallest first, and their sum.
    sizes: BinaryHeap<Reverse<u64>>,
    bytes: u64,
    /// Whether half of the queue stays free. A replay that kept the queue full would make it drop a task for each
    /// task of another sender.
    leaves_half: bool,
    /// While the replay waits: the lowest count so far, and when it was first seen.
    shortest: Option<(u64, Instant)>,
    has_seen_consumer: bool,
}

impl Room {
    /// Returns `None` if sending too much to `queue` does no known harm.
    pub(super) fn new(
        queue: &KnownQueue,
        counts: Declared,
        version: BrokerVersion,
    ) -> Option<Self> {
        let bounds = Bounds::of(queue);
        if !bounds.has_limit() || bounds.overflow == Overflow::Refuse {
            return None;
        }

        let is_quorum = queue.queue_type == Some(QueueType::Quorum);
        Some(Self {
            bounds,
            counts_properties: is_quorum && version >= FIRST_COUNTING_PROPERTIES,
            message_ttl: queue.message_ttl(),
            waiting: counts.ready.into(),
            sizes: BinaryHeap::new(),
            bytes: 0,
            leaves_half: false,
            shortest: None,
            has_seen_consumer: false,
        })
    }

    pub(super) fn judge(&self, task: &Task) -> Admission {
        let size = self.size_of(task);
        if self.bounds.bytes.is_some_and(|limit| size > limit) {
            return Admission::Never;
        }

        let is_too_long = self.waiting >= self.usable(self.bounds.tasks);
        let is_too_large = self.bytes > 0 && self.bytes + size > self.usable(self.bounds.bytes);
        if is_too_long || is_too_large {
            return Admission::Later;
        }
        Admission::Now
    }

    /// Reserves room for `task`, if it fits now.
    pub(super) fn admit(&mut self, task: &Task) -> Admission {
        let admission = self.judge(task);
        if admission == Admission::Now {
            let size = self.size_of(task);
            self.waiting += 1;
            self.bytes += size;
            self.sizes.push(Reverse(size));
            self.shortest = None;
        }
        admission
    }

    fn size_of(&self, task: &Task) -> u64 {
        let mut size = task.body.len();
        if self.counts_properties {
            size += task.properties.header_len();
        }
        size as u64
    }

    fn usable(&self, limit: Option<u64>) -> u64 {
        match limit {
            Some(limit) if self.leaves_half => limit.div_ceil(2),
            Some(limit) => limit,
            None => u64::MAX,
        }
    }

    /// Records `counts` that were taken after the broker had confirmed every admitted task.
    pub(super) fn on_counts(&mut self, counts: Declared) {
        self.waiting = counts.ready.into();
        self.has_seen_consumer |= counts.consumers > 0;
        self.leaves_half = self.bounds.overflow == Overflow::DropOldest;

        // Priorities can change the order, so assume that the smallest tasks have left.
        let departed = self.sizes.len().saturating_sub(counts.ready as usize);
        for _ in 0..departed {
            self.bytes -= self.sizes.pop().map_or(0, |Reverse(size)| size);
        }
    }

    /// Fails if a replay that has run for `elapsed` may not use any more room.
    pub(super) fn ensure_time_left(&self, elapsed: Duration) -> Result<(), Fault> {
        // Tasks that expire would look like the workers' progress, and the replay would destroy all letters.
        let may_have_expired = self.message_ttl.is_some_and(|ttl| elapsed >= ttl);

        let reason = if may_have_expired && self.bounds.overflow == Overflow::DropOldest {
            "replayed tasks may be expiring under the queue's `x-message-ttl`"
        } else if elapsed >= MAX_WAIT {
            "the broker limits how long a replay may hold its letters"
        } else {
            return Ok(());
        };
        Err(stopped(reason))
    }

    /// Fails if the queue has not become shorter for `timeout`, or sooner if it drops tasks and has no consumer.
    pub(super) fn ensure_progress(&mut self, timeout: Duration, now: Instant) -> Result<(), Fault> {
        let is_unattended = self.bounds.overflow == Overflow::DropOldest && !self.has_seen_consumer;
        let timeout = if is_unattended {
            CONSUMER_GRACE
        } else {
            timeout
        };

        if self
            .shortest
            .is_some_and(|(length, _)| self.waiting < length)
        {
            self.shortest = None;
        }
        let (_, since) = *self.shortest.get_or_insert((self.waiting, now));
        if now.saturating_duration_since(since) < timeout {
            return Ok(());
        }

        let argument = match (self.bounds.tasks, self.bounds.bytes) {
            (_, None) => "`x-max-length`",
            (None, Some(_)) => "`x-max-length-bytes`",
            (Some(_), Some(_)) => "`x-max-length` or `x-max-length-bytes`",
        };
        Err(stopped(&format!(
            "more tasks could exceed the queue's {argument}"
        )))
    }
}

/// Builds the error of a replay that ends early for `reason`. A replay's first count includes only the waiting tasks,
/// so the next replay is safe once no running or delayed task can come back.
pub(super) fn stopped(reason: &str) -> Fault {
    let text = format!(
        "{reason}, so the rest stay dead letters; replay them when the queue's tasks are finished"
    );
    Fault::new(Kind::NotAccepted, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use wq_amqp::{Properties, QueueArguments};

    const TIMEOUT: Duration = Duration::from_secs(30);

    fn room(argument: &'static str, limit: i64, ready: u32) -> Room {
        let queue = KnownQueue {
            found_arguments: QueueArguments::default().with_number(argument, limit),
            ..KnownQueue::default()
        };
        Room::new(&queue, counts(ready), (4, 3)).unwrap()
    }

    fn counts(ready: u32) -> Declared {
        Declared {
            ready,
            consumers: 1,
        }
    }

    fn admit(room: &mut Room, size: usize) -> Admission {
        room.admit(&Task {
            body: vec![0; size].into(),
            properties: Properties::default(),
        })
    }

    fn fill(room: &mut Room, size: usize) -> usize {
        (0..100)
            .take_while(|_| admit(room, size) == Admission::Now)
            .count()
    }

    #[test]
    fn a_queue_is_filled_once_and_then_kept_half_free() {
        let mut room = room("x-max-length", 10, 3);
        assert_eq!(fill(&mut room, 1), 7);

        room.on_counts(counts(6));
        assert_eq!(fill(&mut room, 1), 0);
        room.on_counts(counts(1));
        assert_eq!(fill(&mut room, 1), 4);
    }

    #[test]
    fn only_own_tasks_count_towards_a_limit_in_bytes() {
        let mut room = room("x-max-length-bytes", 10, 50);
        assert_eq!(admit(&mut room, 11), Admission::Never);
        assert_eq!(admit(&mut room, 8), Admission::Now);
        assert_eq!(fill(&mut room, 1), 2);

        // The one waiting task may be the large task.
        room.on_counts(counts(1));
        assert_eq!(fill(&mut room, 3), 0);
        room.on_counts(counts(0));
        assert_eq!(fill(&mut room, 10), 1);
    }

    #[test]
    fn a_replay_ends_before_the_broker_takes_its_letters_back() {
        let room = room("x-max-length", 10, 10);
        let has_time_after = |minutes: u64| {
            room.ensure_time_left(Duration::from_secs(minutes * 60))
                .is_ok()
        };
        assert!(has_time_after(24) && !has_time_after(25));
    }

    #[test]
    fn the_wait_ends_unless_the_queue_gets_shorter() {
        let mut room = room("x-max-length", 10, 10);
        let start = Instant::now();

        // Another sender keeps the queue between 9 and 10 tasks.
        for (seconds, ready, goes_on) in [
            (0, 10, true),
            (29, 9, true),
            (40, 10, true),
            (58, 9, true),
            (59, 9, false),
        ] {
            room.on_counts(counts(ready));
            let progress = room.ensure_progress(TIMEOUT, start + Duration::from_secs(seconds));
            assert_eq!(progress.is_ok(), goes_on, "after {seconds} s");
        }
    }
}
