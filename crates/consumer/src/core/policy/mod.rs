//! The user's failure policy, which decides from an exit status whether a task is done, retried, dead-lettered or
//! dropped.

use std::time::Duration;
use wq_slots::ExitStatus;

/// What happens to a task when it leaves the worker.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Disposition {
    #[default]
    Done,
    /// Retry after this delay.
    Retry(Duration),
    /// Retry at once, from the end of the queue.
    Requeue,
    DeadLetter,
    Drop,
    /// Discard the task, because a user cancelled it.
    Cancel,
    /// Replace a redelivered task by a copy whose header counts the redelivery.
    CountRedelivery,
    /// Hand the task to other workers, by replacing it with a copy at the end of the queue. This counts neither as an
    /// attempt nor as a redelivery.
    Release,
    /// Retry without counting the attempt, because it failed while the circuit breaker was open.
    FreeRetry,
    /// Put a copy of the task back in the queue without running it, after `delay` if given. This leaves the task's last
    /// attempt to another worker, or lets the open circuit breaker test this host with a different task.
    Defer {
        delay: Option<Duration>,
    },
}

impl Disposition {
    /// Returns the value of the result header `task-outcome`, or `None` if the task will run again.
    pub(super) fn result_label(self) -> Option<&'static str> {
        match self {
            Self::Done => Some("done"),
            Self::DeadLetter => Some("dead-lettered"),
            Self::Drop => Some("dropped"),
            Self::Cancel => Some("cancelled"),
            Self::Retry(_)
            | Self::Requeue
            | Self::CountRedelivery
            | Self::Release
            | Self::FreeRetry
            | Self::Defer { .. } => None,
        }
    }

    pub(super) fn runs_again(self) -> bool {
        self.result_label().is_none()
    }

    /// Whether this disposition ends the task's current attempt. If not, a copy of the task is published with the same
    /// attempt number.
    pub(super) fn ends_attempt(self) -> bool {
        !matches!(
            self,
            Self::CountRedelivery | Self::Release | Self::FreeRetry | Self::Defer { .. }
        )
    }

    /// Returns how long the republished task waits in a delay queue; `None` if it is not delayed.
    pub fn delay(self) -> Option<Duration> {
        match self {
            Self::Retry(delay) => Some(delay),
            Self::Defer { delay } => delay,
            _ => None,
        }
    }
}

/// The value of `--on-failure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnFailure {
    Retry,
    Requeue,
    DeadLetter,
    Drop,
}

/// What to do with failed tasks.
#[derive(Clone, Debug)]
pub struct FailurePolicy {
    pub on_failure: OnFailure,
    pub retries: u32,
    /// The delay before the first retry.
    pub backoff: Duration,
    pub backoff_max: Duration,
    /// Exit codes that dead-letter a task at once.
    pub fatal_exit: Vec<u8>,
}

impl FailurePolicy {
    /// Decides what happens to a task whose `attempt`, counted from 1, ended with `status`.
    pub fn decide(&self, status: &ExitStatus, attempt: u64) -> Disposition {
        match self.on_failure {
            _ if *status == ExitStatus::Exit(0) => Disposition::Done,
            _ if self.blames_task(status) => Disposition::DeadLetter,
            OnFailure::Retry if attempt <= u64::from(self.retries) => {
                Disposition::Retry(self.delay_after(attempt))
            }
            OnFailure::Retry | OnFailure::DeadLetter => Disposition::DeadLetter,
            OnFailure::Requeue => Disposition::Requeue,
            OnFailure::Drop => Disposition::Drop,
        }
    }

    /// Whether a failed task is retried a limited number of times, so that it has a last attempt.
    pub(super) fn has_retries(&self) -> bool {
        self.on_failure == OnFailure::Retry && self.retries > 0
    }

    /// Whether the user accepts that a failed task runs again.
    pub(super) fn repeats_tasks(&self) -> bool {
        self.has_retries() || self.on_failure == OnFailure::Requeue
    }

    /// Whether a failure with this status is certainly the task's fault, not the host's.
    pub(super) fn blames_task(&self, status: &ExitStatus) -> bool {
        match status {
            ExitStatus::Exit(code) => {
                u8::try_from(*code).is_ok_and(|code| self.fatal_exit.contains(&code))
            }
            ExitStatus::Impossible(_) => true,
            _ => false,
        }
    }

    /// Returns the first few distinct retry delays of a task that fails every time.
    pub fn retry_delays(&self) -> Vec<Duration> {
        /// The maximum number of retry delays to list. Later delays are minutes long, or have reached `--backoff-max`.
        const MAX_DELAYS: u64 = 8;
        if self.on_failure != OnFailure::Retry {
            return Vec::new();
        }

        let attempts = 1..=u64::from(self.retries).min(MAX_DELAYS);
        let mut delays: Vec<Duration> = attempts.map(|attempt| self.delay_after(attempt)).collect();
        delays.dedup();
        delays
    }

    /// Returns the delay of the exponential backoff after `attempt` has failed.
    pub(super) fn delay_after(&self, attempt: u64) -> Duration {
        let doublings = u32::try_from(attempt.saturating_sub(1)).unwrap_or(u32::MAX);
        let factor = 2_u32.checked_pow(doublings).unwrap_or(u32::MAX);
        self.backoff.saturating_mul(factor).min(self.backoff_max)
    }
}

#[cfg(test)]
mod tests;
