//! The part of a job's history that the user has asked about.

use wq_queue::history::Attempt;

/// A selection of tasks in a job's history. A task must meet each criterion that is set, so the default selects all
/// tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    pub batches: Vec<String>,
    /// The start of the selected period (`--since`), in milliseconds since 1970.
    pub since_ms: Option<u64>,
}

impl Scope {
    pub fn is_everything(&self) -> bool {
        *self == Self::default()
    }

    /// Whether `attempt` belongs to one of the scope's batches, and did not end before `since_ms`.
    pub fn has_attempt(&self, attempt: &Attempt<'_>) -> bool {
        self.has_time(attempt.end_ms())
            && (self.batches.is_empty() || attempt.batch().is_some_and(|id| self.has_batch(&id)))
    }

    pub(super) fn has_batch(&self, id: &str) -> bool {
        self.batches.is_empty() || self.batches.iter().any(|batch| batch == id)
    }

    pub(super) fn has_time(&self, time_ms: u64) -> bool {
        self.since_ms.is_none_or(|since| since <= time_ms)
    }
}
