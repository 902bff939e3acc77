//! Recognizes a host that lacks a program which the command runs. Shells report that as 126 or 127.
//!
//! If several tasks end with these codes and no task ends otherwise, the worker stops: it would fail every task
//! faster than other workers can do them. A persistent command also counts as missing if it keeps exiting while it
//! loads, for longer than a service needs to start.

use crate::core::{FailurePolicy, OnFailure, messages};
use std::collections::BTreeSet;
use wq_base::stderr::error_line;
use wq_base::terms::{A_TASK, TASK};
use wq_base::{Fault, Kind, escape};
use wq_queue::task::Task;
use wq_slots::{ExitStatus, Outcome};

/// How many tasks must fail as if a program were missing, while no task ends in any other way, before the worker
/// concludes that this host lacks the program.
const THRESHOLD: usize = 3;

#[derive(Debug, Default)]
pub(super) struct MissingProgram {
    /// Whether a task that fails as if a program were missing may run again.
    requeues: bool,
    /// Whether some attempt has shown that no program is missing, by ending with a status other than 126 or 127.
    is_refuted: bool,
    /// Hashes of the tasks that exited as if a program were missing.
    tasks: BTreeSet<u64>,
    /// How many times in a row a persistent command has exited before reading its task.
    unread_in_a_row: usize,
    fault: Option<Fault>,
}

impl MissingProgram {
    pub(super) fn new(policy: &FailurePolicy) -> Self {
        Self {
            // A script may have done its work before it calls the missing program. But a dropped task would be lost.
            requeues: policy.repeats_tasks() || policy.on_failure == OnFailure::Drop,
            ..Self::default()
        }
    }

    /// Records the outcome of an attempt. Returns whether the attempt should not count, because a program may be
    /// missing on this host.
    pub(super) fn on_outcome(&mut self, task: &Task, outcome: &Outcome, blames_task: bool) -> bool {
        self.unread_in_a_row = 0;

        match outcome.status {
            // A shell exits with 126 or 127 if it cannot run a program.
            ExitStatus::Exit(126 | 127) if !self.is_refuted && !blames_task => {
                self.on_suspicious_exit(task, outcome)
            }
            // These ends prove nothing either way.
            ExitStatus::Exit(126 | 127) | ExitStatus::NotStarted(_) | ExitStatus::Impossible(_) => {
                false
            }
            // Any other end shows for good that no program is missing.
            _ => {
                self.is_refuted = true;
                false
            }
        }
    }

    /// Records that `task` has failed as if a program were missing. Returns whether the attempt should not count.
    fn on_suspicious_exit(&mut self, task: &Task, outcome: &Outcome) -> bool {
        let is_new = self.tasks.insert(messages::hash((task.id(), &task.body)));
        if is_new && self.tasks.len() == THRESHOLD {
            let fate = if self.requeues {
                " and are requeued"
            } else {
                ", and are not retried"
            };
            let text = format!(
                "a program that COMMAND runs is missing on this host: the first {THRESHOLD} {TASK}s \
                 all failed with {}{fate}: {}",
                outcome.status.describe(),
                escape(&error_line(&outcome.stderr).unwrap_or_default())
            );
            self.fault = Some(Fault::new(Kind::Config, text));
        }

        // The attempt goes uncounted only the first time that this task fails here as if a program were missing. If the
        // task is delivered here again, other workers have had their chance to run it, so the failure counts.
        is_new && self.requeues
    }

    /// Records a persistent command that has exited before reading a task.
    pub(super) fn on_unread(&mut self, outcome: &Outcome) {
        self.unread_in_a_row += 1;
        if self.unread_in_a_row >= THRESHOLD && outcome.unread_for >= Outcome::STARTUP_GRACE {
            let text = format!(
                "COMMAND has exited {} times in a row before reading {A_TASK}, for at least {}s, and the \
                 {TASK}s are requeued; last error: {}",
                self.unread_in_a_row,
                Outcome::STARTUP_GRACE.as_secs(),
                outcome.summary()
            );
            self.fault = Some(Fault::new(Kind::Config, text));
        }
    }

    /// Removes and returns the error with which the worker must stop, if there is such an error.
    pub(super) fn take_fault(&mut self) -> Option<Fault> {
        self.fault.take()
    }
}
