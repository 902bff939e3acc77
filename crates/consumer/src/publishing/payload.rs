//! A message that the worker publishes. If it is delayed, the time that it waits to be published may be deducted from
//! the delay.

use std::time::{Duration, Instant};
use wq_amqp::Properties;
use wq_queue::publisher::Content;
use wq_queue::queues::NEW_QUEUE_SYNC_TIME;
use wq_queue::task::Task;

#[derive(Debug)]
pub(super) struct Payload {
    task: Task,
    /// How long the task stays in its delay queue.
    delay: Option<Duration>,
    delay_started_at: Option<Instant>,
}

impl Payload {
    pub(super) fn new(mut task: Task, delay: Option<Duration>) -> Self {
        if let Some(delay) = delay {
            task.properties = task.properties.with_expiration(delay.as_millis());
        }
        Self {
            task,
            delay,
            delay_started_at: None,
        }
    }

    /// Starts the task's delay now, so that any wait for its delay queue to be created counts as part of the delay.
    ///
    /// The task may then spend less than its whole delay in that queue. Call this only in a `worker run`, which notices
    /// a missing task by itself. Other workers rely on the whole delay when they check, after a restart of the broker,
    /// whether a job is finished.
    pub(super) fn start_delay_now(&mut self) {
        self.delay_started_at = Some(Instant::now());
    }
}

impl Content for Payload {
    fn task(&self) -> &Task {
        &self.task
    }

    fn properties(&self) -> Properties {
        let properties = self.task.properties.clone();
        let Some((delay, started_at)) = self.delay.zip(self.delay_started_at) else {
            return properties;
        };
        let rest = delay.saturating_sub(started_at.elapsed().min(NEW_QUEUE_SYNC_TIME));
        properties.with_expiration(rest.as_nanos().div_ceil(1_000_000).max(1))
    }
}
