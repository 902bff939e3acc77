//! `--halt`: decides from the outcomes of this run when no further task may start. No I/O.

use crate::sink::{Ending, Halt};
use work_queue::base::ExitCode;
use work_queue::new_task::{self, HaltMode, ResultCounts};

#[derive(Default)]
pub struct Halting {
    policy: new_task::Halt,
    counts: ResultCounts,
    /// The counts of outcomes at the moment when the threshold of `--halt` was reached.
    decisive: Option<ResultCounts>,
}

/// Why `--halt` has stopped a run, and the exit code that follows.
pub struct Halted {
    pub reason: String,
    pub code: ExitCode,
}

impl Halting {
    pub fn new(policy: new_task::Halt) -> Self {
        Self {
            policy,
            ..Self::default()
        }
    }

    pub fn count(&mut self, ending: Ending) {
        if ending.is_success() {
            self.counts.done += 1;
        } else {
            self.counts.failed += 1;
        }
    }

    /// Returns how to halt when the threshold is first reached, and `None` otherwise. A threshold in percent needs the
    /// `length` of the list.
    pub fn check(&mut self, length: Option<u64>) -> Option<Halt> {
        let is_due = self.counts.total() > 0 && self.policy.is_due(self.counts, length);
        if !is_due || self.decisive.is_some() {
            return None;
        }
        self.decisive = Some(self.counts);
        Some(match self.policy.mode {
            HaltMode::Now => Halt::Terminate,
            HaltMode::Soon | HaltMode::Never => Halt::Drain,
        })
    }

    pub fn halted(&self) -> Option<Halted> {
        Some(Halted {
            reason: self.policy.reason(self.decisive?, "input"),
            code: self.policy.exit_code(self.counts),
        })
    }
}
