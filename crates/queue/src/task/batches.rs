//! Which of a job's input lists a task belongs to.

use super::{MAX_BATCH, Task};
use serde::{Deserialize, Serialize};

/// How many later lists of its job a worker recognizes without having been told of them. The IDs of other batches are
/// random, and so practically never this close.
const MAX_UNKNOWN_LISTS: u64 = 1000;

/// The batch IDs of a job's input lists. Each time that the user replaces the job's inputs, the new list is sent as a
/// batch whose ID is the previous ID plus one. Only the tasks of the latest batch are valid, and those that
/// were carried over.
#[derive(Clone, Debug, Deserialize, PartialEq, Eq, Serialize)]
pub struct Batches {
    latest: String,
    earlier: u64,
    /// The IDs of the tasks that were running when the latest list replaced theirs, and that count as part of it.
    carried: Vec<String>,
}

impl Batches {
    /// Creates the batch IDs for a job whose first input list has the ID `first`, and which has had `later` more lists
    /// since.
    pub fn new(first: &str, later: u64, carried: Vec<String>) -> Self {
        let latest = batch_number(first).unwrap_or_default().wrapping_add(later);
        Self {
            latest: format!("{:012x}", latest & MAX_BATCH),
            earlier: later,
            carried,
        }
    }

    pub fn latest(&self) -> &str {
        &self.latest
    }

    pub fn latest_number(&self) -> u64 {
        batch_number(&self.latest).unwrap_or_default()
    }

    /// Returns the position of the input of `task`, if the task belongs to the latest list.
    pub fn position(&self, task: &Task) -> Option<u64> {
        if self.is_carried(task) {
            task.position_in(task.batch()?)
        } else {
            task.position_in(&self.latest)
        }
    }

    /// Returns the position of the input of `task`, even if the task belongs to an earlier list, or to a later list that
    /// this value does not know of. An input has the same position in all lists of its job.
    pub fn position_in_any_list(&self, task: &Task) -> Option<u64> {
        let batch = task.batch()?;
        let lead = batch_number(batch)?.wrapping_sub(self.latest_number()) & MAX_BATCH;

        if lead <= MAX_UNKNOWN_LISTS || self.is_replaced(batch) {
            task.position_in(batch)
        } else {
            None
        }
    }

    /// Whether the input list with the ID `batch` has been replaced by a later list of the job.
    pub fn is_replaced(&self, batch: &str) -> bool {
        let age = |number| self.latest_number().wrapping_sub(number) & MAX_BATCH;
        batch_number(batch).is_some_and(|number| (1..=self.earlier).contains(&age(number)))
    }

    /// Whether `task` belongs to an input list that has been replaced by a later list of the job.
    pub fn is_stale(&self, task: &Task) -> bool {
        self.earlier > 0
            && task.batch().is_some_and(|batch| self.is_replaced(batch))
            && !self.is_carried(task)
    }

    fn is_carried(&self, task: &Task) -> bool {
        self.carried.iter().any(|id| id == task.id())
    }
}

fn batch_number(batch: &str) -> Option<u64> {
    u64::from_str_radix(batch, 16).ok()
}
