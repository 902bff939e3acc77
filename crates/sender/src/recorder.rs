//! Records each task's outcome in the counters and in the `--unsent` and `--skip-sent` files.

use crate::counts::{ResultCounts, SendCounts};
use crate::input::{ListRecord, PendingTask};
use crate::results::TaskResult;
use crate::sent_log::SentLog;
use crate::unsent::Unsent;
use wq_base::Fault;

/// Counts what has happened to the tasks so far, and writes their bodies to the `--unsent` or `--skip-sent` file.
#[derive(Default)]
pub(crate) struct Recorder {
    counts: SendCounts,
    results: ResultCounts,
    last_status: Option<u8>,
    unsent: Option<Unsent>,
    sent_log: Option<SentLog>,
}

impl Recorder {
    pub(crate) fn new(unsent: Option<Unsent>, sent_log: Option<SentLog>) -> Self {
        Self {
            unsent,
            sent_log,
            ..Self::default()
        }
    }

    pub(crate) fn sent(&mut self) {
        self.counts.sent += 1;
    }

    pub(crate) fn confirmed(&mut self, pending: &PendingTask) -> Result<(), Fault> {
        self.counts.confirmed += 1;
        self.sent_log
            .as_mut()
            .map_or(Ok(()), |log| log.add(&pending.task.body))
    }

    pub(crate) fn failed(&mut self, pending: &PendingTask) {
        self.counts.failed += 1;
        if let Some(unsent) = &mut self.unsent {
            unsent.add(&pending.task.body, pending.end);
        }
    }

    pub(crate) fn not_sent(&mut self, record: &ListRecord) {
        self.counts.not_sent += 1;
        if let Some(unsent) = &mut self.unsent {
            unsent.add(&record.body, record.end);
        }
    }

    pub(crate) fn answered(&mut self, result: &TaskResult) {
        if result.is_success() {
            self.results.done += 1;
        } else {
            self.results.failed += 1;
        }
        self.last_status = Some(result.status());
    }

    pub(crate) fn unanswered(&mut self, count: u64) {
        self.counts.unanswered += count;
    }

    /// Writes the buffered entries of the `--skip-sent` file.
    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        self.sent_log.as_mut().map_or(Ok(()), SentLog::flush)
    }

    pub(crate) fn counts(&self) -> SendCounts {
        self.counts
    }

    pub(crate) fn results(&self) -> ResultCounts {
        self.results
    }

    /// Returns the exit status of the task whose result arrived last.
    pub(crate) fn last_status(&self) -> Option<u8> {
        self.last_status
    }

    pub(crate) fn unsent(&self) -> Option<&Unsent> {
        self.unsent.as_ref()
    }
}
