//! Compares the history with the queue, to find the tasks that are in neither.

use crate::observe::history::{Accounts, Gap, Totals};
use crate::observe::{Count, Snapshot};

pub struct Balance {
    pub totals: Totals,
    pub gaps: Vec<Gap>,
    /// The tasks that are waiting, running or delayed.
    pub left: Count,
    /// The tasks that were sent, have no final outcome, and are not in the queue either.
    pub unaccounted: Count,
    /// The dead letters that exist now. The history does not see a replay or a drop.
    pub dead_letters: Option<u64>,
}

impl Balance {
    /// Compares `accounts` with `snapshot`. The accounts must have been read after the snapshot was taken. `sent_before` is
    /// their count of sent tasks from before the snapshot, so it includes no task that was sent later.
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
        // The outcome of a task may be among the trimmed records.
        let is_countable = left.exact().is_some()
            && !gaps.contains(&Gap::Trimmed)
            && snapshot.is_some_and(is_at_rest)
            && totals.sent == sent_before
            && !gaps.iter().any(|gap| matches!(gap, Gap::Late(..)));
        let missing = totals.unfinished().saturating_sub(left.minimum());
        let unaccounted = if totals.unfinished() == 0 && totals.knows_all_sent {
            Count::Exactly(0)
        } else if !is_countable {
            Count::AtLeast(0)
        } else if totals.knows_all_sent && left.minimum() == 0 {
            Count::Exactly(missing)
        } else {
            // The tasks in the queue may not be the unfinished tasks of the history. They may have been replayed, or
            // sent without `--history`.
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

    /// Converts a `number` that was counted in the records to a `Count`. The count is a lower bound if the oldest
    /// records have been trimmed.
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
