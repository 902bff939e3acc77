//! The data that a finished task carries until it is acknowledged.

use super::policy::Disposition;
use bytes::Bytes;
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use wq_queue::queues::Destination;
use wq_slots::Outcome;

/// What the worker has decided to do with a task (such as retry or dead-letter it), and the state of the message that
/// it publishes to carry that out.
#[derive(Debug, Default)]
pub(super) struct Settlement {
    pub disposition: Disposition,
    pub report: AttemptReport,
    /// The number of the published message whose confirm the task waits for; 0 if there is no such message.
    pub number: u64,
    /// The destination of the task's result, once the worker has got to publishing the result; `None` before that, for
    /// example while it publishes the task's dead letter.
    pub reply: Option<Destination>,
    /// Whether the message is sent again in a smaller form, because the broker refused it in full: a dead letter
    /// without its failure headers, or a result without its output.
    pub is_reduced: bool,
}

/// What results and dead letters record about an attempt.
#[derive(Debug, Default)]
pub(super) struct AttemptReport {
    /// The outcome of the attempt; `None` if the task did not run.
    pub outcome: Option<Box<Outcome>>,
    /// The command's stdout, moved out of `outcome` so that the result message can share the bytes.
    pub stdout: Bytes,
    pub elapsed: Duration,
    /// The start of the attempt, since the Unix epoch.
    pub started: Duration,
    /// Why the attempt failed or did not run.
    pub reason: String,
}

impl AttemptReport {
    /// Builds the report of an attempt that finished at `now`.
    pub(super) fn of(mut outcome: Outcome, elapsed: Duration, now: SystemTime) -> Self {
        let finished = now.duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            started: finished.saturating_sub(elapsed),
            reason: outcome.status.describe(),
            stdout: std::mem::take(&mut outcome.result).into(),
            outcome: Some(Box::new(outcome)),
            elapsed,
        }
    }

    pub(super) fn not_run(reason: String) -> Self {
        Self {
            reason,
            ..Self::default()
        }
    }

    /// Returns the end of the command's stderr, converted lossily because headers must be UTF-8.
    pub(super) fn stderr(&self) -> String {
        let bytes = self.outcome.as_ref().map(|outcome| &outcome.stderr[..]);
        String::from_utf8_lossy(bytes.unwrap_or_default()).into_owned()
    }
}
