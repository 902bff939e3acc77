//! The done tasks and the failures for `worker status`, from a history that it reads bit by bit.

use super::balance::Balance;
use crate::observe::history::{Gap, LatestFailures, Reader, Scope};
use crate::observe::{Count, Snapshot};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};
use work_queue::amqp::Connection;
use work_queue::queues::QueueName;

/// How often a missing history is looked for. Each look leaves a line in the broker's log.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// What all workers have done so far, according to the history.
pub struct Recorded {
    pub done: Count,
    /// Failed attempts.
    pub failed: Count,
    pub failures: LatestFailures,
    /// The tasks whose retry has no outcome yet.
    pub retrying: u64,
}

pub struct Follower {
    reader: Reader,
    missed_at: Option<Instant>,
    /// The tasks that were known to be sent at the previous call.
    sent: Option<u64>,
}

impl Follower {
    pub fn new(queue: &QueueName) -> Self {
        Self {
            reader: Reader::new(queue, Scope::default()),
            missed_at: None,
            sent: None,
        }
    }

    /// Whether a look at the history is worth its while.
    pub fn may_have_history(&self, snapshot: &Snapshot) -> bool {
        let mut workers = snapshot.workers.iter();
        workers.any(|it| it.history_records.is_some())
            || self
                .missed_at
                .is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL)
    }

    /// Returns `None` without a history. A status does not fail
    /// because the history cannot be read.
    pub fn read(&mut self, connection: &mut Connection, snapshot: &Snapshot) -> Option<Recorded> {
        let workers = &snapshot.workers;
        if !self.may_have_history(snapshot) {
            return None;
        }
        let read = self
            .reader
            .read(connection, |_, _| ControlFlow::Continue(()));
        let ledger = self.reader.ledger();
        let is_missing = match &read {
            Ok(exists) => !exists,
            Err(fault) => !fault.is_transient(),
        };
        self.missed_at = is_missing.then(Instant::now);
        if is_missing || (read.is_err() && self.sent.is_none()) {
            return None;
        }
        let sent = ledger.account(&[]).0.sent;
        let balance = Balance::new(
            ledger,
            Some(snapshot),
            self.sent.replace(sent).unwrap_or(sent),
        );
        let late = ledger.late_successes(workers);
        let done = balance.totals.done.saturating_add(late);
        // Records that a worker has lost are of no account if every task has an outcome.
        let is_harmless = |gap: &Gap| match gap {
            Gap::WorkerGone(_) | Gap::Lost(..) => balance.unaccounted == Count::Exactly(0),
            Gap::Late(..) => true,
            _ => !gap.hides_outcomes(),
        };
        // A task without an outcome may have been done by a worker without `--history`.
        let is_exact = balance.unaccounted.minimum() == 0
            && balance.gaps.iter().all(is_harmless)
            && snapshot.is_complete();
        let count = |number, is_exact| {
            if is_exact && read.is_ok() {
                Count::Exactly(number)
            } else {
                Count::AtLeast(number)
            }
        };
        // A lost record may be that of a failure, whatever became of its task.
        let has_all_records = balance
            .gaps
            .iter()
            .all(|gap| matches!(gap, Gap::Late(..)) || !gap.hides_outcomes());
        Some(Recorded {
            done: count(done, is_exact),
            failed: count(ledger.failed_attempts(workers), is_exact && has_all_records),
            failures: ledger.failures().clone(),
            retrying: balance.totals.retrying,
        })
    }
}
