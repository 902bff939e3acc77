//! Compares the history with the queue, to find the tasks that are in neither.

use wq_observer::observe::history_reader::{Accounts, Gap, Totals};
use wq_observer::observe::{Count, Snapshot};

pub(crate) struct Balance {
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
    pub(crate) fn new(accounts: &Accounts, snapshot: Option<&Snapshot>, sent_before: u64) -> Self {
        let workers = snapshot.map_or(&[][..], |snapshot| &snapshot.workers);
        let (totals, gaps) = accounts.account(workers);

        let left = count_left(snapshot);

        let is_queue_steady = left.exact().is_some()
            && snapshot.is_some_and(is_at_rest)
            && totals.sent == sent_before;
        let has_every_outcome = totals.knows_all_sent && totals.unfinished() == 0;
        let unaccounted = if has_every_outcome {
            Count::Exactly(0)
        } else if is_queue_steady && !gaps.iter().any(is_lack_of_records) {
            count_unaccounted(&totals, left)
        } else {
            // A task that seems to be missing may just be moving, or its outcome may be among the lacking records.
            Count::AtLeast(0)
        };

        Self {
            totals,
            gaps,
            left,
            unaccounted,
            dead_letters: snapshot.and_then(|snapshot| snapshot.dead.exact()),
        }
    }

    pub(crate) fn is_trimmed(&self) -> bool {
        self.gaps.contains(&Gap::Trimmed)
    }

    /// Converts a `number` that was counted in the history to a `Count`, which is only a lower
    /// bound if the broker has dropped the oldest records.
    pub(crate) fn counted(&self, number: u64) -> Count {
        if self.is_trimmed() {
            Count::AtLeast(number)
        } else {
            Count::Exactly(number)
        }
    }

    pub(crate) fn sent(&self) -> Count {
        if self.totals.knows_all_sent {
            Count::Exactly(self.totals.sent)
        } else {
            Count::AtLeast(self.totals.sent)
        }
    }
}

/// Counts the tasks that are waiting, running or delayed.
fn count_left(snapshot: Option<&Snapshot>) -> Count {
    match snapshot {
        Some(snapshot) if snapshot.blind_spots().is_empty() => Count::Exactly(snapshot.remaining()),
        Some(snapshot) => Count::AtLeast(snapshot.remaining()),
        None => Count::AtLeast(0),
    }
}

/// Counts the history's unfinished tasks that are not among the tasks `left` in the queue.
fn count_unaccounted(totals: &Totals, left: Count) -> Count {
    let missing = totals.unfinished().saturating_sub(left.minimum());
    if totals.knows_all_sent && left.minimum() == 0 {
        return Count::Exactly(missing);
    }

    // `missing` assumes that each task in the queue is one of the history's unfinished tasks, but some may instead have
    // been replayed, or sent without `--history`.
    Count::AtLeast(missing)
}

/// Whether `gap` means that the broker has dropped records, or has not received them yet.
fn is_lack_of_records(gap: &Gap) -> bool {
    matches!(gap, Gap::Trimmed | Gap::Late(..))
}

/// Whether no task can be moving between queues and workers. A task that moves while a snapshot is taken may be missing
/// from all of the snapshot's counts.
fn is_at_rest(snapshot: &Snapshot) -> bool {
    let is_held = snapshot.workers.is_empty() || snapshot.is_paused() == Some(true);
    snapshot.total(|worker| worker.running.saturating_add(worker.settling)) == 0
        && snapshot.delayed().minimum() == 0
        && (snapshot.waiting().minimum() == 0 || is_held)
}
