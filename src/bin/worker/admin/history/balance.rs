//! Compares the history with the queue, to find the tasks that are in neither.

use crate::observe::history::{Accounts, Gap, Totals};
use crate::observe::{Count, Snapshot};

pub struct Balance {
    pub totals: Totals,
    pub gaps: Vec<Gap>,
    /// The number of tasks that are waiting, running or delayed.
    pub left: Count,
    /// The number of tasks that were sent, have no final outcome in the history, and are not in the queue either.
    pub unaccounted: Count,
    /// The number of messages in the dead-letter queue, if known. It can differ from the history's
    /// count, because replays and drops are not recorded.
    pub dead_letters: Option<u64>,
}

impl Balance {
    /// Compares the task counts from the history (`accounts`) with the queue's state (`snapshot`).
    /// `accounts` must have been read after the snapshot was taken. `sent_before` is the history's
    /// number of sent tasks from before the snapshot.
    pub fn new(accounts: &Accounts, snapshot: Option<&Snapshot>, sent_before: u64) -> Self {
        let workers = snapshot.map_or(&[][..], |snapshot| &snapshot.workers);
        let (totals, gaps) = accounts.account(workers);

        let left = match snapshot {
            Some(snapshot) if snapshot.blind_spots().is_empty() => {
                Count::Exactly(snapshot.remaining())
            }
            Some(snapshot) => Count::AtLeast(snapshot.remaining()),
            None => Count::AtLeast(0),
        };

        // Missing tasks can be counted only if no task is moving between queues and workers, and the history is
        // complete. For example, if the broker has dropped the oldest records, a task's outcome may have been among
        // them.
        let is_queue_steady = left.exact().is_some()
            && snapshot.is_some_and(is_at_rest)
            && totals.sent == sent_before;
        let lacks_records = gaps
            .iter()
            .any(|gap| matches!(gap, Gap::Trimmed | Gap::Late(..)));
        let is_countable = is_queue_steady && !lacks_records;

        let missing = totals.unfinished().saturating_sub(left.minimum());
        let has_every_outcome = totals.knows_all_sent && totals.unfinished() == 0;
        let unaccounted = if has_every_outcome {
            Count::Exactly(0)
        } else if !is_countable {
            Count::AtLeast(0)
        } else if totals.knows_all_sent && left.minimum() == 0 {
            Count::Exactly(missing)
        } else {
            // `missing` is only a lower bound. It assumes that each task in the queue is one of the history's
            // unfinished tasks, but some may instead have been replayed, or sent without `--history`.
            Count::AtLeast(missing)
        };

        Self {
            totals,
            gaps,
            left,
            unaccounted,
            dead_letters: snapshot.and_then(|snapshot| snapshot.dead.exact()),
        }
    }

    pub fn is_trimmed(&self) -> bool {
        self.gaps.contains(&Gap::Trimmed)
    }

    /// Converts a `number` that was counted in the history to a `Count`, which is only a lower
    /// bound if the broker has dropped the oldest records.
    pub fn counted(&self, number: u64) -> Count {
        if self.is_trimmed() {
            Count::AtLeast(number)
        } else {
            Count::Exactly(number)
        }
    }

    pub fn sent(&self) -> Count {
        if self.totals.knows_all_sent {
            Count::Exactly(self.totals.sent)
        } else {
            Count::AtLeast(self.totals.sent)
        }
    }
}

/// Whether no task can be moving between queues and workers. A task that moves while a snapshot is taken may be missing
/// from all of the snapshot's counts.
fn is_at_rest(snapshot: &Snapshot) -> bool {
    let is_held = snapshot.workers.is_empty() || snapshot.is_paused() == Some(true);
    snapshot.total(|worker| worker.running.saturating_add(worker.settling)) == 0
        && snapshot.delayed().minimum() == 0
        && (snapshot.waiting().minimum() == 0 || is_held)
}
