//! Waits for the owner of a deleted queue to declare it again.
//!
//! Meanwhile the worker's state machine sees an empty queue, so its rules for exiting still apply.

use super::EventLoop;
use crate::connection::Subscription;
use crate::core::Input;
use std::time::{Duration, Instant};
use wq_base::Fault;
use wq_queue::queues::{END_OF_WAIT, describe_wait_for_owner};

/// How often the worker looks for the queue. The broker logs an error each time.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl EventLoop<'_> {
    /// Whether this worker must not create its queue again. The queue of a `worker run` is always its own.
    pub(super) fn queue_has_other_owner(&self) -> bool {
        let Some(known) = &self.known_queue else {
            return false;
        };
        known.has_other_owner(&self.config.queue) && !self.config.role.belongs_to_run()
    }

    pub(super) fn awaits_queue(&self) -> bool {
        self.queue_missed_at.is_some()
    }

    pub(super) fn start_awaiting_queue(&mut self) {
        if !self.awaits_queue() {
            let wait = describe_wait_for_owner(self.config.queue.name.as_str());
            let mut text = format!("{wait}; {END_OF_WAIT}");
            if !self.config.core.is_simulated {
                text.push_str(
                    ". A retry or delayed task that is due meanwhile arrives minutes later, \
                     even if the job seems finished",
                );
            }
            self.reporter.warn_always(&text);
        }
        self.queue_missed_at = Some(Instant::now());
    }

    pub(super) fn next_queue_check(&self) -> Option<Instant> {
        self.awaits_queue().then(|| Instant::now() + POLL_INTERVAL)
    }

    /// Has the state machine start a consumer on a new channel, if the awaited queue exists again.
    pub(super) fn check_awaited_queue(
        &mut self,
        subscription: &mut Subscription,
    ) -> Result<(), Fault> {
        let is_due = self
            .queue_missed_at
            .is_some_and(|at| at.elapsed() >= POLL_INTERVAL);
        if !is_due || self.core.is_stopping() {
            return Ok(());
        }

        if subscription.has_queue()? {
            let text = format!(
                "queue `{}` exists again; consuming from it",
                self.config.queue.name
            );
            self.input(Input::ConsumerCancelled(text));
        }
        self.queue_missed_at = Some(Instant::now());
        Ok(())
    }
}
