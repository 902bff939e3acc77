//! The task budget: how many more tasks may start under `--max-tasks`.
//!
//! 1. Every start reduces the budget by one.
//! 2. A start that does not end as an attempt is refunded: its task was cancelled or released, or
//!    failed without using a retry.
//! 3. The worker stops when as many attempts have finished as the budget allows.

use std::num::NonZeroU64;

#[derive(Debug)]
pub(super) struct TaskBudget {
    limit: Option<usize>,
    started: usize,
    finished: usize,
}

impl TaskBudget {
    pub(super) fn new(max_tasks: Option<NonZeroU64>) -> Self {
        Self {
            limit: max_tasks.map(|max| usize::try_from(max.get()).unwrap_or(usize::MAX)),
            started: 0,
            finished: 0,
        }
    }

    pub(super) fn is_limited(&self) -> bool {
        self.limit.is_some()
    }

    /// Returns how many more tasks may start under `--max-tasks`.
    pub(super) fn remaining(&self) -> usize {
        self.limit
            .map_or(usize::MAX, |limit| limit.saturating_sub(self.started))
    }

    /// Whether as many attempts have finished as `--max-tasks` allows.
    pub(super) fn is_spent(&self) -> bool {
        self.limit.is_some_and(|limit| self.finished >= limit)
    }

    pub(super) fn on_start(&mut self) {
        self.started += 1;
    }

    pub(super) fn on_finish(&mut self) {
        self.finished += 1;
    }

    pub(super) fn refund(&mut self) {
        self.started = self.started.saturating_sub(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refunded_start_can_be_repeated_and_only_finished_attempts_spend_the_budget() {
        let mut budget = TaskBudget::new(NonZeroU64::new(2));
        budget.on_start();
        budget.on_start();
        assert_eq!(budget.remaining(), 0);
        budget.on_finish();
        budget.refund();
        assert_eq!((budget.remaining(), budget.is_spent()), (1, false));
        budget.on_start();
        budget.on_finish();
        assert_eq!((budget.remaining(), budget.is_spent()), (0, true));
    }

    #[test]
    fn without_a_limit_the_budget_never_shrinks() {
        let mut budget = TaskBudget::new(None);
        budget.on_start();
        budget.on_finish();
        assert_eq!((budget.remaining(), budget.is_spent()), (usize::MAX, false));
    }
}
