//! Notices when results stop arriving: `--wait-timeout`, and polls of the work queue that explain
//! the silence.

use humantime::format_duration;
use std::time::{Duration, Instant};
use wq_amqp::connector::Connector;
use wq_amqp::{Declared, OptionalConnection};
use wq_base::{Fault, Kind, run_with_timeout};
use wq_queue::control::stream::pause_state;
use wq_queue::queues::QueueName;

/// How long results must be absent before the work queue is first polled for the cause. The delay
/// gives a worker time to start.
const FIRST_POLL_DELAY: Duration = Duration::from_secs(2);

/// The interval between polls of the work queue while no result arrives. Each poll costs two round trips.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

/// How long no result must arrive before the user is told that the queue is empty although it has workers. The time is
/// long because the workers may simply be running the last tasks, which AMQP's counts do not show.
const LONG_SILENCE: Duration = Duration::from_secs(60);

/// The timeout for checking whether the queue is paused. It is short because no results are handled during the check.
const PAUSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The number of round trips needed to check whether the queue is paused. Their time is added to `PAUSE_TIMEOUT`.
const PAUSE_ROUND_TRIPS: u32 = 12;

/// The AMQP reply code for a queue that does not exist.
const NOT_FOUND: u16 = 404;

/// Returns when `--wait-timeout` (`limit`) expires, counted from `last`, the time of the latest
/// progress. Fails if it has already expired.
pub(crate) fn wait_deadline(
    last: Instant,
    limit: Option<Duration>,
    now: Instant,
) -> Result<Option<Instant>, Fault> {
    match limit {
        Some(limit) if last + limit <= now => {
            let limit = format_duration(limit);
            let text = format!("no result arrived for {limit} (--wait-timeout)");
            Err(Fault::new(Kind::NotAccepted, text))
        }
        Some(limit) => Ok(Some(last + limit)),
        None => Ok(None),
    }
}

/// A possible reason why no result arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stall {
    /// Tasks are waiting, but the queue has no consumer.
    NoWorker,
    /// The queue has no consumer, and whether it is paused could not be checked, for example for lack of permission.
    NoWorkerOrPaused,
    /// `worker pause` is in force.
    Paused,
    /// No task is waiting, so the awaited tasks may have expired or been purged.
    QueueEmpty { has_workers: bool },
}

impl Stall {
    /// If the queue has no consumer, checks whether `worker pause` is the reason. Returns the more
    /// precise cause, or else `self`.
    pub(crate) fn check_for_pause(self, connector: &Connector, queue: &QueueName) -> Self {
        if self == (Self::QueueEmpty { has_workers: true }) {
            return self;
        }
        let mut connector = connector.without_retries();
        connector.options.expected_queue = None;
        let interrupt = connector.options.when_interrupted.clone();
        let queue = queue.clone();

        let timeout = PAUSE_TIMEOUT + connector.options.route.time_for(PAUSE_ROUND_TRIPS);
        let pause = run_with_timeout(timeout, &interrupt, move || {
            pause_state(OptionalConnection::default().get(&connector)?, &queue)
        });

        match pause {
            Some(Ok(Some(_))) => Self::Paused,
            Some(Err(_)) | None if self == Self::NoWorker => Self::NoWorkerOrPaused,
            _ => self,
        }
    }
}

/// Schedules polls of the work queue, and reports each kind of [`Stall`] once.
#[derive(Debug, Default)]
pub(crate) struct StallWatch {
    last_poll: Option<Instant>,
    reported: Vec<Stall>,
    is_disabled: bool,
}

impl StallWatch {
    /// Returns when the next poll is due if nothing arrives after `last_progress`, or `None` if polling is disabled.
    pub(crate) fn next_poll(&self, last_progress: Instant) -> Option<Instant> {
        if self.is_disabled {
            return None;
        }

        let earliest = last_progress + FIRST_POLL_DELAY;
        Some(
            self.last_poll
                .map_or(earliest, |last| earliest.max(last + POLL_INTERVAL)),
        )
    }

    /// Interprets the work queue's message and consumer counts in `reply`. Returns a likely reason
    /// why no result arrives, unless that reason was returned before.
    pub(crate) fn on_poll(
        &mut self,
        reply: Result<Declared, Fault>,
        last_progress: Instant,
        now: Instant,
    ) -> Option<Stall> {
        self.last_poll = Some(now);

        let counts = match reply {
            Ok(counts) => counts,
            // A deleted queue has lost its tasks, like a purged one.
            Err(fault) if fault.kind == Kind::Queue => Declared::default(),
            Err(fault) => {
                // Never repeat a refused poll: under a limit on channels, each poll would close the connection.
                self.is_disabled = is_refusal(&fault);
                return None;
            }
        };

        let stall = match (counts.ready, counts.consumers) {
            (0, 0) => Stall::QueueEmpty { has_workers: false },
            (_, 0) => Stall::NoWorker,
            (0, _) if now >= last_progress + LONG_SILENCE => {
                Stall::QueueEmpty { has_workers: true }
            }
            _ => return None,
        };

        if self.reported.contains(&stall) {
            return None;
        }
        self.reported.push(stall);
        Some(stall)
    }
}

/// Whether `fault` is an error reply from the broker, other than that the queue was not found.
fn is_refusal(fault: &Fault) -> bool {
    fault.reply().is_some_and(|reply| reply.code != NOT_FOUND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_queue_with_workers_is_reported_once_after_a_long_silence() {
        let start = Instant::now();
        let mut watch = StallWatch::default();
        let mut poll = |ready, silence| {
            watch.on_poll(
                Ok(Declared {
                    ready,
                    consumers: 1,
                }),
                start,
                start + silence,
            )
        };
        assert_eq!(poll(0, POLL_INTERVAL), None);
        assert_eq!(poll(1, LONG_SILENCE), None);
        assert_eq!(
            poll(0, LONG_SILENCE),
            Some(Stall::QueueEmpty { has_workers: true })
        );
        assert_eq!(poll(0, 2 * LONG_SILENCE), None);
    }
}
