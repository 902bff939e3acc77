//! Reads the history incrementally, to give `worker status` the number of done tasks and the failures.

use super::balance::Balance;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};
use wq_amqp::Connection;
use wq_observer::observe::history_reader::{Gap, LatestFailures, Reader, Scope};
use wq_observer::observe::{Count, Snapshot};
use wq_queue::queues::QueueName;

/// How often to check whether a missing history stream has been created. The interval is long because each failed check
/// leaves a line in the broker's log.
const SEARCH_INTERVAL: Duration = Duration::from_secs(30);

/// What all workers have done so far, according to the history.
pub(crate) struct Recorded {
    pub done: Count,
    /// The number of failed attempts.
    pub failed: Count,
    pub failures: LatestFailures,
    /// The number of tasks that have failed and whose retry has no outcome yet.
    pub retrying: u64,
}

/// How current the records are that a [`Follower`] has read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Freshness {
    UpToDate,
    /// The latest read has failed, so the records are those of earlier reads.
    Stale,
}

pub(crate) struct Follower {
    reader: Reader,
    found_missing_at: Option<Instant>,
    /// The number of sent tasks that the history showed at the previous read.
    previous_sent: Option<u64>,
}

impl Follower {
    pub(crate) fn new(queue: &QueueName) -> Self {
        Self {
            reader: Reader::new(queue, Scope::default()),
            found_missing_at: None,
            previous_sent: None,
        }
    }

    /// Whether it is worth trying to read the history stream. False only if the stream was recently
    /// found missing and no worker is recording a history.
    pub(crate) fn may_have_history(&self, snapshot: &Snapshot) -> bool {
        let mut workers = snapshot.workers.iter();
        workers.any(|worker| worker.history_records.is_some())
            || self
                .found_missing_at
                .is_none_or(|at| at.elapsed() >= SEARCH_INTERVAL)
    }

    /// Reads the new records and returns the totals so far, or `None` if there is no readable history. Errors are not
    /// returned, because an unreadable history must not make a status fail.
    pub(crate) fn read(
        &mut self,
        connection: &mut Connection,
        snapshot: &Snapshot,
    ) -> Option<Recorded> {
        if !self.may_have_history(snapshot) {
            return None;
        }

        let freshness = self.read_new_records(connection)?;
        let balance = self.update_balance(snapshot);

        let accounts = self.reader.accounts();
        let not_yet_recorded = accounts.late_successes(&snapshot.workers);
        let done = balance.totals.done.saturating_add(not_yet_recorded);
        let failed = accounts.failed_attempts(&snapshot.workers);

        let is_done_exact =
            freshness == Freshness::UpToDate && knows_all_done(&balance) && snapshot.is_complete();
        // Even when every task has an outcome, a missing record may be that of a failed attempt.
        let is_failed_exact = is_done_exact && has_all_records(&balance);

        Some(Recorded {
            done: count(done, is_done_exact),
            failed: count(failed, is_failed_exact),
            failures: accounts.failures().clone(),
            retrying: balance.totals.retrying,
        })
    }

    /// Reads the records that were added since the last read. Returns `None` if there are no records to use.
    fn read_new_records(&mut self, connection: &mut Connection) -> Option<Freshness> {
        let exists = self
            .reader
            .read(connection, |_, _| ControlFlow::Continue(()));

        match exists {
            Ok(true) => {
                self.found_missing_at = None;
                Some(Freshness::UpToDate)
            }
            Err(fault) if fault.is_transient() => {
                self.found_missing_at = None;
                let has_earlier_read = self.previous_sent.is_some();
                has_earlier_read.then_some(Freshness::Stale)
            }
            // A permanent error counts as a missing history, so that the stream is not tried again at once.
            Ok(false) | Err(_) => {
                self.found_missing_at = Some(Instant::now());
                None
            }
        }
    }

    /// Compares the history with `snapshot`. Remembers the number of sent tasks, so that the next balance can tell
    /// whether tasks are still being sent.
    fn update_balance(&mut self, snapshot: &Snapshot) -> Balance {
        let accounts = self.reader.accounts();
        let (totals, _) = accounts.account(&[]);

        let sent_before = self.previous_sent.unwrap_or(totals.sent);
        self.previous_sent = Some(totals.sent);
        Balance::new(accounts, Some(snapshot), sent_before)
    }
}

/// Whether the history shows every done task. A task without a recorded outcome may have been done by a worker without
/// `--history`.
fn knows_all_done(balance: &Balance) -> bool {
    // History records that a worker has lost do not affect the number of done tasks if every task has an outcome.
    let is_harmless = |gap: &Gap| match gap {
        Gap::WorkerGone(_) | Gap::Lost(..) => balance.unaccounted == Count::Exactly(0),
        Gap::Late(..) => true,
        _ => !gap.hides_outcomes(),
    };
    balance.unaccounted.minimum() == 0 && balance.gaps.iter().all(is_harmless)
}

fn has_all_records(balance: &Balance) -> bool {
    balance
        .gaps
        .iter()
        .all(|gap| matches!(gap, Gap::Late(..)) || !gap.hides_outcomes())
}

fn count(number: u64, is_exact: bool) -> Count {
    if is_exact {
        Count::Exactly(number)
    } else {
        Count::AtLeast(number)
    }
}
