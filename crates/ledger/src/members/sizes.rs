//! Counts the inputs in a job's groups, because the ledger and the broker count only the groups.

use super::Member;
use crate::Ledger;
use std::collections::BTreeMap;
use wq_base::outcome::Ending;

/// The number of inputs that each group still has, by position.
pub struct GroupSizes(BTreeMap<u64, u64>);

/// The sizes of a job's groups by their outcomes, without the unfinished groups that the latest list has omitted.
#[derive(Default)]
pub struct SizesByOutcome {
    /// The number of inputs in all groups that have succeeded.
    pub done: u64,
    pub failed: Vec<u64>,
    pub discarded: Vec<u64>,
    pub open: Vec<u64>,
}

impl GroupSizes {
    pub fn new(members: &[Member]) -> Self {
        let mut sizes = BTreeMap::new();
        for run in members.chunk_by(|one, next| one.group == next.group) {
            *sizes.entry(run[0].group.into()).or_default() += run.len() as u64;
        }

        sizes.remove(&Member::REVOKED.into());
        Self(sizes)
    }

    /// Returns the size of the group at `position`. A task from outside the list counts as one input.
    pub fn of(&self, position: u64) -> u64 {
        self.0.get(&position).copied().unwrap_or(1)
    }

    pub fn by_outcome(&self, ledger: &Ledger) -> SizesByOutcome {
        let mut sizes = SizesByOutcome::default();
        for (&position, &size) in &self.0 {
            let state = ledger.states.get(position);
            match state.ending {
                _ if state.has_succeeded() => sizes.done += size,
                _ if state.is_unlisted => {}
                Some(Ending::Discarded) => sizes.discarded.push(size),
                _ if ledger.has_failed(position) => sizes.failed.push(size),
                _ => sizes.open.push(size),
            }
        }
        sizes
    }
}
