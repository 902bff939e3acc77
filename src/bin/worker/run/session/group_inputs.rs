//! Counts the inputs of a run's groups of arguments for its summary.

use super::sink::LedgerSink;
use crate::run::reporting::summary::{ShownCounts, Summary};
use wq_job::store::Job;
use wq_ledger::Ledger;
use wq_ledger::members::GroupSizes;

pub struct GroupInputs {
    sizes: GroupSizes,
    /// The number of inputs that are done, without those that other workers have done in this run.
    own_done: u64,
}

impl GroupInputs {
    /// Returns `None` unless `job` knows the sizes of its groups. Call this before `sink` gets the outcomes of other workers.
    pub fn of(job: &Job, sink: &LedgerSink) -> Option<Self> {
        let sizes = job.group_sizes()?;
        let count = |ledger: &Ledger| sizes.by_outcome(ledger).done + ledger.totals().added.done;
        let own_done = sink.read_ledger(count);
        Some(Self { sizes, own_done })
    }

    /// Converts the counts of `summary`, unless a failed sync has left it open which groups are done.
    pub fn count(&self, summary: &Summary, sink: &LedgerSink) -> Option<ShownCounts> {
        let of_tasks = summary.figures.as_ref().ok()?;
        if summary.observed.unsynced > 0 {
            return None;
        }

        let figures = sink.read_ledger(|ledger| of_tasks.in_inputs(&self.sizes, ledger));
        let by_others = figures.done.saturating_sub(self.own_done);
        let groups = sink.take_successful_groups().into_iter();
        let done_now = by_others + groups.map(|group| self.sizes.of(group)).sum::<u64>();

        let outdated = summary.job.record.changed_inputs;
        let done_earlier = match summary.earlier {
            Some(earlier) => earlier.members.saturating_sub(outdated),
            None => figures.done.saturating_sub(done_now),
        };
        Some(ShownCounts {
            figures,
            done_now,
            done_earlier,
            by_others,
        })
    }
}
