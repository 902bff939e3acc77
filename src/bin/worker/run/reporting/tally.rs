//! Counts the outcomes that the workers of this call have reported. The ledger counts those of the whole job.

use wq_files::transfer::ByteCounts;
use wq_sender::ResultCounts;
use wq_slots::sink::{Ending, HostFates, OutputRemark, TaskOutcome};

#[derive(Clone, Default)]
pub struct Tally {
    /// The number of inputs whose command has run and succeeded.
    pub done: u64,
    /// The number of inputs that count as successes without having run, because their `--output` file was up to date.
    pub up_to_date: u64,
    /// The number of `--output` files that have taken the place of an older version.
    pub replaced: u64,
    pub failed: u64,
    /// The number of inputs that were given up although no attempt has failed here.
    pub abandoned: u64,
    pub hosts: HostFates,
    pub transferred: ByteCounts,
}

impl Tally {
    pub fn count(&mut self, outcome: &TaskOutcome) {
        let counter = match outcome.ending {
            Ending::Outdated => return,
            _ if outcome.is_up_to_date => &mut self.up_to_date,
            Ending::Done | Ending::Retried => &mut self.done,
            Ending::Dead | Ending::Discarded if outcome.failure.is_some() => &mut self.failed,
            Ending::Dead | Ending::Discarded => &mut self.abandoned,
        };
        *counter += 1;

        self.replaced += u64::from(outcome.remark == Some(OutputRemark::Replaced));
    }

    /// Returns what a summary says about the older files of `--output`, if any were replaced.
    pub fn replacement_remark(&self) -> Option<String> {
        match self.replaced {
            0 => None,
            1 => Some("1 file was replaced".to_owned()),
            count => Some(format!("{count} files were replaced")),
        }
    }

    /// Returns what a summary says about the files of `--transfer`, if any have travelled.
    pub fn transfer_remark(&self) -> Option<String> {
        if self.transferred.total() == 0 {
            return None;
        }
        Some(self.transferred.to_string())
    }

    /// Returns the counts that `--halt` compares with its threshold.
    pub fn results(&self) -> ResultCounts {
        ResultCounts {
            done: self.done + self.up_to_date,
            failed: self.failed + self.abandoned,
        }
    }
}
