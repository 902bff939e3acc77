//! Converts the figures of a job with groups of arguments from tasks to inputs.

use super::Figures;
use wq_ledger::Ledger;
use wq_ledger::members::{GroupSizes, SizesByOutcome};

impl Figures {
    /// Returns the figures to show for a job whose groups have these `sizes`. Decisions need the figures of the tasks.
    ///
    /// The broker only says how many tasks are in each state. The job's `ledger` says which groups those are.
    #[must_use]
    pub fn in_inputs(self, sizes: &GroupSizes, ledger: &Ledger) -> Self {
        let SizesByOutcome {
            done,
            mut failed,
            mut discarded,
            mut open,
        } = sizes.by_outcome(ledger);
        let unfinished: u64 = [&failed, &discarded, &open].into_iter().flatten().sum();

        // Other workers may have had successes that the ledger does not have yet.
        let totals = ledger.totals();
        let unrecorded = self
            .done
            .saturating_sub(totals.inputs.done + totals.added.done);

        Self {
            sent: self.sent.map(|_| done + unfinished),
            done: done + totals.added.done + take(unrecorded, [&mut open, &mut failed]),
            dead: take(self.dead, [&mut failed, &mut open]),
            discarded: take(self.discarded, [&mut discarded, &mut open, &mut failed]),
            left: take(self.left, [&mut open, &mut failed]),
            ..self
        }
    }
}

/// Removes `count` groups from the first `pools` that have any, and returns their number of inputs. Any further task is
/// from outside the list, and counts as one input.
fn take<const N: usize>(mut count: u64, pools: [&mut Vec<u64>; N]) -> u64 {
    let mut inputs = 0;
    for pool in pools {
        while count > 0
            && let Some(size) = pool.pop()
        {
            inputs += size;
            count -= 1;
        }
    }
    inputs + count
}
