//! `--halt`: decides from the outcomes of this run when no further task may start. No I/O.

use wq_base::ExitCode;
use wq_sender::{HaltMode, ResultCounts};
use wq_slots::sink::HaltAction;

pub struct Halting {
    policy: wq_sender::Halt,
    /// The counts of outcomes at the moment when the threshold of `--halt` was reached.
    decisive: Option<ResultCounts>,
}

/// Why `--halt` has stopped a run, and the exit code that follows.
pub struct Halted {
    pub reason: String,
    pub code: ExitCode,
}

impl Halted {
    pub fn is_success(&self) -> bool {
        self.code == ExitCode::DONE
    }
}

impl Halting {
    pub fn new(policy: wq_sender::Halt) -> Self {
        Self {
            policy,
            decisive: None,
        }
    }

    /// Returns how to halt when the `counts` first reach the threshold, and `None` otherwise. A threshold in percent
    /// needs the `length` of the list.
    pub fn check(&mut self, counts: ResultCounts, length: Option<u64>) -> Option<HaltAction> {
        let is_due = counts.total() > 0 && self.policy.is_due(counts, length);
        if !is_due || self.decisive.is_some() {
            return None;
        }

        self.decisive = Some(counts);
        Some(match self.policy.mode {
            HaltMode::Now => HaltAction::Terminate,
            HaltMode::Soon | HaltMode::Never => HaltAction::Drain,
        })
    }

    /// Returns the result of a run that has ended with these `counts`, if it was halted.
    pub fn halted(&self, counts: ResultCounts) -> Option<Halted> {
        Some(Halted {
            reason: self.policy.reason(self.decisive?, "input"),
            code: self.policy.exit_code(counts),
        })
    }
}
