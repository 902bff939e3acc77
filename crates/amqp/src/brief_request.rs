//! Puts a short timeout on requests that a RabbitMQ cluster may leave unanswered while one of its nodes is down.
//!
//! RabbitMQ 4 takes a minute to report that a classic queue's node is dead, and longer if the node is
//! frozen. A request about such a queue stalls its channel, so each request gets its own channel and
//! thread.

use crate::Connection;
use crossbeam_channel::never;
use std::sync::Arc;
use std::time::Duration;
use wq_base::{Fault, run_with_timeout};

const TIMEOUT: Duration = Duration::from_millis(1500);

/// The shorter request timeout that is used while an earlier request to the broker has timed out and is still
/// unanswered. In that situation a cluster node is probably down, and `worker status` would be slow if it waited for
/// the full timeout on each queue.
const TIMEOUT_DURING_STALL: Duration = Duration::from_millis(250);

/// The number of round trips to the broker that are added to a request's timeout: three to open, use and close a
/// channel, and a fourth as a margin.
const ROUND_TRIPS: u32 = 4;

impl Connection {
    /// Runs `request` on another thread, with a short timeout that leaves the connection usable. Returns `None` if
    /// `request` times out, or if an earlier request about the same `subject`, such as a queue's name, is still
    /// unanswered.
    pub fn request_briefly<T: Send + 'static>(
        &self,
        subject: &str,
        request: impl FnOnce(&mut Self) -> Result<T, Fault> + Send + 'static,
    ) -> Option<Result<T, Fault>> {
        if self.stalls.pending().contains_key(subject) {
            return None;
        }

        let timeout = self.brief_timeout();
        let mut shared = self.share();

        // The thread keeps `unanswered` alive until the reply arrives. The stall is a weak reference, so it ends then.
        let unanswered = Arc::new(());
        let stall = Arc::downgrade(&unanswered);
        let result = run_with_timeout(timeout, &never(), move || {
            let result = request(&mut shared);
            drop(unanswered);
            result
        });

        if result.is_none() {
            self.stalls.pending().insert(subject.to_owned(), stall);
        }

        result
    }

    fn brief_timeout(&self) -> Duration {
        let time_for_broker = if self.has_stalls() {
            TIMEOUT_DURING_STALL
        } else {
            TIMEOUT
        };
        time_for_broker + self.round_trip() * ROUND_TRIPS
    }

    /// Whether a request has timed out and is still unanswered.
    pub fn has_stalls(&self) -> bool {
        !self.stalls.pending().is_empty()
    }
}
