//! Compares the input list that `--resume COMMAND` has given an existing job with what the job has done before.

use crate::run::reporting::summary::Earlier;
use crate::run::session::carry_over;
use std::collections::{BTreeMap, VecDeque};
use wq_job::store::Job;
use wq_ledger::matching::Removed;
use wq_ledger::{Entry, Ledger};
use wq_sender::ListRecord;
use wq_slots::sink::Ending;

pub(super) struct NewList {
    /// `None` in a run that has no new list.
    counts: Option<Counts>,
    /// The IDs of the carried tasks whose inputs the new list has not named yet, by position.
    carried: BTreeMap<u64, String>,
}

struct Counts {
    length: u64,
    earlier: Earlier,
}

impl NewList {
    pub fn new(job: &Job) -> Self {
        Self {
            counts: None,
            carried: carry_over::by_position(job),
        }
    }

    /// Removes from `records` the inputs that have succeeded or are still running, and returns the entries that say
    /// that the list has all of them.
    pub fn admit(
        &mut self,
        records: &mut VecDeque<ListRecord>,
        removed: &Removed,
        ledger: &Ledger,
    ) -> Vec<Entry> {
        let revoked = removed
            .revoked
            .iter()
            .map(|position| Entry::Failed(*position..position + 1));
        let inherited = removed.inherited.iter();
        let inherited = inherited.map(|position| Entry::settled(*position, Ending::Done));
        let listed = Entry::listed(records.iter().map(|record| record.number));
        let entries = revoked.chain(inherited).chain(listed).collect();

        let length = removed.count + records.len() as u64;
        records.retain(|record| {
            !ledger.has_succeeded(record.number) || removed.revoked.contains(&record.number)
        });

        let before = ledger.totals().inputs;
        let counts = self.counts.get_or_insert(Counts {
            length: 0,
            earlier: Earlier {
                listed: 0,
                members: 0,
                before,
            },
        });
        counts.length += length;
        counts.earlier.listed += length - records.len() as u64;
        counts.earlier.members += removed.members;
        let done = &mut counts.earlier.before.done;
        *done =
            (*done + removed.inherited.len() as u64).saturating_sub(removed.revoked.len() as u64);

        records.retain(|record| self.carried.remove(&record.number).is_none());
        entries
    }

    pub fn unlisted_tasks(&self, ledger: &Ledger) -> Vec<String> {
        let unlisted = self.carried.iter();
        let unfinished = unlisted.filter(|(position, _)| !ledger.has_succeeded(**position));
        unfinished.map(|(_, id)| id.clone()).collect()
    }

    pub fn length(&self) -> Option<u64> {
        self.counts.as_ref().map(|counts| counts.length)
    }

    pub fn earlier(&self) -> Option<Earlier> {
        self.counts.as_ref().map(|counts| counts.earlier)
    }
}
