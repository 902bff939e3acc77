//! The `--halt` policy: when to stop sending before the end of the list.

use crate::counts::ResultCounts;
use std::str::FromStr;
use wq_base::{ExitCode, counted};

/// A parsed `--halt` value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Halt {
    pub mode: HaltMode,
    trigger: Trigger,
    count: u64,
    /// Whether `count` is a percentage of all tasks.
    pub is_percentage: bool,
}

/// Whether `--halt` stops the sending early and, if so, whether the results of the tasks already sent are awaited.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HaltMode {
    /// Never halt.
    #[default]
    Never,
    /// Stop sending, but wait for the results of the tasks already sent.
    Soon,
    /// Stop sending, and exit without waiting for the outstanding results.
    Now,
}

/// Which results count towards the threshold of `--halt`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Trigger {
    Fail,
    Success,
    #[default]
    Done,
}

impl Halt {
    /// Whether `counts` has reached the threshold of `--halt`. A threshold in percent needs
    /// `total`, the number of tasks in the list.
    pub fn is_due(self, counts: ResultCounts, total: Option<u64>) -> bool {
        let enough = match total {
            _ if self.mode == HaltMode::Never => return false,
            _ if !self.is_percentage => self.count,
            Some(total) => {
                let hundredths = u128::from(total) * u128::from(self.count);
                u64::try_from(hundredths.div_ceil(100)).unwrap_or(u64::MAX)
            }
            None => return false,
        };
        self.matching(counts) >= enough
    }

    pub fn counts_successes(self) -> bool {
        self.mode != HaltMode::Never && self.trigger != Trigger::Fail
    }

    pub fn counts_failures(self) -> bool {
        self.mode != HaltMode::Never && self.trigger != Trigger::Success
    }

    /// Returns the exit code after `--halt` has stopped the sending. With `success=N`, the code is
    /// 0 even if some tasks have failed.
    pub fn exit_code(self, counts: ResultCounts) -> ExitCode {
        if self.trigger == Trigger::Success || counts.failed == 0 {
            ExitCode::DONE
        } else {
            ExitCode::FAILURE
        }
    }

    /// Returns the reason for halting, such as `3 tasks failed` if `noun` is "task".
    pub fn reason(self, counts: ResultCounts, noun: &str) -> String {
        let verb = match self.trigger {
            Trigger::Fail => "failed",
            Trigger::Success => "succeeded",
            Trigger::Done => "ended",
        };
        format!("{} {verb}", counted(self.matching(counts), noun))
    }

    fn matching(self, counts: ResultCounts) -> u64 {
        match self.trigger {
            Trigger::Fail => counts.failed,
            Trigger::Success => counts.done,
            Trigger::Done => counts.total(),
        }
    }

    /// Parses the form `MODE,TRIGGER=COUNT`, without checking the range of the count.
    fn parse(text: &str) -> Option<Self> {
        let (mode, rest) = text.split_once(',')?;
        let (trigger, threshold) = rest.split_once('=')?;

        let mode = match mode {
            "soon" => HaltMode::Soon,
            "now" => HaltMode::Now,
            _ => return None,
        };
        let trigger = match trigger {
            "fail" => Trigger::Fail,
            "success" => Trigger::Success,
            "done" => Trigger::Done,
            _ => return None,
        };

        let number = threshold.strip_suffix('%').unwrap_or(threshold);
        // Rust's `parse` would accept a leading plus sign.
        if number.starts_with('+') {
            return None;
        }

        Some(Self {
            mode,
            trigger,
            count: number.parse().ok()?,
            is_percentage: threshold.ends_with('%'),
        })
    }
}

impl FromStr for Halt {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // `0`, `1` and `2` are GNU parallel's short forms of `--halt`.
        let text = match text {
            "never" | "0" => return Ok(Self::default()),
            "1" => "soon,fail=1",
            "2" => "now,fail=1",
            text => text,
        };

        match Self::parse(text) {
            Some(halt) if halt.is_percentage && !(1..=100).contains(&halt.count) => {
                Err("the percentage must be from 1 to 100".to_owned())
            }
            Some(Self { count: 0, .. }) => Err("the number must be at least 1".to_owned()),
            Some(halt) => Ok(halt),
            None => Err(
                "it should look like `soon,fail=1`, `now,success=3` or `soon,done=10%`".to_owned(),
            ),
        }
    }
}

#[cfg(test)]
mod tests;
