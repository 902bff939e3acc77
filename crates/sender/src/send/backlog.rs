//! Pauses sending while the work queue is long (`--max-backlog`).

use humantime::format_duration;
use std::num::NonZeroU32;
use std::time::{Duration, Instant};
use wq_amqp::Declared;
use wq_base::{Fault, Kind};
use wq_queue::queues::{Declare, WorkQueue};

/// The minimum interval between polls of the queue's length, each of which costs the broker a request.
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Enforces `--max-backlog`: polls the queue's length, then allows as many tasks to be sent as fit below the limit.
#[derive(Debug)]
pub(super) struct Backlog {
    max: u32,
    /// How long to wait for the queue to become shorter.
    timeout: Duration,
    /// How many more tasks may be sent before the queue's length must be polled again.
    room: u32,
    next_poll: Instant,
    /// The time at which the queue was first found at or above the limit. `None` while the queue has room.
    full_since: Option<Instant>,
}

impl Backlog {
    pub(super) fn new(max: NonZeroU32, timeout: Duration, now: Instant) -> Self {
        Self {
            max: max.get(),
            timeout,
            room: 0,
            next_poll: now,
            full_since: None,
        }
    }

    pub(super) fn has_room(&self) -> bool {
        self.room > 0
    }

    /// Records that a task is sent, which uses up one of the free places that the last poll found in the queue.
    pub(super) fn admit(&mut self) {
        self.room -= 1;
    }

    pub(super) fn next_poll(&self) -> Instant {
        self.next_poll
    }

    /// Handles the reply to a poll of the queue's length. Returns the length if the queue has just reached the limit,
    /// and `None` if the queue has room, was full before, or is temporarily unreachable.
    ///
    /// Fails if the backlog timeout expires or the queue cannot be inspected.
    pub(super) fn on_poll(
        &mut self,
        reply: Result<Declared, Fault>,
        queue: &WorkQueue,
        now: Instant,
    ) -> Result<Option<u32>, Fault> {
        self.next_poll = now + POLL_INTERVAL;

        let is_missing = |fault: &Fault| fault.reply().is_some_and(|reply| reply.code == 404);
        let ready = match reply {
            Ok(counts) => counts.ready,
            Err(fault) if fault.is_transient() => return Ok(None),
            // A missing queue counts as empty, because it will be declared when the next task is sent.
            Err(fault) if queue.declare == Declare::Yes && is_missing(&fault) => 0,
            Err(fault) => return Err(fault),
        };

        self.room = self.max.saturating_sub(ready);
        if self.room > 0 {
            self.full_since = None;
            return Ok(None);
        }

        self.on_full(ready, queue, now)
    }

    /// Handles a poll that found the queue at its limit, with `ready` waiting tasks. Returns `ready` if the queue has
    /// just filled, and `None` if it was full before. Fails if the backlog timeout has expired.
    fn on_full(
        &mut self,
        ready: u32,
        queue: &WorkQueue,
        now: Instant,
    ) -> Result<Option<u32>, Fault> {
        let has_just_filled = self.full_since.is_none();
        if has_just_filled {
            self.full_since = Some(now);
        }

        let time_left = self.time_left(now);
        if time_left < POLL_INTERVAL {
            // Poll early, at the moment when the backlog timeout expires.
            self.next_poll = now + time_left;
        }
        if time_left.is_zero() {
            return Err(self.timed_out(ready, queue));
        }
        Ok(has_just_filled.then_some(ready))
    }

    /// Returns what remains of the backlog timeout, which runs while the queue is full.
    fn time_left(&self, now: Instant) -> Duration {
        let waited = self.full_since.map_or(Duration::ZERO, |since| now - since);
        self.timeout.saturating_sub(waited)
    }

    /// Returns the error for a queue that still has `ready` waiting tasks when the backlog timeout expires.
    fn timed_out(&self, ready: u32, queue: &WorkQueue) -> Fault {
        let max = self.max;
        let queue = &queue.name;
        let waited = match self.timeout {
            Duration::ZERO => "use --backlog-timeout to wait".to_owned(),
            timeout => format!(
                "waited for {} (--backlog-timeout)",
                format_duration(timeout)
            ),
        };

        let waiting = describe_waiting(ready);
        let text = format!("{waiting} in queue `{queue}`, and --max-backlog is {max}; {waited}");
        Fault::new(Kind::NotAccepted, text)
    }
}

/// Returns `1 task is waiting` or `N tasks are waiting`.
pub(super) fn describe_waiting(ready: u32) -> String {
    match ready {
        1 => "1 task is waiting".to_owned(),
        _ => format!("{ready} tasks are waiting"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queue() -> WorkQueue {
        WorkQueue {
            name: "q".parse().unwrap(),
            queue_type: None,
            default_type: wq_queue::queues::DefaultType::Safe,
            max_priority: None,
            declare: Declare::Yes,
        }
    }

    fn ready(ready: u32) -> Declared {
        let consumers = 0;
        Declared { ready, consumers }
    }

    #[test]
    fn as_many_pass_as_there_is_room_for() {
        let queue = queue();
        let now = Instant::now();
        let mut backlog = Backlog::new(NonZeroU32::new(3).unwrap(), Duration::ZERO, now);
        assert_eq!((backlog.room, backlog.next_poll), (0, now));
        assert_eq!(backlog.on_poll(Ok(ready(1)), &queue, now).unwrap(), None);
        assert_eq!((backlog.room, backlog.next_poll), (2, now + POLL_INTERVAL));
    }

    #[test]
    fn a_full_queue_is_waited_for_and_then_given_up() {
        let queue = queue();
        let now = Instant::now();
        let mut backlog = Backlog::new(NonZeroU32::new(3).unwrap(), 2 * POLL_INTERVAL, now);
        let just_full = backlog.on_poll(Ok(ready(3)), &queue, now);
        assert_eq!(just_full.unwrap(), Some(3));
        let still = backlog.on_poll(Ok(ready(9)), &queue, now + POLL_INTERVAL);
        assert_eq!(still.unwrap(), None);
        assert!(
            backlog
                .on_poll(Ok(ready(3)), &queue, now + 2 * POLL_INTERVAL)
                .is_err()
        );
    }
}
