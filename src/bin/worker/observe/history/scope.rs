//! The part of a history that a command is asked about.

use work_queue::history::Attempt;

/// All tasks, or those that meet each criterion that is given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Scope {
    pub batches: Vec<String>,
    /// In milliseconds since 1970.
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
