//! How a task has ended, and what its command has written. Workers report both, and a job's ledger stores them.

use crate::output::SpillBuffer;
use serde::{Deserialize, Serialize};
use std::io;

/// How a task has ended.
#[derive(
    Clone, Copy, Debug, Deserialize, PartialEq, Eq, Serialize, strum::AsRefStr, strum::EnumString,
)]
#[strum(serialize_all = "lowercase")]
pub enum Ending {
    Done,
    /// The task has succeeded, but not at its first attempt.
    Retried,
    /// The task was cancelled or dropped.
    Discarded,
    Dead,
    /// The input's `--output` file is outdated, and the user has not decided what happens to it.
    Outdated,
}

impl Ending {
    pub fn is_success(self) -> bool {
        matches!(self, Self::Done | Self::Retried)
    }

    pub fn is_failure(self) -> bool {
        matches!(self, Self::Discarded | Self::Dead)
    }

    /// Whether the task must not run again. This is false for a dead letter, which may be replayed.
    pub fn is_final(self) -> bool {
        self != Self::Dead
    }
}

/// The stdout and stderr that a command has written.
#[derive(Debug, Default)]
pub struct Output {
    pub stdout: SpillBuffer,
    pub stderr: SpillBuffer,
}

impl Output {
    pub fn is_empty(&self) -> bool {
        self.stdout.is_empty() && self.stderr.is_empty()
    }

    pub fn append(&mut self, more: &Self) -> io::Result<()> {
        more.stdout.copy_to(&mut self.stdout)?;
        more.stderr.copy_to(&mut self.stderr)
    }
}
